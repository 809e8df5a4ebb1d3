package broker

import (
	"fmt"
	"testing"

	"kvorum/broker/metadata"
	"kvorum/config"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
)

// TestShareSettingsWithinBounds checks that group configs set in a cluster with different bounds are clamped. The bounds here are 2 to 10 deliveries,
// 15 to 60 s, and 100 to 4000 records.
func TestShareSettingsWithinBounds(t *testing.T) {
	for _, c := range []struct{ deliveries, lockMs, locks, want string }{
		{"3", "20000", "200", "3 20000 200"},
		{"25", "3600000", "10000", "10 60000 4000"},
		{"2", "1000", "100", "2 15000 100"},
	} {
		b := &Broker{visible: metadata.NewVisible()}
		b.layers.Store(&config.Layers{})
		d := image.NewDelta(image.Empty())
		for key, value := range map[string]string{
			"share.delivery.count.limit": c.deliveries, "share.record.lock.duration.ms": c.lockMs, "share.partition.max.record.locks": c.locks,
		} {
			if err := d.Replay(&record.ConfigRecord{ResourceType: int8(image.ResourceGroup), ResourceName: "g", Name: key, Value: &value}); err != nil {
				t.Fatal(err)
			}
		}
		s := b.shareSettingsIn(d.Apply(image.Position{Offset: 1}), "g")
		if got := fmt.Sprint(s.MaxDeliveries, s.LockMs, s.MaxLocks); got != c.want {
			t.Errorf("%+v: %s", c, got)
		}
	}
}
