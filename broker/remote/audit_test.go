package remote

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/rsa"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"kvorum/broker/remote/bucket"
	"kvorum/broker/remote/core"
	"kvorum/broker/remote/object"
	"kvorum/internal/problem"
)

// segment returns the remote segment at a position in the order of offsets.
func (f *fixture) segment(i int) (s core.Segment) {
	f.catalog.View(orders, func(c *core.Catalog) { s = c.Sorted()[i] })
	return s
}

func TestDamagedObjectIsReportedWithoutARead(t *testing.T) {
	t.Parallel()
	withService(t, func(f *fixture) {
		f.produce(3, 10)
		f.expect(time.Second, 3)
		f.expectLocalStart(2) // The leader would otherwise upload the segment again.
		for _, kind := range []object.Kind{object.LogObject, object.IndexesObject, object.ManifestObject} {
			key := f.service.ownLocation(orders, f.segment(1)).Key(kind)
			body, err := f.store.Get(f.Context(), key, 0, -1)
			f.must(err)
			content, err := io.ReadAll(body)
			f.must(err)
			f.must(body.Close())
			expect := func(err error, want problem.Kind) {
				f.Helper()
				f.must(err)
				time.Sleep(3 * auditInterval)
				if p := f.expectProblem(want); want != "" && !strings.Contains(p.Summary, key) {
					f.Fatalf("%q does not name %s", p.Summary, key)
				}
			}
			expect(f.store.Delete(f.Context(), key), problem.RemoteObjectMissing)
			expect(f.store.Put(f.Context(), key, bytes.NewReader(content[:len(content)-1]), 0), problem.RemoteObjectCorrupt)
			expect(f.store.Put(f.Context(), key, bytes.NewReader(content), 0), "")
		}
		if stats := f.reader.Stats(); stats.CacheBytes != 0 {
			f.Fatalf("the checks used the cache: %+v", stats)
		}
	})
}

func TestFollowerReportsAMissingKey(t *testing.T) {
	t.Parallel()
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	withService(t, func(f *fixture) {
		f.stop()
		f.objects.KeyID, f.objects.Keys = "k1", object.Keyring{"k1": key}
		f.start()
		f.produce(1, 10)
		f.expect(2*auditInterval, 1)
		f.expectProblem("")
		f.stop()
		f.objects.KeyID, f.objects.Keys = "", nil
		f.replica.leads.Store(false)
		f.start()
		f.expect(2*auditInterval, 1)
		f.expectProblem(problem.RemoteKeyMissing)
	})
}

func TestDefectEndsWithTheRepairOrTheRecords(t *testing.T) {
	t.Parallel()
	for _, trim := range []bool{false, true} {
		withService(t, func(f *fixture) {
			f.produce(2, 10)
			f.expect(time.Second, 2)
			key := f.service.ownLocation(orders, f.segment(0)).Key(object.LogObject)
			f.store.inject(failing("get", key, bucket.ErrNotFound))
			time.Sleep(2 * auditInterval)
			f.replica.leads.Store(false) // The broker no longer walks the partition, and does not delete its segments.
			f.store.inject(failing("get", key, errOutage))
			time.Sleep(time.Minute)
			f.expectProblem(problem.RemoteObjectMissing)
			if trim {
				_, err := f.replica.log.Deletions().DeleteRecordsTo(1)
				f.must(err)
			} else {
				f.store.inject(nil)
			}
			f.expect(time.Minute, 2)
			f.expectProblem("")
		})
	}
}

