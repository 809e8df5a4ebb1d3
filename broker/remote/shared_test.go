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

// kvorumFeatures identifies a kvorum broker.
var kvorumFeatures = []image.FeatureRange{{Name: image.FeatureLogRecovery, MaxSupportedVersion: 1}}

// addFollowers makes the brokers from 2 to last, which register with the given features, in-sync followers of the tiered partition.
func (f *fixture) addFollowers(last kafka.BrokerID, features []image.FeatureRange) {
	all := []kafka.BrokerID{1}
	for id := kafka.BrokerID(2); id <= last; id++ {
		all = append(all, id)
		f.publish(true, &record.RegisterBrokerRecord{BrokerID: id, Features: features})
	}
	f.publish(true,
		&record.ConfigRecord{ResourceType: int8(image.ResourceTopic), ResourceName: orders.Topic, Name: "remote.storage.enable", Value: new("true")},
		&record.PartitionRecord{TopicID: orders.TopicID, Leader: 1, Replicas: all, ISR: all})
}

// writeProbe acts as another broker that uses the same location.
func (f *fixture) writeProbe(id kafka.BrokerID) {
	f.must(f.store.Put(f.Context(), f.service.prober.key(id), strings.NewReader(probeContent), int64(len(probeContent))))
}

func TestTwoBrokersWithTheSameMistakeUploadNothing(t *testing.T) {
	t.Parallel()
	withService(t, func(f *fixture) {
		f.writeProbe(2)
		f.addFollowers(2, kvorumFeatures)
		f.must(f.service.ConfirmLocation(f.Context()))
		f.addFollowers(4, kvorumFeatures)
		f.produce(1, 10)
		f.expect(probeInterval, 0)
		if p := f.expectProblem(problem.RemoteStorageUnavailable); !strings.Contains(p.Summary, "brokers [3 4]") {
			f.Fatalf("the problem is %+v", p)
		}
		f.writeProbe(4)
		f.expect(probeInterval, 1)
		f.expectProblem("")
	})
}

func TestBrokerWithAnotherLocationUploadsNothing(t *testing.T) {
	t.Parallel()
	for _, segments := range []int{0, 2} { // An idle broker must also report the problem.
		withService(t, func(f *fixture) {
			f.expect(time.Second, 0)
			f.addFollowers(3, kvorumFeatures)
			f.produce(segments, 10)
			f.expect(probeInterval, 0)
			if p := f.expectProblem(problem.RemoteStorageUnavailable); !strings.Contains(p.Remedy, "kvorum.remote.storage.url") || f.catalog.Version(orders) != 1 {
				f.Fatalf("the problem is %+v, and the catalog has version %d", p, f.catalog.Version(orders))
			}
			// Broker 2 remains misconfigured, which must not stop this broker.
			f.writeProbe(3)
			f.expect(probeInterval, segments)
			f.expectProblem("")
		})
	}
}

func TestApacheKafkaPeersNeedNoProbeObject(t *testing.T) {
	t.Parallel()
	withService(t, func(f *fixture) {
		f.addFollowers(3, nil)
		f.produce(2, 10)
		f.expect(2*probeInterval, 2)
		f.expectProblem("")
	})
}
