package controller

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/losses"
	"kvorum/metadatalog/record"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
	"kvorum/protocol/loss"
)

// withoutLosses returns the records that do not concern the table of losses.
func withoutLosses(records []record.Message) []record.Message {
	return slices.DeleteFunc(slices.Clone(records), func(m record.Message) bool {
		c, ok := m.Record.(*record.ConfigRecord)
		return ok && c.ResourceName == losses.Table.Resource().Name && c.ResourceType == int8(image.ResourceController)
	})
}

func lossRequest(t testT, key protocol.Key, subject string, body any) *protocol.DocumentRequest {
	text, err := json.Marshal(body)
	if err != nil {
		t.Fatal(err)
	}
	return protocol.NewDocumentRequest(key, subject, text)
}

func (w *world) wantLosses(want string) {
	w.t.Helper()
	var got []string
	for _, l := range losses.All(w.in.Image) {
		got = append(got, strings.TrimSpace(fmt.Sprint(l.Subject(), " ", l.Cause, " ", l.Offsets())))
	}
	if text := strings.Join(got, "; "); text != want {
		w.t.Fatalf("the losses are %q, want %q", text, want)
	}
}

func (w *world) alterLosses(action string, all []loss.Loss) (Decision, errcode.Code) {
	d, res := AlterLosses(w.in, lossRequest(w.t, protocol.KeyAlterLosses, action, loss.Change{Losses: all}))
	w.apply(d)
	return d, errcode.Code(res.ErrorCode)
}

// tailReport is what a replica reports in these tests.
type tailReport struct {
	end  kafka.Offset
	lost *loss.Tail
}

// lostTails is a cluster whose brokers have stopped in the order of their IDs, and have returned after an unclean shutdown. No log has been compared yet.
type lostTails struct {
	*fullOutage
	reports   []tailReport
	unflushed bool
	gaps      map[kafka.BrokerID]*loss.Gap
}

func newLostTails(t *testing.T, configs map[string]string, reports ...tailReport) *lostTails {
	s := &lostTails{fullOutage: &fullOutage{world: newWorld(t, image.MaxMetadataVersion, DefaultFeatures(image.MaxMetadataVersion))}, reports: reports}
	s.in.Settings.UncleanRecovery, s.in.Settings.UncleanRecoveryTimeoutMs = RecoveryWhereSupported, 300_000
	replicas := []kafka.BrokerID{1, 2, 3}[:len(reports)]
	for _, id := range replicas {
		s.bootClean(id)
	}
	s.key = PartitionKey{s.topic(1, "a", configs, replicas), 0}
	for _, id := range replicas {
		s.fence(id)
	}
	for _, id := range slices.Backward(replicas) {
		s.restart(id, func(*kmsg.BrokerRegistrationRequest) {})
	}
	return s
}

// restart starts a broker after an unclean shutdown, and runs no recovery.
func (s *lostTails) restart(id kafka.BrokerID, change func(*kmsg.BrokerRegistrationRequest)) {
	s.in.NowMs += 2 * worldTimeout
	req := s.registration(id, byte(s.in.NextOffset))
	asKvorum(req)
	req.PreviousBrokerEpoch = -1
	change(req)
	if resp := s.register(req); resp.ErrorCode != 0 {
		s.t.Fatalf("register %d: %+v", id, resp)
	}
	d, _ := Heartbeat(s.in, s.beat(id))
	s.apply(d)
}

func (s *lostTails) input() Input {
	in := s.in
	in.Logs = LogEnds{s.key: {}}
	for i, r := range s.reports {
		end := s.end(kafka.BrokerID(i+1), 0, r.end)
		end.Lost, end.Unflushed = r.lost, s.unflushed
		end.Gap = s.gaps[kafka.BrokerID(i+1)]
		in.Logs[s.key][kafka.BrokerID(i+1)] = end
	}
	return in
}

func (s *lostTails) compare() Decision {
	d, _ := RecoverLeaders(s.input(), []Recovery{{PartitionKey: s.key, SinceMs: s.in.NowMs}})
	s.apply(d)
	return d
}

