package remote

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"kvorum/broker/remote/bucket"
	"kvorum/broker/remote/core"
	"kvorum/broker/remote/object"
	"kvorum/broker/remote/tasks"
	"kvorum/internal/kafka"
	"kvorum/internal/problem"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
)

func TestDefectiveCopyIsUploadedAgainBeforeItsLocalSegmentIsDeleted(t *testing.T) {
	t.Parallel()
	for name, damage := range map[string]func(*fixture, object.Location) error{
		"missing log": func(f *fixture, l object.Location) error { return f.store.Delete(f.Context(), l.Key(object.LogObject)) },
		"missing manifest": func(f *fixture, l object.Location) error {
			return f.store.Delete(f.Context(), l.Key(object.ManifestObject))
		},
		"truncated log": func(f *fixture, l object.Location) error {
			return f.store.Put(f.Context(), l.Key(object.LogObject), strings.NewReader("x"), 1)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withService(t, func(f *fixture) {
				f.produce(4, 10)
				f.expect(time.Second, 4)
				defective := f.segment(1)
				f.replica.leads.Store(false)
				f.must(damage(f, f.service.ownLocation(orders, defective)))
				f.expectLocalStart(1)
				f.replica.log.Tiering().Evict(4)
				f.expectLocalStart(1)

				f.replica.leads.Store(true)
				f.expect(time.Minute, 4)
				if f.expectProblem(""); f.segment(1).ID == defective.ID || f.replica.log.LocalStart() != 4 {
					f.Fatalf("the second segment is %+v, and the local log starts at %d", f.segment(1), f.replica.log.LocalStart())
				}
			})
		})
	}
}

func TestLossBeforeTheNextProbeDeletesNoLocalSegment(t *testing.T) {
	t.Parallel()
	withService(t, func(f *fixture) {
		f.produce(4, 10)
		f.expect(time.Second, 4)
		f.hideSegments()
		f.expectLocalStart(0)
	})
}

func TestTieringEnabledOverLostSegmentsDeletesNoLocalSegment(t *testing.T) {
	t.Parallel()
	withService(t, func(f *fixture) {
		f.produce(4, 10)
		f.expect(time.Second, 4)
		f.lose(allObjects, 0, 1, 2, 3)
		f.catalog.incomplete.Store(true) // The segments remain in the catalog.
		f.replica.log.SetConfig(discarding())
		f.expect(2*probeInterval, 4)
		f.catalog.incomplete.Store(false)
		f.replica.log.SetConfig(topicConfig())
		time.Sleep(pollInterval)
		f.expectLocalStart(0)
	})
}

func TestUnverifiableCopyIsReported(t *testing.T) {
	t.Parallel()
	withService(t, func(f *fixture) {
		f.produce(2, 10)
		f.expect(time.Second, 2)
		f.store.inject(failing("get", string(object.LogObject), errOutage))
		f.expectLocalStart(0)
		if p := f.expectProblem(problem.RemoteCopyFailing); !strings.Contains(p.Summary, "retains the local segments") {
			f.Fatalf("the summary is %q", p.Summary)
		}
	})
}

// withForeignSegment restarts the service without the partition, whose segments remain in the catalog, at a location that lacks them.
func (f *fixture) withForeignSegment() *Service {
	f.produce(1, 10)
	f.expect(time.Second, 1)
	f.publish(true, &record.ConfigRecord{ResourceType: int8(image.ResourceTopic), ResourceName: orders.Topic, Name: "remote.storage.enable", Value: new("true")})
	f.stop()
	f.hideSegments()
	cfg := f.service.cfg
	cfg.Hosted = func() []Replica { return nil }
	return New(cfg, *f.service.tuning.Load())
}

func TestBrokerWithoutSegmentsDetectsAWrongLocation(t *testing.T) {
	t.Parallel()
	withService(t, func(f *fixture) {
		s := f.withForeignSegment()
		f.catalog.loading.Store(true)
		if err := s.confirmLocation(f.Context()); !errors.Is(err, errCatalogLoading) {
			f.Errorf("while the catalog loads: %v", err)
		}
		f.catalog.loading.Store(false)
		if err := s.confirmLocation(f.Context()); !errors.Is(err, errNoHistory) {
			f.Errorf("at a wrong location: %v", err)
		}
		f.store.inject(nil)
		f.must(s.confirmLocation(f.Context()))
	})
}

func TestSweepConfirmsTheLocation(t *testing.T) {
	t.Parallel()
	withService(t, func(f *fixture) {
		s := f.withForeignSegment()
		s.prober.state.Store(&probeState{reachable: true}) // The probe ran before the catalog was loaded.
		deleted := leftover{core.Partition{TopicID: kafka.TopicID{8}}, true}
		s.Purge(deleted.TopicID)
		if err := s.sweepPartition(f.Context(), deleted, new(tasks.DeletionCursor)); !errors.Is(err, errNoHistory) || f.segment(0).State != core.CopyFinished {
			f.Errorf("the sweep returned %v, and the segment is %+v", err, f.segment(0))
		}
	})
}

func TestUploadOfADefectiveCopyWaitsForTheBucket(t *testing.T) {
	t.Parallel()
	withService(t, func(f *fixture) {
		f.produce(3, 10)
		f.expect(time.Second, 3)
		key := f.service.ownLocation(orders, f.segment(1)).Key(object.LogObject)
		f.store.inject(func(_ context.Context, operation, called string) error {
			if operation == "put" && strings.HasSuffix(called, string(object.LogObject)) {
				return errOutage
			}
			return failing("get", key, bucket.ErrNotFound)(f.Context(), operation, called)
		})
		f.expectLocalStart(1)
		time.Sleep(time.Minute)
		f.expectLocalStart(1)
		f.store.inject(nil)
		time.Sleep(2 * settled)
		f.expectLocalStart(2)
	})
}
