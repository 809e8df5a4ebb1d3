package controller

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/protocol/errcode"
)

// newRecoveryWorld returns a cluster with partition a-0 on brokers 1 to 3. Broker 1 was the leader and only ISR member, and is now fenced.
func newRecoveryWorld(t *testing.T, configs map[string]string) *world {
	w := newWorld(t, image.MaxMetadataVersion, DefaultFeatures(image.MaxMetadataVersion))
	w.in.Settings.UncleanRecovery, w.in.Settings.UncleanRecoveryTimeoutMs = RecoveryAlways, 60_000
	w.start(1, 2, 3)
	w.topic(1, "a", configs, []kafka.BrokerID{1, 2, 3})
	req, _ := alterRequest(w, 1, "a", 1)
	d, _ := AlterPartition(w.in, req)
	w.apply(d)
	w.fence(1)
	if p := w.partition("a", 0); p.Leader != kafka.NoLeader {
		t.Fatal(partitionText(p))
	}
	return w
}

// end returns the log report that a broker would send now.
func (w *world) end(id kafka.BrokerID, epoch kafka.LeaderEpoch, offset kafka.Offset) LogEnd {
	return LogEnd{Broker: w.in.Image.Broker(id).Epoch, Current: w.partition("a", 0).LeaderEpoch, Last: kafka.EpochOffset{Epoch: epoch, Offset: offset}}
}

// TestLongestLog checks which replica is elected from the log reports, and which reports are ignored.
func TestLongestLog(t *testing.T) {
	type logs = map[kafka.BrokerID]LogEnd
	const retry = kafka.BrokerID(-2)
	for _, test := range []struct {
		name    string
		reports func(*world) logs
		waited  int64
		want    kafka.BrokerID
	}{
		{"the longer log wins", func(w *world) logs { return logs{2: w.end(2, 0, 10), 3: w.end(3, 0, 11)} }, 0, 3},
		{"the later epoch wins", func(w *world) logs { return logs{2: w.end(2, 1, 5), 3: w.end(3, 0, 11)} }, 0, 2},
		{"the first of equal logs wins", func(w *world) logs { return logs{3: w.end(3, 0, 11), 2: w.end(2, 0, 11)} }, 0, 2},
		{"both logs are empty", func(w *world) logs { return logs{2: w.end(2, kafka.NoEpoch, 0), 3: w.end(3, kafka.NoEpoch, 0)} }, 0, 2},
		{"report from a fenced broker", func(w *world) logs { return logs{1: w.end(1, 5, 99), 2: w.end(2, 0, 10), 3: w.end(3, 0, 11)} }, 0, 3},
		{"broker fenced after reporting", func(w *world) logs {
			reports := logs{2: w.end(2, 0, 10), 3: w.end(3, 0, 11)}
			w.fence(3)
			return reports
		}, 0, 2},
		{"broker disconnected after reporting", func(w *world) logs {
			reports := logs{2: w.end(2, 0, 10), 3: w.end(3, 0, 11)}
			w.in.Sessions.MarkDisconnected(3, w.in.Image.Broker(3).Epoch)
			return reports
		}, ReportWaitMs, 2},
		{"report from an earlier incarnation", func(w *world) logs {
			old := w.end(3, 0, 11)
			old.Broker--
			return logs{2: w.end(2, 0, 10), 3: old}
		}, ReportWaitMs, 2},
		{"report from an earlier leader epoch", func(w *world) logs {
			old := w.end(3, 0, 11)
			old.Current--
			return logs{2: w.end(2, 0, 10), 3: old}
		}, ReportWaitMs, 2},
		{"one report is outstanding", func(w *world) logs { return logs{2: w.end(2, 0, 10)} }, ReportWaitMs - 1, retry},
		{"no reports before the timeout", func(*world) logs { return nil }, 59_999, retry},
		{"no reports after the timeout", func(*world) logs { return nil }, 60_000, 2},
		{"a clean election is possible", func(w *world) logs {
			reports := logs{2: w.end(2, 7, 99), 3: w.end(3, 0, 11)}
			w.unfence(1)
			return reports
		}, 0, 1},
	} {
		t.Run(test.name, func(t *testing.T) {
			w := newRecoveryWorld(t, map[string]string{"unclean.recovery.strategy": "Aggressive"})
			key := PartitionKey{w.in.Image.TopicByName("a").ID, 0}
			w.in.Logs = LogEnds{key: test.reports(w)}
			d, waits := RecoverLeaders(w.in, []Recovery{{PartitionKey: key, SinceMs: w.in.NowMs - test.waited}})
			w.apply(d)
			got := w.partition("a", 0)
			if len(waits) > 0 != (test.want == retry) || test.want != retry && got.Leader != test.want || test.want == retry && got.Leader != kafka.NoLeader {
				t.Errorf("got %s, retry %v, want leader %d", partitionText(got), waits, test.want)
			}
			if lossy := got.Recovery == image.Recovering; lossy != (test.want > 1) {
				t.Errorf("%s", partitionText(got))
			}
		})
	}
}

