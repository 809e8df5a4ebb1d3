package storage

import (
	"bytes"
	"slices"
	"testing"

	"kvorum/broker/storage/checkpoint"
	"kvorum/internal/kafka"
)

func TestCompleteEpochs(t *testing.T) {
	epochsOf := func(pairs []int) *checkpoint.Epochs {
		epochs := new(checkpoint.Epochs)
		for p := range slices.Chunk(pairs, 2) {
			epochs.Assign(kafka.LeaderEpoch(p[0]), kafka.Offset(p[1]))
		}
		return epochs
	}
	// Each list has pairs of epoch and start offset. The log starts at offset 10.
	for _, c := range []struct {
		name                 string
		stored, leader, want []int
	}{
		{"complete", []int{3, 5, 7, 60}, nil, []int{3, 5, 7, 60}},
		{"start of the first epoch", []int{5, 48, 7, 60}, []int{5, 10, 7, 60}, []int{5, 10, 7, 60}},
		{"earlier epochs", []int{5, 48, 7, 60}, []int{1, 10, 3, 20, 5, 48, 7, 60}, []int{1, 10, 3, 20, 5, 48, 7, 60}},
		{"epoch 0", []int{5, 48}, []int{0, 10, 5, 40}, []int{0, 10, 5, 40}},
		{"epoch 0 starts late", []int{0, 20, 5, 48}, []int{0, 20, 5, 48}, []int{0, 20, 5, 48}},
		{"only the leader has a late epoch 0", []int{5, 48}, []int{0, 20, 5, 40}, []int{0, 20, 5, 40}},
		{"the leader's epoch 0 starts less late", []int{0, 48}, []int{0, 20}, []int{0, 20}},
		{"the leader's epoch 0 starts later", []int{0, 20}, []int{0, 30}, []int{0, 20}},
		{"epoch 0 has no records", []int{1, 20}, []int{1, 20}, []int{1, 20}},
		{"the leader lacks some of them", []int{5, 48}, []int{3, 20, 5, 40}, []int{3, 20, 5, 40}},
		{"the leader has fewer", []int{5, 48}, []int{5, 50}, []int{5, 48}},
	} {
		r, leader := RemoteStart{LogStart: 10, End: 100, LeaderEpochs: epochsOf(c.stored).Append(nil)}, epochsOf(c.leader)
		err := r.CompleteEpochs(leader.ForOffset(r.LogStart), func(e kafka.LeaderEpoch) (end kafka.EpochOffset, _ error) {
			end.Epoch, end.Offset = leader.End(e, r.End)
			return end, nil
		})
		if want := epochsOf(c.want).Append(nil); err != nil || !bytes.Equal(r.LeaderEpochs, want) {
			t.Errorf("%s: got %q and error %v, want %q", c.name, r.LeaderEpochs, err, want)
		}
	}
}
