package controller

import (
	"encoding/json"
	"strings"
	"testing"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/losses"
	"kvorum/metadatalog/record"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
	"kvorum/protocol/loss"
)

func TestElectionWithAnIncompleteLog(t *testing.T) {
	minISR2, unclean := map[string]string{"min.insync.replicas": "2"}, map[string]string{"unclean.leader.election.enable": "true"}
	const gap = "a-0 unaccepted-gap 10 and later"
	for _, test := range []struct {
		name      string
		configs   map[string]string
		unflushed bool
		// The last replica to be in sync follows the others. It has a gap at offset 10, ends at end, and has seen offset 100 committed.
		others []tailReport
		end    kafka.Offset
		// withheld is empty if the election needs no operator.
		withheld, recorded string
		leader             kafka.BrokerID
	}{
		{"a single replica", nil, false, nil, 100, gap, "a-0 incomplete-log 10 and later", 1},
		{"an unflushed topic", nil, true, nil, 100, gap, "a-0 incomplete-log 10 and later", 1},
		{"unclean elections are enabled", unclean, false, nil, 100, "", "a-0 incomplete-log 10 and later", 1},
		{
			"the tail is lost too", nil, false, nil, 90,
			gap + "; a-0 unaccepted-tail 90 to at least 99", "a-0 incomplete-log 10 and later; a-0 lost-tail 90 to at least 99", 1,
		},
		{"the others lag", nil, false, []tailReport{{60, nil}, {50, nil}}, 100, "a-0 unaccepted-tail 60 to at least 99", "a-0 lost-tail 60 to at least 99", 1},
		{
			"the others lag in an unflushed topic", nil, true, []tailReport{{60, nil}, {50, nil}}, 100,
			"a-0 unaccepted-tail 60 to at least 99", "a-0 lost-tail 60 to at least 99", 1,
		},
		{
			"the other in-sync replica has lost its disk", minISR2, false, []tailReport{{60, nil}, {0, &loss.UnknownTail}}, 100,
			"a-0 unaccepted-tail 60 to at least 99", "a-0 lost-tail 60 to at least 99", 1,
		},
		{"an in-sync replica is intact", minISR2, false, []tailReport{{60, nil}, {100, nil}}, 100, "", "", 2},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := newLostTails(t, test.configs, append(test.others, tailReport{10, nil})...)
			s.unflushed = test.unflushed
			s.gaps = map[kafka.BrokerID]*loss.Gap{kafka.BrokerID(len(s.reports)): {From: 10, End: test.end, Committed: 100}}
			if s.compare(); test.withheld != "" {
				s.wantLeader(kafka.NoLeader)
				s.wantLosses(test.withheld)
				if s.in.NowMs += 1000; len(s.compare().Records) > 0 {
					t.Error("a repeated comparison has written records")
				}
				s.alterLosses(loss.AcceptSubject, losses.All(s.in.Image))
				s.compare()
			}
			s.wantLeader(test.leader)
			s.wantLosses(test.recorded)
		})
	}
}

// list returns the page of losses that follows a key.
func (w *world) list(after string) (page loss.Page) {
	res := DescribeLosses(w.in, lossRequest(w.t, protocol.KeyDescribeLosses, "", loss.Query{After: after}))
	if err := json.Unmarshal(res.Document, &page); err != nil {
		w.t.Fatal(err)
	}
	return page
}

// electElsewhere changes the leader as a controller does that does not know the table.
func (s *lostTails) electElsewhere(leader kafka.BrokerID, isr ...kafka.BrokerID) {
	r := record.NewPartitionChangeRecord()
	r.TopicID, r.PartitionID = s.key.Topic, 0
	r.Leader, r.ISR = leader, append([]kafka.BrokerID{}, isr...)
	s.apply(Decision{Records: []record.Message{{Record: r, Version: 2}}})
}

func TestOvertakenLossFailsHealthUntilCleared(t *testing.T) {
	for name, overtake := range map[string]func(*lostTails){
		"another controller elects":  func(s *lostTails) { s.electElsewhere(1, 1) },
		"that leader has gone again": func(s *lostTails) { s.electElsewhere(1, 1); s.electElsewhere(kafka.NoLeader) },
		"the topic is deleted": func(s *lostTails) {
			s.apply(Decision{Records: []record.Message{{Record: &record.RemoveTopicRecord{TopicID: s.key.Topic}}}})
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newLostTails(t, nil, tailReport{10, &loss.Tail{Committed: 100}})
			s.compare()
			overtake(s)
			problems := losses.Problems(losses.All(s.in.Image))
			if len(problems) != 1 || !strings.Contains(problems[0].Summary, "end of a log are lost (a-0, offsets 10 to at least 99)") {
				t.Errorf("health reports %+v", problems)
			}
			if _, code := s.alterLosses(loss.ClearSubject, s.list("").Losses); code != errcode.None {
				t.Errorf("clearing returns %s", code)
			}
			s.wantLosses("")
		})
	}
}

func TestOvertakenLossSurvivesTheNextComparison(t *testing.T) {
	for want, report := range map[string]tailReport{
		"a-0 lost-tail 10 to at least 99":                                          {200, nil},
		"a-0 lost-tail 10 to at least 99; a-0 unaccepted-tail 150 to at least 199": {150, &loss.Tail{Committed: 200}},
	} {
		s := newLostTails(t, nil, tailReport{10, &loss.Tail{Committed: 100}})
		s.compare()
		s.alterLosses(loss.AcceptSubject, losses.All(s.in.Image))
		s.electElsewhere(1, 1)
		s.electElsewhere(kafka.NoLeader)
		s.reports[0] = report
		s.compare()
		s.wantLosses(want)
	}
}

func TestPageCostsTheSameInALargeTable(t *testing.T) {
	s := newLostTails(t, nil, tailReport{60, nil})
	grow := func(entries int) (allocations float64) {
		var d Decision
		for id := range kafka.PartitionID(entries) {
			l := loss.OfRecords(loss.LostTail, s.key.Topic, kafka.TopicPartition{Topic: "a", Partition: id}, 1, 2, 1)
			d.Records = append(d.Records, losses.Table.Put(l.Key, l))
		}
		s.apply(d)
		first := s.list("")
		return testing.AllocsPerRun(1, func() {
			if next := s.list(first.Losses[loss.MaxPerRequest-1].String()); len(next.Losses) != loss.MaxPerRequest || !next.More {
				t.Errorf("the second page has %d losses, and More is %t", len(next.Losses), next.More)
			}
		})
	}
	if small, large := grow(2500), grow(10_000); large > 1.5*small {
		t.Errorf("a page needs %.0f allocations in a small table, and %.0f in a large one", small, large)
	}
}
