package replica

import (
	"testing"

	"kvorum/metadatalog/retentionhold"
)

func TestRetentionHoldAppliesToOpenLogs(t *testing.T) {
	w := newWorld(t)
	topics := []string{"plain", "configured", "other"}
	for _, name := range topics {
		w.createLocalTopic(name, 1)
	}
	want := func(held ...bool) {
		t.Helper()
		for i, name := range topics {
			if open, later := w.led(name).Log().Config().Held, w.ps.TopicConfig(name).Held; open != held[i] || later != held[i] {
				t.Errorf("%s: Held is %t for the open log and %t for a log that is opened later, want %t", name, open, later, held[i])
			}
		}
	}
	w.publish(topicConfig("configured", "retention.ms", "5"), retentionhold.Place(topicID("plain"), "plain", retentionhold.QuorumRecovery).Record,
		retentionhold.Place(topicID("configured"), "configured", retentionhold.QuorumRecovery).Record)
	want(true, true, false)
	w.publish(topicConfig("plain", "retention.ms", "7"))
	want(true, true, false)
	w.publish(retentionhold.Release(w.ps.image.Load(), topicID("plain"))[0].Record)
	want(false, true, false)
	w.publish(retentionhold.Release(w.ps.image.Load(), topicID("configured"))[0].Record)
	want(false, false, false)
}