func TestElectionOfALogWithALostTail(t *testing.T) {
	minISR2, unclean := map[string]string{"min.insync.replicas": "2"}, map[string]string{"unclean.leader.election.enable": "true"}
	tail := func(committed, flushed kafka.Offset) *loss.Tail {
		return &loss.Tail{Committed: committed, Flushed: flushed}
	}
	unknown := &loss.UnknownTail
	for _, test := range []struct {
		name      string
		configs   map[string]string
		unflushed bool
		reports   []tailReport
		leader    kafka.BrokerID
		losses    string
	}{
		{"an intact single replica", nil, false, []tailReport{{60, nil}}, 1, ""},
		{"an intact single replica without a strategy", map[string]string{"unclean.recovery.strategy": "None"}, false, []tailReport{{60, nil}}, 1, ""},
		{"an empty partition", nil, false, []tailReport{{0, nil}}, 1, ""},
		{"a short single replica", nil, false, []tailReport{{40, tail(60, 30)}}, -1, "a-0 unaccepted-tail 40 to at least 59"},
		{"a loss above the checkpoints", nil, false, []tailReport{{40, tail(30, 30)}}, -1, "a-0 unaccepted-tail 40 and later"},
		{"unclean elections are enabled", unclean, false, []tailReport{{40, tail(60, 60)}}, 1, "a-0 lost-tail 40 to at least 59"},
		{"only unflushed records are lost", nil, true, []tailReport{{40, tail(60, 30)}}, 1, "a-0 lost-tail 40 to at least 59"},
		{"flushed records are lost too", nil, true, []tailReport{{40, tail(60, 50)}}, -1, "a-0 unaccepted-tail 40 to at least 59"},
		{"an unflushed topic has lost its disk", nil, true, []tailReport{{0, unknown}}, -1, "a-0 unaccepted-tail 0 and later"},
		{"an in-sync replica is intact", minISR2, false, []tailReport{{50, nil}, {60, nil}, {0, unknown}}, 2, ""},
		{"an in-sync replica is short", minISR2, false, []tailReport{{50, nil}, {55, nil}, {0, tail(60, 60)}}, -1, "a-0 unaccepted-tail 55 to at least 59"},
		{"only lagging replicas are intact", nil, false, []tailReport{{50, nil}, {60, nil}, {0, unknown}}, -1, "a-0 unaccepted-tail 60 and later"},
		{"only a lagging replica has lost records", nil, false, []tailReport{{0, unknown}, {50, nil}, {60, nil}}, 3, ""},
		{"every disk is replaced", minISR2, false, []tailReport{{0, unknown}, {0, unknown}, {0, unknown}}, -1, "a-0 unaccepted-tail 0 and later"},
		{"an in-sync replica has all flushed records", minISR2, true, []tailReport{{0, nil}, {40, tail(60, 30)}, {0, unknown}}, 2, "a-0 lost-tail 40 to at least 59"},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := newLostTails(t, test.configs, test.reports...)
			s.unflushed = test.unflushed
			s.compare()
			s.wantLeader(test.leader)
			s.wantLosses(test.losses)
			if s.in.NowMs += 1000; len(s.compare().Records) > 0 {
				t.Error("a repeated comparison has written records")
			}
		})
	}
}

func TestAcceptedLossIsElectedAndStaysRecordedUntilCleared(t *testing.T) {
	s := newLostTails(t, nil, tailReport{40, &loss.Tail{Committed: 60}})
	s.compare()
	if all := AwaitingReplicas(s.in.Image, s.in.Settings, nil); len(all) != 1 || all[0].Kind != "loss-unaccepted" ||
		!strings.Contains(all[0].Remedy, "losses accept") {
		t.Errorf("the outage is explained as %+v", all)
	}
	if _, code := s.alterLosses(loss.ClearSubject, losses.All(s.in.Image)); code != errcode.InvalidRequest {
		t.Errorf("clearing an unaccepted loss returns %s", code)
	}
	reviewed := losses.All(s.in.Image)
	if d, code := s.alterLosses(loss.AcceptSubject, reviewed); code != errcode.None || !slices.Equal(d.Recover, []PartitionKey{s.key}) {
		t.Fatalf("accepting returns %s and recovers %v", code, d.Recover)
	}

	s.reports[0].end = 20 // The acceptance does not cover a larger loss.
	s.compare()
	s.wantLeader(kafka.NoLeader)
	if _, code := s.alterLosses(loss.AcceptSubject, reviewed); code != errcode.InvalidRequest {
		t.Errorf("accepting an outdated entry returns %s", code)
	}
	s.alterLosses(loss.AcceptSubject, losses.All(s.in.Image))
	s.compare()
	s.wantLeader(1)
	s.wantLosses("a-0 lost-tail 20 to at least 59")
	if problems := losses.Problems(losses.All(s.in.Image)); len(problems) != 1 || !slices.Equal(problems[0].Partitions, []string{"a-0"}) {
		t.Errorf("health reports %+v", problems)
	}
	s.alterLosses(loss.ClearSubject, losses.All(s.in.Image))
	s.wantLosses("")
}

