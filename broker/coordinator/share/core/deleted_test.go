package core

import (
	"testing"

	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/broker/quorumrecovery"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
)

func TestStateOfADeletedTopicIsRetainedForTheRestoreWindow(t *testing.T) {
	const windowMs = 10_000
	topic := kafka.TopicID{1}
	part := Part{"g", topic, 0}
	for name, c := range map[string]struct {
		duringWindow func(*world)
		retained     bool
	}{
		"not restored":   {func(*world) {}, false},
		"restored":       {func(w *world) { w.topic(topic, 1) }, true},
		"deleted again":  {func(w *world) { w.step(TopicsDeleted{topic: true}) }, true},
		"stale metadata": {func(w *world) { w.stale = true }, true},
		"metadata confirmed later": {func(w *world) {
			w.stale = true
			w.advance(1)
			w.stale = false
			w.advance(logcore.StaleRetryMs)
		}, false},
		"failover": {func(w *world) {
			w.state = w.replayed(0)
			clear(w.timers)
			w.step(logcore.Loaded{})
			w.advance(windowMs)
		}, false},
		"failover after a quorum recovery": {func(w *world) {
			w.config.Image = image.NewDelta(image.Empty()).Apply(image.Position{Offset: 1, Epoch: quorumrecovery.Jump})
			w.state = w.replayed(0)
			clear(w.timers)
			w.step(logcore.Loaded{})
			w.advance(windowMs)
		}, true},
		"group deleted": {func(w *world) {
			if err := w.put(Op{Type: Delete, Part: part})[0].Err; err != nil {
				w.t.Error(err)
			}
			w.topic(topic, 1)
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.config.RestoreWindowMs = windowMs
			w.topic(topic, 1)
			w.put(Op{Type: Initialize, Part: part, StateEpoch: 1, Start: 5})
			w.config.Image = Defaults.Image
			w.step(TopicsDeleted{topic: true})
			if w.advance(windowMs - 1); w.state.parts.Len() != 1 {
				t.Fatal("the state was deleted within the window")
			}
			c.duringWindow(w)
			if w.advance(1); (w.replayed(0).parts.Len() == 1) != c.retained {
				t.Errorf("log contents after the window:\n%s", w.replayed(0))
			}
		})
	}
}