// A leader can commit records of an earlier epoch without writing any of its own. A replica that led briefly in between then has the highest epoch
// but lacks those records.
func TestDivergedLogDoesNotWinByHigherEpoch(t *testing.T) {
	starts := func(pairs ...int) (all []kafka.EpochStart) {
		for p := range slices.Chunk(pairs, 2) {
			all = append(all, kafka.EpochStart{Epoch: kafka.LeaderEpoch(p[0]), Start: kafka.Offset(p[1])})
		}
		return all
	}
	known := kafka.EpochOffset{Epoch: 2, Offset: 20}
	for _, test := range []struct {
		name         string
		known, other kafka.EpochOffset // the log ends of broker 2, which is the last known ELR, and of broker 3
		epochs       []kafka.EpochStart
		want         kafka.BrokerID
	}{
		{"a short diverged log", known, kafka.EpochOffset{Epoch: 3, Offset: 13}, starts(2, 0, 3, 12), 2},
		{"a short diverged log of a broker that reports no epochs", known, kafka.EpochOffset{Epoch: 3, Offset: 13}, nil, 2},
		{"a long diverged log", known, kafka.EpochOffset{Epoch: 3, Offset: 99}, starts(2, 0, 3, 19), 2},
		{"a diverged log that skips the epoch", known, kafka.EpochOffset{Epoch: 3, Offset: 99}, starts(1, 0, 3, 30), 2},
		{"a log that continues in a later epoch", known, kafka.EpochOffset{Epoch: 3, Offset: 99}, starts(2, 0, 3, 20), 3},
		{"a log that continues in the same epoch", known, kafka.EpochOffset{Epoch: 2, Offset: 21}, starts(2, 0), 3},
		{"a log that starts later", known, kafka.EpochOffset{Epoch: 3, Offset: 99}, starts(3, 50), 3},
		{"a lost disk", kafka.EpochOffset{Epoch: kafka.NoEpoch}, kafka.EpochOffset{Epoch: 3, Offset: 13}, starts(2, 0, 3, 12), 3},
	} {
		w := newRecoveryWorld(t, nil)
		key, part := PartitionKey{w.in.Image.TopicByName("a").ID, 0}, *w.partition("a", 0)
		part.ISR, part.ELR, part.LastKnownELR = nil, nil, []kafka.BrokerID{2}
		other := w.end(3, test.other.Epoch, test.other.Offset)
		other.Epochs = test.epochs
		w.in.Logs = LogEnds{key: {2: w.end(2, test.known.Epoch, test.known.Offset), 3: other}}
		alive := func(id kafka.BrokerID) bool { return id != 1 }
		if got := reportsFor(w.in, key, &part, alive).best(&part); got != test.want {
			t.Errorf("%s: got leader %d, want %d", test.name, got, test.want)
		}
		part.LastKnownELR = []kafka.BrokerID{1, 2}
		if got := reportsFor(w.in, key, &part, alive).best(&part); got != test.want {
			t.Errorf("%s: got leader %d while broker 1 is down, want %d", test.name, got, test.want)
		}
	}
}

// TestRecoveryStrategies checks, for each strategy, whether the partition is listed for recovery while brokers 2 and 3 are alive, and which broker is
// elected without log reports.
func TestRecoveryStrategies(t *testing.T) {
	for _, test := range []struct {
		name    string
		set     func(*world)
		recover bool
		leader  kafka.BrokerID
	}{
		{"off", func(w *world) { w.in.Settings.UncleanRecovery = RecoveryDisabled }, false, kafka.NoLeader},
		{"off, unclean", func(w *world) {
			w.in.Settings.UncleanRecovery, w.in.Settings.Static["unclean.leader.election.enable"] = RecoveryDisabled, "true"
		}, false, 2},
		{"on", func(*world) {}, false, kafka.NoLeader},
		{"on, unclean", func(w *world) { w.in.Settings.Static["unclean.leader.election.enable"] = "true" }, true, kafka.NoLeader},
		{"None, unclean", func(w *world) {
			w.in.Settings.Static["unclean.leader.election.enable"], w.in.Settings.Static["unclean.recovery.strategy"] = "true", "None"
		}, false, kafka.NoLeader},
		{"Aggressive", func(w *world) { w.in.Settings.Static["unclean.recovery.strategy"] = "Aggressive" }, true, kafka.NoLeader},
		{"Aggressive, presumed dead", func(w *world) {
			w.in.Settings.Static["unclean.recovery.strategy"], w.in.Settings.FenceOnDeath = "Aggressive", true
			w.in.Sessions.PresumeDead(1, w.in.NowMs, worldTimeout)
		}, false, kafka.NoLeader},
	} {
		t.Run(test.name, func(t *testing.T) {
			w := newRecoveryWorld(t, nil)
			test.set(w)
			d, _ := ElectUnclean(w.in)
			w.apply(d)
			if p := w.partition("a", 0); p.Leader != test.leader || len(d.Recover) > 0 != test.recover {
				t.Errorf("unexpected result: %s, listed for recovery: %v", partitionText(p), d.Recover)
			}
		})
	}
}

