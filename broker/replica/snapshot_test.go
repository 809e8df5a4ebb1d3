package replica

import (
	"slices"
	"strings"
	"testing"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
)

// TestSnapshotSetsLogsAside checks that a log that is missing from a snapshot becomes a stray. A record states that a topic was deleted, but a
// snapshot does not show why a topic is missing, and the controllers may have lost it.
func TestSnapshotSetsLogsAside(t *testing.T) {
	w := newWorld(t)
	for _, name := range []string{"kept", "deleted", "missing", "moved"} {
		w.createLocalTopic(name, 1)
		w.mustProduce(name, 2)
	}
	w.publish(removed("deleted"))

	d := image.NewDelta(w.image)
	elsewhere := record.NewPartitionChangeRecord()
	elsewhere.TopicID, elsewhere.PartitionID, elsewhere.Leader = topicID("moved"), 0, other
	elsewhere.Replicas, elsewhere.ISR = []kafka.BrokerID{other}, []kafka.BrokerID{other}
	elsewhere.Directories = []kafka.UUID{directoryOf(other)}
	for _, r := range []record.Record{removed("missing"), elsewhere} {
		if err := d.Replay(r); err != nil {
			t.Fatal(err)
		}
	}
	next := d.Apply(image.Position{Offset: w.image.At().Offset + 1000})
	w.ps.PublishSnapshot(d.Changes(next), next)
	w.image = next

	names, err := w.fs.List("/logs")
	if err != nil {
		t.Fatal(err)
	}
	for topic, kind := range map[string]string{"deleted": "-delete", "missing": "-stray", "moved": "-stray"} {
		if !slices.ContainsFunc(names, func(n string) bool { return strings.HasPrefix(n, topic+"-0.") && strings.HasSuffix(n, kind) }) {
			t.Errorf("%s has no directory with suffix %s: %v", topic, kind, names)
		}
	}
	w.mustProduce("kept", 1)
}