func TestAuditReportsNeitherADeletionNorAnOutage(t *testing.T) {
	t.Parallel()
	withService(t, func(f *fixture) {
		f.produce(1, 10)
		f.expect(time.Second, 1)
		f.store.inject(failing("get", "", bucket.ErrDenied))
		time.Sleep(auditInterval) // The prober has not noticed the outage yet.
		f.expectProblem("")
		// Another broker has begun to delete the segment, and only Sync delivers its record.
		deletion := core.Record{Type: core.SegmentUpdated, Partition: orders, Segment: f.segment(0)}
		deletion.Segment.State = core.DeleteStarted
		f.replica.leads.Store(false)
		f.store.inject(failing("get", string(object.ManifestObject), bucket.ErrNotFound))
		f.catalog.unread.Store(&deletion)
		time.Sleep(auditInterval)
		if f.expectProblem(""); f.segment(0).State != core.DeleteStarted {
			f.Fatal("the auditor did not read the catalog to its end")
		}
	})
}

// A broker that is cut off may still think that it leads the catalog, so reading that to its end does not show another broker's deletion.
func TestDefectNeedsConfirmedMetadata(t *testing.T) {
	t.Parallel()
	withService(t, func(f *fixture) {
		f.produce(2, 10)
		f.expect(time.Second, 2)
		if !f.service.confirmDefect(f.Context(), orders, f.segment(0).ID) {
			f.Fatal("a broker that reaches a controller has not confirmed a defect")
		}
		f.store.inject(failing("get", string(object.ManifestObject), bucket.ErrNotFound))
		if !f.service.ConfirmSegment(f.Context(), orders, f.segment(0).ID) {
			f.Fatal("the loss of all objects would not be recorded")
		}
		f.store.inject(func(context.Context, string, string) error { return nil })
		f.confirm.Store(new(func() (int64, error) { return 0, context.DeadlineExceeded }))
		if f.service.confirmDefect(f.Context(), orders, f.segment(0).ID) {
			f.Fatal("a broker that is cut off has confirmed a defect")
		}
	})
}

func TestAuditReturnsToADefectThatItCouldNotConfirm(t *testing.T) {
	t.Parallel()
	const segments = 12
	withService(t, func(f *fixture) {
		f.produce(segments, 10)
		f.expect(time.Second, segments)
		f.expectLocalStart(segments - 1) // The leader would otherwise upload the segment again.
		f.catalog.incomplete.Store(true)
		f.must(f.store.Delete(f.Context(), f.service.ownLocation(orders, f.segment(1)).Key(object.LogObject)))
		time.Sleep(4 * auditInterval)
		if defective := f.reader.Defective(orders); len(defective) > 0 {
			f.Fatalf("the auditor has confirmed %v with an incomplete catalog", defective)
		}
		f.catalog.incomplete.Store(false)
		time.Sleep(2 * auditInterval)
		f.expectProblem(problem.RemoteObjectMissing)
	})
}

func TestBrokerWithAnotherLocationConfirmsNoLoss(t *testing.T) {
	t.Parallel()
	withService(t, func(f *fixture) {
		f.produce(1, 10)
		f.expect(time.Second, 1)
		f.addFollowers(3, kvorumFeatures)
		if f.service.ConfirmSegment(f.Context(), orders, f.segment(0).ID) {
			f.Fatal("a broker that does not find the probe objects of the others would record a loss")
		}
		f.writeProbe(2)
		if !f.service.ConfirmSegment(f.Context(), orders, f.segment(0).ID) {
			f.Fatal("a broker that shares the location with a majority would record no loss")
		}
	})
}

func TestAuditRateIsFixed(t *testing.T) {
	t.Parallel()
	withService(t, func(f *fixture) {
		var requests atomic.Int64
		f.store.inject(func(_ context.Context, operation, key string) error {
			if operation == "get" && !strings.Contains(key, "kvorum/probe/") {
				requests.Add(1)
			}
			return nil
		})
		f.expect(time.Minute+time.Second, 0)
		f.produce(4, 10)
		f.expect(10*auditInterval, 4)
		// The location is confirmed before three of the uploads, and by five probes.
		if n := requests.Load(); n != 10*6+3+5 {
			f.Fatalf("the broker sent %d requests in 10 steps of the auditor", n)
		}
	})
}
