package core

import (
	"math"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/internal/kafka"
)

var evidencePartition = kafka.TopicPartition{Topic: "events"}

func reportedAt(offset kafka.Offset, epoch kafka.LeaderEpoch) HighWatermarks {
	return HighWatermarks{evidencePartition: {Offset: offset, Epoch: epoch}}
}

func TestEvidenceOfACommit(t *testing.T) {
	const none = kafka.NoEpoch
	commitOf := func(offset kafka.Offset, epoch kafka.LeaderEpoch) Committed {
		return Committed{Offset: offset, LeaderEpoch: epoch, ExpireMs: -1}
	}
	evidenceAfter := func(old *Committed, member string, c Committed, reported HighWatermarks) Evidence {
		s, ref := NewState(), offsetRef{"g", "events", 0}
		if old != nil {
			s.offsets.Set(string(ref.key()), old)
		}
		return (&step{State: s, env: Env{Config: &Defaults}}).evidenceFor(ref, string(ref.key()), &c, &committer{member: member, highWatermarks: reported})
	}
	before := evidenceAfter(nil, "a", commitOf(200, none), reportedAt(200, 3))
	stored, lowered, silent := &Committed{Offset: 200, Evidence: before}, &Committed{Offset: 100, Evidence: before}, reportedAt(kafka.NoOffset, none)
	for _, c := range []struct {
		name     string
		old      *Committed
		member   string
		commit   Committed
		reported HighWatermarks
		offset   kafka.Offset // of the evidence
		epoch    kafka.LeaderEpoch
	}{
		{"within the log", nil, "", commitOf(150, none), reportedAt(200, 3), 150, 3},
		{"with an arbitrary epoch", nil, "a", commitOf(150, 0), reportedAt(200, 3), 150, 3},
		{"beyond the log", nil, "a", commitOf(201, 3), reportedAt(200, 3), 0, 0},
		{"confirmed by a stale leader", nil, "a", commitOf(150, 4), reportedAt(200, 3), 0, 0},
		{"without a leader", nil, "a", commitOf(150, 3), silent, 0, 0},
		{"with an expiry time", nil, "a", Committed{Offset: 150, ExpireMs: 9}, reportedAt(200, 3), 0, 0},
		{"on disk on all replicas", stored, "a", commitOf(250, 3), nil, 0, 0},
		{"progress under a new leader", stored, "a", commitOf(250, 3), reportedAt(300, 4), 250, 4},
		{"progress without a leader", stored, "a", commitOf(250, none), silent, 200, 3},
		{"progress in lost records", stored, "a", commitOf(250, none), reportedAt(100, 4), 200, 3},
		{"reset beyond the log", stored, "", commitOf(250, none), reportedAt(200, 3), 0, 0},
		{"confirmed at the second attempt", &Committed{Offset: 250, Evidence: before}, "a", commitOf(250, none), reportedAt(250, 3), 250, 3},
		{"repeated before the check", stored, "b", commitOf(200, none), reportedAt(300, 4), 200, 3},
		{"repeated with a full ISR", stored, "b", commitOf(200, none), nil, 200, 3},
		{"repeated by the same member", lowered, "a", commitOf(200, none), reportedAt(300, 4), 200, 3},
		{"repeated with the old epoch", lowered, "", commitOf(200, 3), reportedAt(300, 4), 200, 3},
		{"reached again in the new epoch", lowered, "a", commitOf(200, 4), reportedAt(300, 4), 200, 4},
		{"reached again by another member", lowered, "b", commitOf(200, none), reportedAt(300, 4), 200, 4},
		{"restored by the operator", lowered, "", commitOf(200, none), reportedAt(300, 4), 200, 4},
	} {
		if got := evidenceAfter(c.old, c.member, c.commit, c.reported); got.Offset != c.offset || got.Epoch != c.epoch {
			t.Errorf("%s: got %+v, want offset %d in epoch %d", c.name, got, c.offset, c.epoch)
		}
	}
}

func TestOnlyAnEndBeforeTheEvidenceShowsALoss(t *testing.T) {
	c := Committed{Offset: 250, Evidence: Evidence{Offset: 200}}
	for end, want := range map[kafka.Offset]bool{kafka.NoOffset: false, 0: true, 199: true, 200: false, 300: false} {
		if got := c.IsLost(end); got != want {
			t.Errorf("end %d: got %t, want %t", end, got, want)
		}
	}
}

func TestLoweringNeverOverridesALaterCommit(t *testing.T) {
	commit := func(w *harness, offset int64) {
		q := kmsg.NewPtrOffsetCommitRequest()
		q.Version, q.Group = 9, "g"
		q.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: "events", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: offset}}}}
		w.step(Request{Token: 1, Body: q, HighWatermarks: reportedAt(300, 3)})
	}
	fetch := func(s *State) Unchecked {
		return s.OffsetFetch(&kmsg.OffsetFetchRequest{Groups: []kmsg.OffsetFetchRequestGroup{{Group: "g"}}}, nil).(*Fetched).Unchecked[0]
	}
	for want, meanwhile := range map[kafka.Offset]func(*harness){
		100: func(*harness) {},
		210: func(w *harness) { commit(w, 210) },
		220: func(w *harness) {
			q := kmsg.NewPtrTxnOffsetCommitRequest()
			q.Version, q.Group, q.ProducerID = 3, "g", 7
			q.Topics = []kmsg.TxnOffsetCommitRequestTopic{{Topic: "events", Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: 220}}}}
			w.step(Request{Token: 1, Body: q, HighWatermarks: reportedAt(300, 3)})
		},
	} {
		w := newHarness(t)
		commit(w, 200)
		checked := fetch(w.replayed())
		meanwhile(w)
		out := w.step(LowerOffsets{{Group: "g", TopicPartition: evidencePartition, From: checked.Committed, To: 100}})
		w.endTransaction(7, true)
		w.check()
		if got := fetch(w.replayed()).Offset; got != want || (len(out.Tasks) == 1) != (want == 100) {
			t.Errorf("got offset %d and %d lowerings to log, want offset %d", got, len(out.Tasks), want)
		}
	}
}