func TestUncleanElectionRequestAcceptsALostTail(t *testing.T) {
	for name, reported := range map[string]bool{"with reports": true, "without reports": false} {
		t.Run(name, func(t *testing.T) {
			s := newLostTails(t, nil, tailReport{40, &loss.Tail{Committed: 60}})
			s.compare()
			in := s.in
			if reported {
				in = s.input()
			}
			d, _ := electOne(in, electionUnclean, "a", 0)
			s.apply(d)
			s.wantLeader(1)
			s.wantLosses("a-0 lost-tail 40 to at least 59")
		})
	}
}

func TestRestoredLogEndsTheWaitWithoutALoss(t *testing.T) {
	s := newLostTails(t, nil, tailReport{0, &loss.UnknownTail})
	s.compare()
	s.reports[0] = tailReport{60, nil}
	s.compare()
	s.wantLeader(1)
	s.wantLosses("")
}

func TestUncleanElectionThatGivesUpAReplicaIsRecorded(t *testing.T) {
	s := newFullOutage(t, image.MaxMetadataVersion, nil)
	s.bootClean(1)
	s.electUnclean()
	s.wantLeader(1)
	s.wantLosses("a-0 unclean-election 50 and later")
}

func TestSingleReplicaThatHasRetainedItsRecordsNeedsNoReport(t *testing.T) {
	s := newLostTails(t, nil, tailReport{60, nil})
	s.compare()
	s.fence(1)
	s.restart(1, func(req *kmsg.BrokerRegistrationRequest) {
		protocol.SetFlushedLogs(req, protocol.FlushedLogs{Epoch: s.in.Image.Broker(1).Epoch, Rebooted: true})
	})
	s.wantLeader(1)
}

func TestReportedLossesAreMergedAndListedInPages(t *testing.T) {
	s := newLostTails(t, nil, tailReport{60, nil})
	skipped := func(topic kafka.TopicID, from, to kafka.Offset) loss.Loss {
		return loss.OfRecords(loss.SkippedRecords, topic, kafka.TopicPartition{Topic: "forged"}, from, to, 1)
	}
	report := func(all ...loss.Loss) (records int, _ errcode.Code) {
		d, res := ReportLosses(s.in, lossRequest(t, protocol.KeyReportLosses, "", loss.Report{Losses: all}))
		s.apply(d)
		return len(d.Records), errcode.Code(res.ErrorCode)
	}
	report(skipped(s.key.Topic, 10, 12), skipped(kafka.UUID{9}, 0, 1), loss.OfAuditEvents(1, 1), loss.OfAuditEvents(77, 1))
	reviewed := losses.All(s.in.Image)
	report(skipped(s.key.Topic, 30, 31))
	s.wantLosses("node 1 audit-events; a-0 skipped-records 10 to 30")
	if records, code := report(skipped(s.key.Topic, 30, 31)); records != 0 || code != errcode.None {
		t.Errorf("a repeated report writes %d records and returns %s", records, code)
	}
	if _, code := report(loss.Loss{Key: loss.Key{Cause: loss.UnacceptedTail, TopicID: s.key.Topic}}); code != errcode.InvalidRequest {
		t.Errorf("reporting an election's cause returns %s", code)
	}
	if _, code := s.alterLosses(loss.ClearSubject, reviewed); code != errcode.InvalidRequest {
		t.Errorf("clearing a loss that has grown returns %s", code)
	}
	var page loss.Page
	res := DescribeLosses(s.in, lossRequest(t, protocol.KeyDescribeLosses, "", loss.Query{After: reviewed[0].String()}))
	if err := json.Unmarshal(res.Document, &page); err != nil || len(page.Losses) != 1 || page.Losses[0].Cause != loss.SkippedRecords || page.More {
		t.Errorf("the second page is %+v, %v", page, err)
	}
	s.in.Caller.Allowed = func(operation, _ int8, _ string) bool { return operation == int8(kmsg.ACLOperationDescribe) }
	_, reportCode := report()
	if _, code := s.alterLosses(loss.ClearSubject, nil); code != errcode.ClusterAuthorizationFailed || reportCode != code {
		t.Errorf("without permission, clearing returns %s and reporting %s", code, reportCode)
	}
}

