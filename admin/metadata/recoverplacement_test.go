package metadata

import (
	"path/filepath"
	"slices"
	"testing"

	"kvorum/admin/internal/conn"
	dirfiles "kvorum/broker/storage/checkpoint"
	"kvorum/broker/storage/logdirs"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/metadatalog/historyid"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
)

// dirWithLogs returns a bare directory with empty logs of one topic.
func dirWithLogs(t *testing.T, node kafka.NodeID, id int, topic kafka.TopicID, partitions ...string) string {
	t.Helper()
	path := bareLogDir(t, node, directoryID(id), partitions...)
	for _, name := range partitions {
		if err := dirfiles.WriteTopicID(vfs.Default, filepath.Join(path, name), topic); err != nil {
			t.Fatal(err)
		}
	}
	return path
}

// copyWith returns a copy that has a-0 on the given replicas, and registers only those brokers. A higher epoch makes it a later and longer copy.
func copyWith(t *testing.T, epoch kafka.LeaderEpoch, replicas ...kafka.BrokerID) string {
	return oldController(t, 1, 1, func(l *oldLog) {
		l.begin()
		for _, id := range replicas {
			l.records(1, record.Message{Version: 3, Record: &record.RegisterBrokerRecord{BrokerID: id, LogDirs: []kafka.UUID{directoryID(int(id))}}})
		}
		part := onBroker()
		part.Replicas, part.ISR, part.Leader = replicas, replicas, replicas[0]
		l.records(1, topic("a"), record.Message{Record: part})
		for e := kafka.LeaderEpoch(2); e <= epoch; e++ {
			l.records(e, topic(string('a'+rune(e))))
		}
	})
}

func TestRecoveryAssignsPartitionsToTheBrokersThatHaveTheirLogs(t *testing.T) {
	type ids = []kafka.BrokerID
	// The backup has a-0 on broker 5, and does not know broker 6.
	backup := oldController(t, 1, 1, func(l *oldLog) {
		register := &record.RegisterBrokerRecord{BrokerID: 5, LogDirs: []kafka.UUID{directoryID(5)}}
		l.begin().records(1, record.Message{Version: 3, Record: register}, topic("a"), record.Message{Record: onBroker()})
	})
	a, other := onBroker().TopicID, kafka.TopicID{7}
	dir := func(node kafka.NodeID, id int, topic kafka.TopicID, partitions ...string) string {
		return dirWithLogs(t, node, id, topic, partitions...)
	}
	unreadable := bareLogDir(t, 5, directoryID(5), "a-0", "a-0/"+dirfiles.PartitionMetadata) // Reading a directory fails.
	corrupt := bareLogDir(t, 5, directoryID(5), "a-0")
	write(t, filepath.Join(corrupt, "a-0", dirfiles.PartitionMetadata), []byte("corrupt"))
	vacated := dir(5, 5, other, "b-0")
	for _, c := range []struct {
		name     string
		dirs     []string
		replicas []ids
		missing  []string
	}{
		{"moved", []string{vacated, dir(6, 6, a, "a-0")}, []ids{{6}}, nil},
		{"a directory of the old replica was not specified", []string{dir(5, 9, other, "b-0"), dir(6, 6, a, "a-0")}, []ids{{5, 6}}, nil},
		{"moved to a broker that was not specified", []string{vacated}, []ids{{5}}, []string{"a-0"}},
		{"another topic has the name", []string{vacated, dir(6, 6, other, "a-0")}, []ids{{5}}, []string{"a-0"}},
		{"added", []string{dir(5, 5, a, "a-0"), dir(6, 6, a, "a-1")}, []ids{{5}, {6}}, nil},
		{"added, with a gap", []string{dir(5, 5, a, "a-0"), dir(6, 6, a, "a-2")}, []ids{{5}, {5}, {6}}, []string{"a-1"}},
		{"missing topic ID", []string{bareLogDir(t, 5, directoryID(5), "a-0")}, []ids{{5}}, []string{"a-0"}},
		{"corrupt topic ID", []string{corrupt}, []ids{{5}}, []string{"a-0"}},
		{"unreadable topic ID", []string{unreadable}, []ids{{5}}, []string{"a-0"}},
		{"unreadable topic ID and another log", []string{unreadable, dir(6, 6, a, "a-0")}, []ids{{5, 6}}, nil},
		{"implausible partition number", []string{dir(5, 5, a, "a-0", "a-2000000000")}, []ids{{5}}, nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			for _, accept := range []bool{false, true} {
				plan, err := (&Recovery{Copies: append(c.dirs, backup), AcceptLoss: accept}).Plan(t.Context(), conn.Access{})
				if err != nil {
					t.Fatal(err)
				}
				var replicas []ids
				for _, part := range plan.image.Topic(a).Partitions() {
					replicas = append(replicas, part.Replicas)
				}
				if !slices.EqualFunc(replicas, c.replicas, slices.Equal) || !slices.Equal(plan.Missing, c.missing) {
					t.Errorf("got replicas %v and missing logs %v, want %v and %v", replicas, plan.Missing, c.replicas, c.missing)
				}
				if want := len(c.missing) > 0 && !accept; (plan.Refusal() != nil) != want {
					t.Errorf("AcceptLoss is %t, and the refusal is %v", accept, plan.Refusal())
				}
			}
		})
	}
}

