package cutover

import (
	"strings"
	"testing"

	"kvorum/admin/mirrors"
	"kvorum/protocol/mirror"
)

// ready returns an observation of one caught-up partition with one inactive group.
func ready() observation {
	status := mirror.PartitionStatus{State: mirror.StateMirroring, HighWatermark: 10, EndOffset: 10}
	topics := []mirrors.Topic{{Name: "orders", Topic: mirror.Topic{Phase: mirror.Mirroring}, Partitions: []mirrors.Partition{{PartitionStatus: status}}}}
	end := mirror.SourceEnd{Topic: "orders", HighWatermark: 10, LastStableOffset: 10}
	groups := []mirror.Group{{Name: "billing", Topics: []string{"orders"}}, {Name: "other", Topics: []string{"clicks"}, Active: true}}
	return observation{
		earlier: []mirror.SourceEnd{end}, sync: &mirror.SyncResult{Ends: []mirror.SourceEnd{end}, Status: &mirror.SyncStatus{Groups: groups}},
		mirror: &mirrors.Mirror{Name: "dr", TopicStatuses: topics}, topics: topics,
	}
}

func TestEachConditionBlocksAPromotion(t *testing.T) {
	if blockers := ready().blockers(); len(blockers) > 0 {
		t.Fatalf("a caught-up mirror is blocked by %v", blockers)
	}
	type o = *observation
	for _, c := range []struct {
		change func(o)
		kind   BlockerKind
		text   string
		// waived is true if AllowActiveGroups removes the blocker.
		waived bool
	}{
		{func(o o) { o.mirror.Paused = true }, BlockedByPause, "mirror dr: is paused", false},
		{func(o o) { o.topics[0].Paused = true }, BlockedByPause, "orders: is paused", false},
		{func(o o) { o.topics[0].Partitions[0].State = mirror.StateGap }, BlockedByStop, "orders-0: has stopped in state gap", false},
		{func(o o) {
			o.sync.Status.Findings = []mirror.Finding{{Kind: mirror.SourceDeleted, Topic: "orders"}}
		}, BlockedByDeletion, "no longer has", false},
		{func(o o) {
			o.whole, o.sync.Status.Findings = true, []mirror.Finding{{Kind: mirror.TopicExists, Topic: "clicks"}}
		}, BlockedByMissingTopic, "clicks: is not mirrored", false},
		{func(o o) {
			o.sync.Status.Findings = []mirror.Finding{{Kind: mirror.MissingPermission}, {Kind: mirror.TopicExists, Topic: "clicks"}}
		}, BlockedByMissingGroups, "may be incomplete", true},
		{func(o o) { o.sync.Status.Error = "timed out" }, BlockedByError, "timed out", false},
		{func(o o) { o.topics[0].Partitions[0].State = mirrors.StateUnknown }, BlockedByError, "state unknown", false},
		{func(o o) { o.topics[0].Partitions[0].State = mirror.StateVerifying }, BlockedByError, "state verifying", false},
		{func(o o) { o.sync.Ends = nil }, BlockedByError, "could not be read", false},
		{func(o o) { o.earlier = nil }, BlockedByError, "could not be read", false},
		{func(o o) { o.sync.Ends = append(o.sync.Ends, mirror.SourceEnd{Topic: "orders", Partition: 1}) }, BlockedByError, "more than the 1", false},
		{func(o o) { o.earlier[0].HighWatermark, o.sync.Ends[0].LastStableOffset = 9, 9 }, BlockedByWrites, "still receives writes", false},
		{func(o o) { o.topics[0].Partitions[0].HighWatermark = 9 }, BlockedByLag, "9 here and 10", false},
		{func(o o) { o.topics[0].Partitions[0].EndOffset = 11 }, BlockedByLag, "orders-0", false},
		{func(o o) { o.sync.Ends[0].LastStableOffset = 4 }, BlockedByTransaction, "since offset 4", false},
		{func(o o) { o.topics[0].Partitions[0].OpenTransactions = 1 }, BlockedByTransaction, "mirrored log", false},
		{func(o o) { o.sync.Status.Groups[0].Clamped = 2 }, BlockedByGroupOffsets, "2 of its offsets", false},
		{func(o o) { o.sync.Status.Groups[0].Active = true }, BlockedByGroup, "group billing: has members", true},
		{func(o o) { o.sync.Status.Groups[0].Skipped = "it has members here" }, BlockedByGroup, "it has members here", true},
		{func(o o) {
			o.sync.Status.Groups[0] = mirror.Group{Name: "billing", Skipped: "no coordinator", Unread: true}
		}, BlockedByGroup, "group billing: was not copied completely", true},
		{func(o o) {
			o.whole, o.sync.Status.Groups[0] = true, mirror.Group{Name: "unstarted", Skipped: "its configs are missing here"}
		}, BlockedByGroup, "its configs are missing", true},
	} {
		changed := ready()
		c.change(&changed)
		if got := changed.readiness(false).Blockers; len(got) != 1 || got[0].Kind != c.kind || !strings.Contains(got[0].String(), c.text) {
			t.Errorf("got %+v, want one blocker of kind %s with %q", got, c.kind, c.text)
		}
		if got := changed.readiness(true); (len(got.Blockers) == 0) != c.waived || len(got.Blockers)+len(got.Accepted) != 1 {
			t.Errorf("%q with active groups allowed: got %v", c.text, got)
		}
	}
}

func TestPromotionNamesAGroupPatternThatSelectsNothing(t *testing.T) {
	o := ready()
	o.mirror.Groups, o.sync.Status.Groups = "a,b", nil
	if r := o.readiness(false); len(r.Blockers) > 0 || len(r.Findings) != 1 || !strings.Contains(r.Findings[0].Message, `"a,b"`) {
		t.Errorf("got %+v, want only a finding with the pattern", r)
	}
}
