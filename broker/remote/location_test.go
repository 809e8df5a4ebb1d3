package remote

import (
	"context"
	"strings"
	"testing"

	"kvorum/broker/remote/bucket"
	"kvorum/broker/remote/object"
	"kvorum/internal/problem"
)

// hideSegments makes the store behave like a directory that has been unmounted from all brokers.
func (f *fixture) hideSegments() {
	f.store.inject(func(_ context.Context, operation, key string) error {
		if operation == "get" && !strings.Contains(key, "kvorum/probe/") {
			return bucket.ErrNotFound
		}
		return nil
	})
}

func TestLocationWithoutEarlierSegmentsReceivesNoUploads(t *testing.T) {
	withService(t, func(f *fixture) {
		f.produce(2, 10)
		f.expect(probeInterval, 2)
		f.hideSegments()
		f.produce(1, 10) // The upload is due before the next probe.
		f.expect(2*probeInterval, 2)
		if all := f.service.Problems(); len(all) != 1 || all[0].Kind != problem.RemoteStorageUnavailable || !strings.Contains(all[0].Summary, "2 of 2 sampled") {
			f.Fatalf("the problems are %+v", all)
		}
		f.store.inject(nil)
		f.expect(6*probeInterval, 3)
		f.expectProblem("")
	})
}

func TestUploadsResumeOnceLostSegmentsAreGivenUp(t *testing.T) {
	withService(t, func(f *fixture) {
		f.produce(2, 10)
		f.expect(probeInterval, 2)
		f.hideSegments()
		f.expect(2*probeInterval, 2)
		f.replica.log.SetConfig(topicConfig("remote.storage.enable", "false", "remote.log.delete.on.disable", "true"))
		f.publish(true)
		f.expect(6*probeInterval, 0)
		f.store.inject(nil)
		f.replica.log.SetConfig(topicConfig())
		f.publish(true)
		f.expect(probeInterval, 2)
		f.expectProblem("")
	})
}

func TestOneIntactSegmentConfirmsTheLocation(t *testing.T) {
	for _, intact := range []int{0, 5} {
		withService(t, func(f *fixture) {
			f.produce(6, 10)
			f.expect(probeInterval, 6)
			name := f.service.ownLocation(orders, f.segment(intact)).Key(object.ManifestObject)
			f.store.inject(func(_ context.Context, operation, key string) error {
				if operation == "get" && strings.HasSuffix(key, string(object.ManifestObject)) && key != name {
					return bucket.ErrNotFound
				}
				return nil
			})
			f.produce(1, 10)
			f.expect(2*probeInterval, 7)
		})
	}
}

func TestUnreadableSegmentsPostponeUploads(t *testing.T) {
	withService(t, func(f *fixture) {
		f.produce(2, 10)
		f.expect(probeInterval, 2)
		f.store.inject(failing("get", string(object.ManifestObject), errOutage))
		f.produce(1, 10)
		f.expect(3*probeInterval, 2)
		f.expectProblem(problem.RemoteCopyFailing)
		f.store.inject(nil)
		f.expect(6*probeInterval, 3)
	})
}