func TestCopyOfTheOnlyInSyncReplicaWaitsForAnOperator(t *testing.T) {
	older := func(req *kmsg.BrokerRegistrationRequest) { req.PreviousBrokerEpoch = 0 }
	killed := func(*kmsg.BrokerRegistrationRequest) {}
	var epoch kafka.BrokerEpoch
	snapshot := func(req *kmsg.BrokerRegistrationRequest) {
		protocol.SetFlushedLogs(req, protocol.FlushedLogs{Epoch: epoch, Rebooted: true})
	}
	otherDisk := func(req *kmsg.BrokerRegistrationRequest) {
		req.PreviousBrokerEpoch, req.LogDirs = 0, [][16]byte{dir(1, 7)}
	}
	for _, test := range []struct {
		name      string
		fenced    bool // Only a previous incarnation that is not fenced, or was shutting down, is known to have served.
		rival     string
		unflushed bool
		change    func(*kmsg.BrokerRegistrationRequest)
		waits     bool
	}{
		{name: "an earlier epoch", change: older, waits: true},
		{name: "an earlier epoch of an unflushed topic", unflushed: true, change: older, waits: true},
		{name: "the rival", fenced: true, rival: "copy", change: killed, waits: true},
		{name: "a disk snapshot of the running broker", fenced: true, rival: "copy", change: snapshot, waits: true},
		{name: "a reboot", fenced: true, change: snapshot},
		{name: "not the rival", rival: "elsewhere", change: killed},
		{name: "a lost response", fenced: true, change: older},
		{name: "a returned volume", change: otherDisk},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := newLostTails(t, twoInSync, tailReport{40, nil})
			s.compare()
			if test.fenced {
				s.fence(1)
			}
			s.unflushed, s.in.Caller.Host = test.unflushed, "copy"
			if test.rival != "" {
				s.in.Clones = map[kafka.BrokerID]string{1: test.rival}
			}
			epoch = s.in.Image.Broker(1).Epoch
			s.restart(1, test.change)
			s.in.Clones = nil
			s.compare()
			if !test.waits {
				s.wantLosses("")
				return
			}
			s.restart(1, killed) // The copy now looks like the original.
			s.compare()
			s.wantLeader(kafka.NoLeader)
			s.wantLosses("a-0 unaccepted-tail 40 and later")
			s.in.Clones = map[kafka.BrokerID]string{1: "original"}
			if _, code := s.alterLosses(loss.AcceptSubject, losses.All(s.in.Image)); code != errcode.InvalidRequest {
				t.Fatalf("got %v for an acceptance while the original is waiting", code)
			}
			s.in.Clones = nil
			s.alterLosses(loss.AcceptSubject, losses.All(s.in.Image))
			s.compare()
			s.wantLeader(1)
			s.wantLosses("a-0 lost-tail 40 and later")
		})
	}
}

func TestCopyOfOneOfSeveralInSyncReplicasLosesNothing(t *testing.T) {
	s := newFullOutage(t, image.MaxMetadataVersion, twoInSync)
	s.bootClean(3)
	s.boot(3, func(req *kmsg.BrokerRegistrationRequest) { req.PreviousBrokerEpoch = 0 })
	s.bootClean(2)
	s.wantLeader(2)
	s.wantLosses("")
}
