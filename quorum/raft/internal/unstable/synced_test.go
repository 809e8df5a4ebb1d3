package unstable

import (
	"testing"

	"github.com/lni/dragonboat/v4/raftpb"
)

func TestSyncMarkRecordsOnlyWhatRaftNeverForgets(t *testing.T) {
	entry := func(term, index uint64) []raftpb.Entry { return []raftpb.Entry{{Term: term, Index: index}} }
	mark := syncMark{}.after(&raftpb.Update{State: raftpb.State{Term: 2, Vote: 7}}).after(&raftpb.Update{EntriesToSave: entry(2, 10)})
	deposed := mark.after(&raftpb.Update{State: raftpb.State{Term: 3}, EntriesToSave: entry(2, 11)})
	for _, test := range []struct {
		name             string
		mark             syncMark
		term, vote, last uint64
		want             bool
	}{
		{"unchanged", mark, 2, 7, 10, true},
		{"lost entry", mark, 2, 7, 9, false},
		{"lost vote", mark, 2, 0, 10, false},
		{"lost term", deposed, 2, 7, 11, false},
		{"truncated under a release without the mark", mark, 3, 0, 5, true},
		{"truncated by the new leader", deposed, 3, 8, 5, true},
	} {
		if got := test.mark.holds(raftpb.State{Term: test.term, Vote: test.vote}, test.last); got != test.want {
			t.Errorf("%s: got %t", test.name, got)
		}
	}
}
