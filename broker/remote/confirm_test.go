package remote

import (
	"errors"
	"testing"
	"time"

	"kvorum/broker/remote/core"
	"kvorum/broker/storage"
	"kvorum/internal/problem"
	"kvorum/metadatalog/record"
)

func discarding() storage.LogConfig {
	return topicConfig("remote.storage.enable", "false", "remote.log.delete.on.disable", "true")
}

// onConfirm runs a function whenever the service requests a confirmation, as if the broker caught up with the controller then.
func (f *fixture) onConfirm(catchUp func()) {
	f.confirm.Store(new(func() (int64, error) {
		catchUp()
		return time.Now().UnixMilli(), nil
	}))
}

func TestOutdatedConfigDeletesNoRemoteSegment(t *testing.T) {
	t.Parallel()
	for name, outdated := range map[string]storage.LogConfig{"retention": topicConfig("retention.ms", "1"), "disabling": discarding()} {
		t.Run(name, func(t *testing.T) {
			withService(t, func(f *fixture) {
				f.produce(2, 10)
				f.expect(time.Second, 2)
				f.onConfirm(func() { f.replica.log.SetConfig(topicConfig()) })
				f.replica.log.SetConfig(outdated)
				if f.expect(time.Minute, 2); f.replica.log.LogStart() != 0 || f.replica.log.Config() != topicConfig() {
					f.Fatalf("the log starts at %d, with %+v", f.replica.log.LogStart(), f.replica.log.Config())
				}
			})
		})
	}
}

func TestRemoteRetentionWaitsForTheControllerAndItsClock(t *testing.T) {
	t.Parallel()
	for name, confirm := range map[string]func() (int64, error){
		"no response": func() (int64, error) { return 0, errors.New("timeout") },
		"fast clock":  func() (int64, error) { return time.Now().Add(-time.Hour).UnixMilli(), nil },
	} {
		t.Run(name, func(t *testing.T) {
			withService(t, func(f *fixture) {
				f.produce(2, 10)
				f.expect(time.Second, 2)
				f.confirm.Store(&confirm)
				f.replica.log.SetConfig(topicConfig("retention.ms", "1"))
				if f.expect(2*time.Minute, 2); f.expectProblem(problem.RemoteDeletionFailing).Fails() {
					f.Fatal("a postponed deletion is more than a warning")
				}
				f.confirm.Store(nil)
				f.expect(2*maxWaitBackoff, 0)
			})
		})
	}
}

func TestSweepSparesATopicThatWasRestoredDuringAPause(t *testing.T) {
	t.Parallel()
	withService(t, func(f *fixture) {
		f.produce(2, 10)
		f.expect(time.Second, 2)
		f.onConfirm(func() { f.publish(true, &record.TopicRecord{Name: orders.Topic, TopicID: orders.TopicID}) })
		f.publish(true, &record.RemoveTopicRecord{TopicID: orders.TopicID})
		f.expect(2*restoreWindow, 2)
	})
}

func TestHoldSuspendsRetentionAndDisabling(t *testing.T) {
	t.Parallel()
	for name, config := range map[string]storage.LogConfig{"retention": topicConfig("retention.ms", "1"), "disabling": discarding()} {
		t.Run(name, func(t *testing.T) {
			withService(t, func(f *fixture) {
				f.produce(3, 10)
				f.expect(time.Second, 3)
				config.Held = true
				f.replica.log.SetConfig(config)
				f.expect(time.Minute, 3)
				f.expectLocalStart(0)
				f.must(f.replica.log.Deletions().AdvanceDurably(1)) // An explicit request still deletes.
				f.expect(time.Second, 2)
				config.Held = false
				f.replica.log.SetConfig(config)
				f.expect(time.Second, 0)
			})
		})
	}
}

func TestDisablingRetainsTheSegmentsThatAReplicaNeeds(t *testing.T) {
	t.Parallel()
	withService(t, func(f *fixture) {
		f.produce(3, 10)
		f.expect(time.Second, 3)
		f.replica.peer.Store(&core.Peer{Broker: 2, Kvorum: true})
		f.replica.log.SetConfig(discarding())
		f.must(f.replica.log.Deletions().AdvanceDurably(1))
		for _, peer := range []core.Peer{{}, {Responded: true, LogStart: 1, LocalStart: 2}, {Responded: true, Tiered: true}} {
			peer.Broker, peer.Kvorum = 2, true
			f.replica.peer.Store(&peer)
			f.expect(time.Minute, 2)
			f.expectProblem(problem.RemoteDeletionFailing)
		}
		f.replica.peer.Store(&core.Peer{Broker: 2, Kvorum: true, Responded: true, LogStart: 1, LocalStart: 1})
		f.expect(2*maxWaitBackoff, 0)
	})
}
