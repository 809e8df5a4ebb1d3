package remote

import (
	"strings"
	"testing"
	"time"

	"kvorum/internal/kafka"
	"kvorum/internal/problem"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
)

// addFollowers makes brokers 2 and 3, which register with the given features, in-sync followers of the tiered partition.
func (f *fixture) addFollowers(features ...image.FeatureRange) {
	all := []kafka.BrokerID{1, 2, 3}
	f.publish(true, &record.RegisterBrokerRecord{BrokerID: 2, Features: features}, &record.RegisterBrokerRecord{BrokerID: 3, Features: features},
		&record.ConfigRecord{ResourceType: int8(image.ResourceTopic), ResourceName: orders.Topic, Name: "remote.storage.enable", Value: new("true")},
		&record.PartitionRecord{TopicID: orders.TopicID, Leader: 1, Replicas: all, ISR: all})
}

func TestBrokerWithAnotherLocationUploadsNothing(t *testing.T) {
	for _, segments := range []int{0, 2} { // An idle broker must also report the problem.
		withService(t, func(f *fixture) {
			f.expect(time.Second, 0)
			f.addFollowers(image.FeatureRange{Name: image.FeatureLogRecovery, MaxSupportedVersion: 1})
			f.produce(segments, 10)
			f.expect(probeInterval, 0)
			if p := f.expectProblem(problem.RemoteStorageUnavailable); !strings.Contains(p.Remedy, "kvorum.remote.storage.url") || f.catalog.Version(orders) != 1 {
				f.Fatalf("the problem is %+v, and the catalog has version %d", p, f.catalog.Version(orders))
			}
			// Broker 2 remains misconfigured, which must not stop this broker.
			f.must(f.store.Put(f.Context(), "new/kvorum/probe/3", strings.NewReader(probeContent), int64(len(probeContent))))
			f.expect(probeInterval, segments)
			f.expectProblem("")
		})
	}
}

func TestApacheKafkaPeersNeedNoProbeObject(t *testing.T) {
	withService(t, func(f *fixture) {
		f.addFollowers()
		f.produce(2, 10)
		f.expect(2*probeInterval, 2)
		f.expectProblem("")
	})
}