// TestBrokersOverruleTheLatestCopy selects a copy that has a-0 on broker 5. The latest copy has it on broker 6, but may be the other branch of a fork.
func TestBrokersOverruleTheLatestCopy(t *testing.T) {
	type ids = []kafka.BrokerID
	type ends = map[kafka.BrokerID]kafka.EpochOffset
	selected, latest := copyWith(t, 1, 5), copyWith(t, 3, 6)
	a, log := onBroker().TopicID, kafka.EpochOffset{Epoch: 3, Offset: 10}
	for _, c := range []struct {
		name     string
		ends     ends
		retainer kafka.BrokerID
		stopped  bool // Broker 5 is stopped, and its directory has its metadata and the log.
		replicas ids
		missing  bool
	}{
		{name: "moved", ends: ends{5: noLog, 6: log}, replicas: ids{6}},
		{name: "moved between Apache Kafka brokers", replicas: ids{6}},
		{name: "moved on the other branch", ends: ends{5: log, 6: noLog}, replicas: ids{5}},
		{name: "moved on the other branch, stopped", ends: ends{6: noLog}, stopped: true, replicas: ids{5}},
		{name: "each broker followed another branch", ends: ends{5: log, 6: log}, replicas: ids{5, 6}},
		{name: "no log", ends: ends{5: noLog, 6: noLog}, replicas: ids{5}, missing: true},
		{name: "deleted and retained", ends: ends{5: noLog, 6: noLog}, retainer: 5, replicas: ids{5}},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := &Recovery{Copies: []string{selected, latest}, Take: selected}
			p, err := r.Plan(t.Context(), conn.Access{})
			if err != nil {
				t.Fatal(err)
			}
			ahead := p.latest.At().Offset
			p.Brokers, p.ends = []RecoveryBroker{{ID: 5, Offset: ahead, stopped: c.stopped}, {ID: 6, Offset: ahead}}, logEnds{{a, 0}: c.ends}
			if c.stopped {
				if _, err := p.noteBare(dirWithLogs(t, 5, 5, a, "a-0")); err != nil {
					t.Fatal(err)
				}
				p.Copies, p.bare = append(p.Copies, RecoveryCopy{stoppedNode: true, history: new(historyid.History), logs: &p.bare[0]}), nil
			}
			p.evaluate(r)
			logs := p.locateLogs(map[kafka.BrokerID][]logdirs.RetainedLog{c.retainer: {{TopicID: a}}})
			if err := p.relocate(logs, 0); err != nil {
				t.Fatal(err)
			}
			p.findMissing(logs, false)
			if got := p.image.Partition(a, 0).Replicas; !slices.Equal(got, c.replicas) || (p.Refusal() != nil) != c.missing {
				t.Errorf("got replicas %v and the refusal %v, want replicas %v", got, p.Refusal(), c.replicas)
			}
		})
	}
}

func TestReplicaWithAnOfflineLogCountsAsALoss(t *testing.T) {
	selected, key := copyWith(t, 1, 5), logKey{onBroker().TopicID, 0}
	p, err := (&Recovery{Copies: []string{selected}}).Plan(t.Context(), conn.Access{})
	if err != nil {
		t.Fatal(err)
	}
	logs := &logLocations{holders: map[logKey][]kafka.BrokerID{key: {6}}, unusable: map[logKey][]kafka.BrokerID{key: {7}}}
	if err := p.relocate(logs, 0); err != nil || p.unplacedLosses[key] != 1 {
		t.Errorf("got %d losses, %v", p.unplacedLosses[key], err)
	}
}

func TestRelocatedPartitionsAreInDoubtIfABrokerIsLost(t *testing.T) {
	a := onBroker().TopicID
	copies := []string{copyWith(t, 1, 5), dirWithLogs(t, 5, 5, kafka.TopicID{7}, "b-0"), dirWithLogs(t, 6, 6, a, "a-0", "a-1")}
	for _, c := range []struct {
		lost []kafka.BrokerID
		want []string
	}{{nil, nil}, {[]kafka.BrokerID{7}, []string{"a-0", "a-1"}}} {
		plan, err := (&Recovery{Copies: copies, Lost: c.lost}).Plan(t.Context(), conn.Access{})
		if err != nil || !slices.Equal(plan.Doubtful, c.want) {
			t.Errorf("with the lost brokers %v, want %v in doubt: %+v, %v", c.lost, c.want, plan, err)
		}
	}
}

func TestLostReplicaThatOnlyTheLatestCopyKnowsIsMarked(t *testing.T) {
	selected := copyWith(t, 1, 5)
	copies := []string{selected, copyWith(t, 2, 5, 6), dirWithLogs(t, 5, 5, onBroker().TopicID, "a-0")}
	_, im := runRecovery(t, &Recovery{Copies: copies, Take: selected, Lost: []kafka.BrokerID{6}, To: t.TempDir()})
	if b := im.Broker(6); b == nil || !b.Fenced || !image.HasFeature(b.Features, image.FeatureGivenUp) {
		t.Errorf("the lost broker has the registration %+v", b)
	}
}
