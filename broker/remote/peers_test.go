package remote

import (
	"sync/atomic"
	"testing"
	"time"

	"kvorum/broker/deletion"
	"kvorum/broker/remote/core"
	"kvorum/broker/storage"
	"kvorum/internal/problem"
	"kvorum/metadatalog/image"
)

// shortDefault returns the config of a tiered topic on a broker whose own default retention is one second.
func shortDefault() storage.LogConfig {
	layers, _ := image.Empty().Layers(1, map[string]string{"remote.log.storage.system.enable": "true", "log.retention.ms": "1000"})
	return storage.NewLogConfig(layers, map[string]string{"remote.storage.enable": "true"})
}

func TestLongestDefaultRetentionAppliesToTheBucket(t *testing.T) {
	t.Parallel()
	withService(t, func(f *fixture) {
		f.produce(2, 10)
		f.expect(time.Second, 2)
		longer := deletion.Defaults{Ms: (10 * time.Minute).Milliseconds(), Bytes: deletion.Unlimited, Delete: true}
		f.replica.peer.Store(&core.Peer{Broker: 2, Kvorum: true, Responded: true, Defaults: &longer})
		f.replica.log.SetConfig(shortDefault())
		if f.expect(9*time.Minute, 2); f.replica.log.LogStart() != 0 {
			f.Fatalf("the log starts at %d", f.replica.log.LogStart())
		}
		f.expectProblem(problem.RemoteDeletionFailing)
		f.expect(2*time.Minute, 0)
		f.expectProblem("")
	})
}

func TestDefaultRetentionWaitsOnlyForAKvorumBrokerThatIsDown(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		peer   core.Peer
		config storage.LogConfig
		left   int
	}{
		"down":                       {core.Peer{Kvorum: true}, shortDefault(), 2},
		"down, with a topic config":  {core.Peer{Kvorum: true}, topicConfig("retention.ms", "1"), 0},
		"Apache Kafka broker, down":  {core.Peer{}, shortDefault(), 0},
		"earlier release, no report": {core.Peer{Kvorum: true, Responded: true}, shortDefault(), 0},
	} {
		t.Run(name, func(t *testing.T) {
			withService(t, func(f *fixture) {
				f.produce(2, 10)
				f.expect(time.Second, 2)
				f.replica.peer.Store(&c.peer)
				f.replica.log.SetConfig(c.config)
				f.expect(time.Minute, c.left)
			})
		})
	}
}

func TestWaitingForAReplicaRequestsNoConfirmation(t *testing.T) {
	t.Parallel()
	withService(t, func(f *fixture) {
		f.produce(2, 10)
		f.expect(time.Second, 2)
		var confirmations atomic.Int32
		f.onConfirm(func() { confirmations.Add(1) })
		f.replica.peer.Store(&core.Peer{Broker: 2, Kvorum: true})
		f.replica.log.SetConfig(discarding())
		if f.expect(time.Minute, 2); confirmations.Load() != 0 {
			f.Fatalf("got %d confirmations", confirmations.Load())
		}
	})
}
