package plan

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"kvorum/internal/balance/balancetest"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
)

// TestReplacementsSpreadOverRacks restores onto some of the source's brokers and a new one, whose rack is unknown.
func TestReplacementsSpreadOverRacks(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		ids, racks, delta := []kafka.BrokerID{1, 2, 3, 4, 5, 6, 7, 8}, map[kafka.BrokerID]string{}, image.NewDelta(image.Empty())
		for _, id := range ids[:7] {
			rack := rapid.SampledFrom([]string{"a", "b", "c"}).Draw(t, "rack")
			racks[id] = rack
			if err := delta.Replay(&record.RegisterBrokerRecord{BrokerID: id, Rack: &rack}); err != nil {
				t.Fatal(err)
			}
		}
		rackOf := func(id kafka.BrokerID) string { return racks[id] }
		target := rapid.Permutation(ids).Draw(t, "target")[:rapid.IntRange(1, len(ids)).Draw(t, "brokers")]
		p := placer{brokers: target, source: delta.Apply(image.Position{}), load: map[kafka.BrokerID]int{}}
		for range 5 {
			old := rapid.Permutation(ids[:7]).Draw(t, "replicas")[:rapid.IntRange(1, 5).Draw(t, "replication factor")]
			retained := slices.DeleteFunc(slices.Clone(target), func(id kafka.BrokerID) bool { return !slices.Contains(old, id) })
			free := slices.DeleteFunc(slices.Clone(target), func(id kafka.BrokerID) bool { return slices.Contains(old, id) })
			least := balancetest.LeastLargestShare(retained, free, min(len(old), len(target))-len(retained), rackOf)
			if placed := p.place(old); balancetest.LargestShare(placed, rackOf) != least {
				t.Fatalf("replicas %v become %v in the racks %v, although %d in one rack are possible", old, placed, racks, least)
			}
		}
	})
}