// TestOperatorElectionChoosesLongestLog checks that an operator's unclean election first requests log reports and then elects by them, even if the strategy
// is None.
func TestOperatorElectionChoosesLongestLog(t *testing.T) {
	w := newRecoveryWorld(t, map[string]string{"unclean.recovery.strategy": "None"})
	key := PartitionKey{w.in.Image.TopicByName("a").ID, 0}
	req := kmsg.NewPtrElectLeadersRequest()
	req.ElectionType, req.Topics = electionUnclean,
		[]kmsg.ElectLeadersRequestTopic{{Topic: "a", Partitions: []int32{0, 7}}, {Topic: "none", Partitions: []int32{0}}}
	for name, all := range map[string][]kmsg.ElectLeadersRequestTopic{"named": req.Topics, "all": nil} {
		q := *req
		q.Topics = all
		if keys := ReportsNeeded(w.in, &q); !slices.Equal(keys, []PartitionKey{key}) {
			t.Errorf("%s: LogsWanted returned %v, want only a-0", name, keys)
		}
	}
	denied := w.in
	denied.Caller.Allowed = func(int8, int8, string) bool { return false }
	if keys := ReportsNeeded(denied, req); keys != nil {
		t.Errorf("LogsWanted returned %v for an unauthorized caller", keys)
	}
	if got := ReplicasToQuery(w.in, []PartitionKey{key, {Partition: 3}}); len(got) != 2 || !slices.Equal(got[2], got[3]) || got[2][0] != key {
		t.Errorf("ReplicasToAsk returned %v, want a-0 on brokers 2 and 3", got)
	}
	w.in.Logs = LogEnds{key: {2: w.end(2, 0, 10), 3: w.end(3, 0, 11)}}
	if keys := ReportsNeeded(w.in, req); keys != nil {
		t.Errorf("LogsWanted returned %v although the reports are present", keys)
	}
	d, code := electOne(w.in, electionUnclean, "a", 0)
	w.apply(d)
	if p := w.partition("a", 0); code != errcode.None || p.Leader != 3 {
		t.Errorf("%s %s", code, partitionText(p))
	}
}

// TestLastKnownELRIsResetAfterRecoveryIsDisabled checks that a last known ELR from before the recovery manager was disabled does not determine a later leader,
// because other replicas may have committed more records since.
func TestLastKnownELRIsResetAfterRecoveryIsDisabled(t *testing.T) {
	for name, test := range map[string]struct {
		then func(*world)
		want []kafka.BrokerID
	}{
		"the leader is fenced": {func(w *world) { w.fence(1) }, []kafka.BrokerID{1}},
		"the partition can commit again": {func(w *world) {
			req, _ := alterRequest(w, 1, "a", 1, 3)
			d, _ := AlterPartition(w.in, req)
			w.apply(d)
		}, nil},
	} {
		w := newWorld(t, image.MaxMetadataVersion, DefaultFeatures(image.MaxMetadataVersion))
		w.in.Settings.UncleanRecovery = RecoveryAlways
		w.start(1, 2, 3)
		w.topic(1, "a", map[string]string{"min.insync.replicas": "2"}, []kafka.BrokerID{1, 2, 3})
		w.fence(3)
		w.unfence(3)
		w.fence(2)
		w.in.NowMs += 2 * worldTimeout // the session of its previous process has expired
		unclean := w.registration(2, 2)
		unclean.PreviousBrokerEpoch = -1
		w.register(unclean)
		if p := w.partition("a", 0); p.Leader != 1 || !slices.Equal(p.LastKnownELR, []kafka.BrokerID{2}) {
			t.Fatal(partitionText(p))
		}
		w.in.Settings.UncleanRecovery = RecoveryDisabled
		test.then(w)
		if p := w.partition("a", 0); !slices.Equal(p.LastKnownELR, test.want) {
			t.Errorf("%s: got %s, want last known ELR %v", name, partitionText(p), test.want)
		}
	}
}
