package remote

import (
	"context"
	"strings"
	"testing"
	"time"

	"kvorum/broker/remote/bucket"
	"kvorum/broker/remote/core"
	"kvorum/broker/remote/object"
	"kvorum/internal/kafka"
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

// lose makes some kinds of objects appear to be missing for the segments at the given offsets.
func (f *fixture) lose(kinds []object.Kind, offsets ...int) {
	lost := map[string]bool{}
	for _, offset := range offsets {
		for _, kind := range kinds {
			lost[f.service.ownLocation(orders, f.segment(offset)).Key(kind)] = true
		}
	}
	f.store.inject(func(_ context.Context, operation, key string) error {
		if operation == "get" && lost[key] {
			return bucket.ErrNotFound
		}
		return nil
	})
}

var allObjects = []object.Kind{object.ManifestObject, object.IndexesObject, object.LogObject}

// expectLocalStart applies local retention and checks the result.
func (f *fixture) expectLocalStart(want kafka.Offset) {
	f.Helper()
	_, err := f.replica.log.DeleteOldSegments(time.Now().UnixMilli())
	f.must(err)
	time.Sleep(2 * time.Second)
	if got := f.replica.log.LocalStart(); got != want {
		f.Fatalf("the local log starts at %d, want %d; the probe reports %v", got, want, f.service.prober.err())
	}
}

func TestLocationWithoutEarlierSegmentsReceivesNoUploads(t *testing.T) {
	t.Parallel()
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
	t.Parallel()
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
	t.Parallel()
	for _, lost := range [][]int{{0, 1, 2, 3, 4}, {1, 2, 3, 4, 5}} {
		withService(t, func(f *fixture) {
			f.produce(6, 10)
			f.expect(probeInterval, 6)
			f.lose(allObjects, lost...)
			f.produce(1, 10)
			f.expect(2*probeInterval, 7)
		})
	}
}

func TestUnreadableSegmentsPostponeUploads(t *testing.T) {
	t.Parallel()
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

func emptyAndReadOnly(_ context.Context, operation, _ string) error {
	return map[string]error{"get": bucket.ErrNotFound, "put": bucket.ErrDenied}[operation]
}

// TestWrongLocationSuspendsAllDeletions checks that both tiers retain their segments until the location is confirmed, even if other errors hide the cause.
func TestWrongLocationSuspendsAllDeletions(t *testing.T) {
	t.Parallel()
	for name, next := range map[string]fault{
		"unreadable segments": failing("get", string(object.ManifestObject), errOutage),
		"outage":              func(context.Context, string, string) error { return errOutage },
		"read-only bucket":    emptyAndReadOnly,
	} {
		t.Run(name, func(t *testing.T) {
			withService(t, func(f *fixture) {
				f.produce(4, 10)
				f.expect(probeInterval, 4)
				f.hideSegments()
				f.expect(6*probeInterval, 4)
				f.expectLocalStart(0)
				if defective := f.reader.Defective(orders); len(defective) > 0 { // The auditor runs before the probe has noticed the wrong location.
					f.Fatalf("%d segments would be uploaded again once the location is corrected", len(defective))
				}

				f.store.inject(next)
				f.expect(6*probeInterval, 4)
				f.expectLocalStart(0)
				f.replica.log.SetConfig(topicConfig("retention.ms", "1000"))
				f.expect(6*probeInterval, 4)
				if all := f.service.Problems(); len(all) == 0 || !strings.Contains(all[0].Impact, "suspends both local and remote retention") {
					f.Fatalf("the problems are %+v", all)
				}

				f.replica.log.SetConfig(topicConfig())
				f.store.inject(nil)
				f.expect(6*probeInterval, 4)
				f.expectLocalStart(3)
			})
		})
	}
}

func TestLostLocationSuspendsLocalRetention(t *testing.T) {
	t.Parallel()
	for name, loss := range map[string]fault{
		"deleted bucket":         func(context.Context, string, string) error { return bucket.ErrNoBucket },
		"empty read-only bucket": emptyAndReadOnly,
	} {
		t.Run(name, func(t *testing.T) {
			withService(t, func(f *fixture) {
				f.produce(4, 10)
				f.expect(probeInterval, 4)
				f.store.inject(loss)
				f.expect(2*probeInterval, 4)
				f.expectLocalStart(0)
			})
		})
	}
}

// restartWithSlowCatalog restarts the service, and returns shortly after the catalog has loaded. Only the first probe has run by then.
func (f *fixture) restartWithSlowCatalog() {
	f.stop()
	f.replica.log.Tiering().SetCopiedEnd(0, kafka.NoEpoch)
	f.catalog.loading.Store(true)
	f.start()
	time.Sleep(2 * time.Second)
	f.catalog.loading.Store(false)
	time.Sleep(time.Second)
}

func TestRestartAtAWrongLocationDeletesNothing(t *testing.T) {
	t.Parallel()
	withService(t, func(f *fixture) {
		f.produce(4, 10)
		f.expect(probeInterval, 4)
		f.hideSegments()
		f.restartWithSlowCatalog()
		f.expectLocalStart(0)
		f.expect(2*probeInterval, 4)
		f.replica.log.SetConfig(topicConfig("retention.ms", "1000"))
		f.restartWithSlowCatalog()
		f.expect(6*probeInterval, 4)
	})
}

func TestOutageSuspendsLocalRetention(t *testing.T) {
	t.Parallel()
	withService(t, func(f *fixture) {
		f.produce(4, 10)
		f.expect(probeInterval, 4)
		f.store.inject(func(context.Context, string, string) error { return errOutage })
		f.restartWithSlowCatalog()
		time.Sleep(probeInterval)
		f.expectLocalStart(0)
		f.store.inject(nil)
		time.Sleep(probeInterval)
		f.expectLocalStart(3)
	})
}

func TestRetentionResumesInARestoredBucketThatIsFull(t *testing.T) {
	t.Parallel()
	withService(t, func(f *fixture) {
		f.produce(4, 10)
		f.expect(probeInterval, 4)
		f.hideSegments()
		f.expect(2*probeInterval, 4)
		f.store.inject(failing("put", "", errOutage))
		f.replica.log.SetConfig(topicConfig("retention.ms", "1000"))
		f.expect(12*probeInterval, 0)
	})
}

func TestOneMissingObjectDoesNotStopUploads(t *testing.T) {
	t.Parallel()
	withService(t, func(f *fixture) {
		f.produce(1, 10)
		f.expect(probeInterval, 1)
		f.lose([]object.Kind{object.ManifestObject}, 0)
		f.produce(3, 10)
		f.expect(2*probeInterval, 4)
	})
}

func TestRestoredPartitionHasTwoSamples(t *testing.T) {
	t.Parallel()
	withService(t, func(f *fixture) {
		f.inheritSegment()
		f.produce(6, 10)
		f.expect(probeInterval, 7)
		f.stop()
		f.lose(allObjects, 6)
		f.start()
		f.produce(1, 10)
		f.expect(2*probeInterval, 8)
	})
}

// offlineCatalog is a catalog whose partition of __remote_log_metadata has no leader.
type offlineCatalog struct{ *localCatalog }

func (offlineCatalog) Sync(ctx context.Context, _ core.Partition) error {
	<-ctx.Done()
	return ctx.Err()
}

func TestIntactSegmentIsFoundDuringACatalogOutage(t *testing.T) {
	t.Parallel()
	withService(t, func(f *fixture) {
		f.produce(4, 10)
		f.expect(probeInterval, 4)
		f.stop()
		f.lose(allObjects, 0)
		cfg := f.service.cfg
		cfg.Catalogs = offlineCatalog{f.catalog}
		s := New(cfg, *f.service.tuning.Load())
		if state := s.prober.check(f.Context(), true, nil, s.ConfirmLocation); state.err != nil {
			f.Errorf("the probe failed: %v", state.err)
		}
	})
}