func TestRecordedLossGivesEvidenceAfterLoadingAndAfterATransaction(t *testing.T) {
	w, config := newHarness(t), Defaults
	commit, pending := kmsg.NewPtrOffsetCommitRequest(), kmsg.NewPtrTxnOffsetCommitRequest()
	commit.Version, commit.Group = 9, "g"
	commit.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: "events", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 200}}}}
	pending.Version, pending.Group, pending.ProducerID = 3, "g", 7
	pending.Topics = []kmsg.TxnOffsetCommitRequestTopic{{Topic: "events", Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: 220}}}}
	w.step(Request{Token: 1, Body: commit})
	w.step(Request{Token: 1, Body: pending})
	config.LostTails = LostTails{evidencePartition: {{From: 100, LastMs: math.MaxInt64, LeaderEpoch: 4}}}
	env, timer := Env{Config: &config, NowMs: 1}, logcore.Timer{Kind: lostTailsTimer}
	waits := func(e logcore.Event) bool {
		out := (&Core{State: w.replayed()}).Step(logcore.Env{World: &config, NowMs: 1}, 0, e)
		return len(out.Records) == 0 && slices.ContainsFunc(out.Timers, func(c logcore.TimerChange) bool { return c.Timer == timer })
	}
	if !waits(logcore.Loaded{}) || !waits(logcore.Fired{Timer: timer}) {
		t.Error("loading or an open transaction does not defer the evidence")
	}
	// The losses can change during the last turn of a load, and a full queue can reject LostTailsChanged.
	if unaware := (Config{}); !slices.Contains(NewCore().Step(logcore.Env{World: &unaware}, 0, logcore.Loaded{}).Timers, (&Env{}).lostTailsAfter(0)) {
		t.Error("a load without losses does not look for losses again")
	}
	if config.LostTailsVersion++; !waits(TopicsRestored{}) {
		t.Error("another event does not notice the losses")
	}
	w.endTransaction(7, true)
	s := w.replayed()
	out := s.Step(env, logcore.Fired{Timer: timer})
	c, _ := s.offsets.Get(string(offsetRef{"g", "events", 0}.key()))
	if len(out.Records) != 1 || len(out.Timers) != 0 || c.Evidence != (Evidence{Offset: 220, Epoch: 4, Suspect: true}) {
		t.Errorf("got %d records, the timers %v and the offset %+v", len(out.Records), out.Timers, c)
	}
}

func TestOffsetGetsTheEvidenceOfTheFirstLossAfterItsCommit(t *testing.T) {
	key, id := string(offsetRef{"g", "events", 0}.key()), kafka.UUID{1}
	tails := LostTails{evidencePartition: {
		{TopicID: id, From: 100, LastMs: 10, LeaderEpoch: 4},
		{TopicID: id, From: kafka.NoOffset, LastMs: 20, LeaderEpoch: 6},
	}}
	for name, c := range map[string]struct {
		stored Committed
		want   Evidence
	}{
		"before both":          {Committed{Offset: 200, CommitMs: 5}, Evidence{Offset: 200, Epoch: 4, Suspect: true}},
		"below the first":      {Committed{Offset: 100, CommitMs: 5}, Evidence{Offset: 100, Epoch: 6, Suspect: true}},
		"between both":         {Committed{Offset: 200, CommitMs: 15}, Evidence{Offset: 200, Epoch: 6, Suspect: true}},
		"after both":           {Committed{Offset: 200, CommitMs: 25}, Evidence{}},
		"another topic":        {Committed{Offset: 200, TopicID: kafka.UUID{2}}, Evidence{}},
		"inherited evidence":   {Committed{Offset: 200, Evidence: Evidence{Offset: 90, Epoch: 3}}, Evidence{Offset: 200, Epoch: 4, Suspect: true}},
		"own evidence":         {Committed{Offset: 200, Evidence: Evidence{Offset: 200, Epoch: 3}}, Evidence{Offset: 200, Epoch: 3, Suspect: true}},
		"seen in a late epoch": {Committed{Offset: 200, Evidence: Evidence{Offset: 200, Epoch: 7}}, Evidence{Offset: 200, Epoch: 7}},
	} {
		c.stored.ExpireMs = -1
		if got := tails.apply(key, &c.stored); got.Evidence != c.want || tails.apply(key, got) != got {
			t.Errorf("%s: got %+v, want %+v and no further change", name, got.Evidence, c.want)
		}
	}
}
