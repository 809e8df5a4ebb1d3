package share

import (
	"testing"

	"kvorum/broker/coordinator/group/core/kind"
	"kvorum/broker/quorumrecovery"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
)

func TestAbsentTopicExpiresOnlyWithoutAQuorumRecovery(t *testing.T) {
	for epoch, expires := range map[kafka.LeaderEpoch]bool{1: true, quorumrecovery.Jump: false} {
		w := newHarness(t)
		w.rules.RestoreWindowMs = 1000
		w.turn(func(t *kind.Turn) { w.g.save(t, &progress{initialized: Parts{{idOf("a"), "a", []int32{0}}}}) })
		im := image.NewDelta(w.image).Apply(image.Position{Offset: 1, Epoch: epoch})
		w.topics = w.topics.Next(image.Diff(w.image, im))
		w.turn(w.g.Begin)
		started := false
		for timer := range w.timers {
			started = started || timer.Kind == retentionTimer
		}
		if started != expires || !w.g.Retains(TopicsRestored{idOf("a"): "a"}) {
			t.Errorf("epoch %d: got timers %v and retained topics %v", epoch, w.timers, w.g.retained)
		}
	}
}
