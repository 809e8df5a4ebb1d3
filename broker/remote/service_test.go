package remote

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"kvorum/broker/remote/bucket"
	"kvorum/broker/remote/core"
	"kvorum/broker/remote/object"
	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/internal/problem"
	"kvorum/metadatalog/record"
)

// failing returns a fault that fails the matching calls.
func failing(operation, keySuffix string, err error) fault {
	return func(_ context.Context, called, key string) error {
		if strings.HasPrefix(called, operation) && strings.HasSuffix(key, keySuffix) {
			return err
		}
		return nil
	}
}

// settled is the time after which an unfinished copy has been deleted for the second time.
const settled = 65 * time.Second

var errOutage = errors.New("connection refused")

func TestSealedSegmentsAreCopiedAndReleased(t *testing.T) {
	t.Parallel()
	withService(t, func(f *fixture) {
		f.produce(3, 10)
		f.expect(time.Second, 3)
		status, counts := f.service.Status()[0], f.service.Counts()[orders.Topic]
		if f.replica.log.Tiering().CopiedEnd() != 3 || status.CopyLagSegments != 0 || counts.CopyRequests != 3 || counts.CopyBytes != status.RemoteBytes {
			f.Fatalf("the log is copied up to %d, with status %+v and counts %+v", f.replica.log.Tiering().CopiedEnd(), status, counts)
		}
		f.expectProblem("")
	})
}

func TestOutageIsReportedAndAddsNoRecords(t *testing.T) {
	t.Parallel()
	for kind, cause := range map[problem.Kind]error{
		problem.RemoteStorageUnavailable: errOutage, problem.RemoteStorageDenied: fmt.Errorf("expired token: %w", bucket.ErrDenied),
	} {
		withService(t, func(f *fixture) {
			f.expect(time.Second, 0)
			f.store.inject(failing("", "", cause))
			f.expect(probeInterval, 0)
			f.produce(2, 10)
			f.expect(time.Minute-probeInterval, 0)
			if p := f.expectProblem(kind); !strings.Contains(p.Impact, "/data is full in about 100 minutes") || f.catalog.Version(orders) != 1 {
				f.Fatalf("the impact is %q, and the catalog has version %d", p.Impact, f.catalog.Version(orders))
			}
			f.store.inject(nil)
			f.expect(2*time.Second, 2)
			f.expectProblem("")
		})
	}
}

func TestDeletionsMakeSpaceInAFullBucket(t *testing.T) {
	t.Parallel()
	withService(t, func(f *fixture) {
		f.produce(3, 10)
		f.expect(time.Second, 3)
		f.store.inject(failing("put", "", errors.New("no space left on device")))
		f.produce(1, 10)
		f.expect(time.Minute, 3)
		if p := f.expectProblem(problem.RemoteStorageUnavailable); !strings.Contains(p.Remedy, "full") {
			f.Fatalf("the remedy is %q", p.Remedy)
		}
		_, err := f.replica.log.Deletions().DeleteRecordsTo(2)
		f.must(err)
		f.expect(time.Second, 1)
		f.publish(true, &record.RemoveTopicRecord{TopicID: orders.TopicID})
		f.expect(restoreWindow+time.Minute, 0)
	})
}

func TestHungBucketIsReported(t *testing.T) {
	t.Parallel()
	withService(t, func(f *fixture) {
		released := make(chan struct{})
		defer close(released)
		f.store.inject(func(context.Context, string, string) error { <-released; return errOutage })
		f.expect(probeInterval+probeTimeout+time.Second, 0)
		f.expectProblem(problem.RemoteStorageUnavailable)
	})
}

// A restart forgets an outage, and the first check can take as long as probeTimeout to find it again.
func TestBucketIsUnavailableUntilItsFirstCheck(t *testing.T) {
	t.Parallel()
	withService(t, func(f *fixture) {
		f.stop()
		released := make(chan struct{})
		release := sync.OnceFunc(func() { close(released) })
		defer release()
		f.store.inject(func(context.Context, string, string) error { <-released; return nil })
		f.start()
		synctest.Wait()
		if p := f.expectProblem(problem.RemoteStorageUnavailable); !strings.Contains(p.Remedy, "wait") || f.service.Stats().BucketUp {
			f.Errorf("the remedy is %q, and the statistics are %+v", p.Remedy, f.service.Stats())
		}
		release()
		synctest.Wait()
		if f.expectProblem(""); !f.service.Stats().BucketUp {
			f.Error("the bucket is not up after its first check")
		}
	})
}

func TestFailedUploadLeavesNoObjects(t *testing.T) {
	t.Parallel()
	withService(t, func(f *fixture) {
		f.store.inject(failing("put", string(object.ManifestObject), errOutage))
		f.produce(1, 10)
		time.Sleep(time.Minute)
		f.expectProblem(problem.RemoteCopyFailing)
		if requests := f.service.Counts()[orders.Topic].CopyRequests; requests > 10 {
			f.Fatalf("%d attempts in one minute", requests)
		}
		f.store.inject(nil)
		f.expect(maxBackoff+settled, 1)
		f.expectProblem("")
	})
}

func TestRequestThatCompletesAfterItsFailureLeavesNoObject(t *testing.T) {
	t.Parallel()
	withService(t, func(f *fixture) {
		f.store.inject(func(_ context.Context, operation, key string) error {
			if operation != "put" || !strings.HasSuffix(key, string(object.LogObject)) {
				return nil
			}
			f.store.inject(nil)
			time.AfterFunc(3*time.Second, func() { f.must(f.store.Put(f.Context(), key, strings.NewReader("late"), 4)) })
			return errOutage
		})
		f.produce(1, 10)
		f.expect(settled, 1)
	})
}

func TestHungUploadIsReportedAndRepeated(t *testing.T) {
	t.Parallel()
	withService(t, func(f *fixture) {
		released := make(chan struct{})
		f.store.inject(func(ctx context.Context, operation, key string) error {
			if operation == "put" && strings.HasSuffix(key, string(object.LogObject)) {
				<-released
			}
			return ctx.Err()
		})
		f.produce(1, 10)
		time.Sleep(uploadStallTimeout + time.Second)
		problems := f.service.Problems()
		close(released)
		if len(problems) != 1 || !strings.Contains(problems[0].Summary, errUploadStalled.Error()) {
			f.Fatalf("the problems are %+v", problems)
		}
		f.expect(settled, 1)
		f.expectProblem("")
	})
}

func TestCopyWhoseFinishWasLostIsReplaced(t *testing.T) {
	t.Parallel()
	withService(t, func(f *fixture) {
		f.catalog.lost.Store(core.CopyFinished, true)
		f.produce(1, 10)
		f.expect(settled, 1)
	})
}

func TestDeposedLeaderStopsItsUpload(t *testing.T) {
	t.Parallel()
	withService(t, func(f *fixture) {
		f.store.inject(func(ctx context.Context, operation, key string) error {
			if operation == "put" && strings.HasSuffix(key, string(object.IndexesObject)) {
				f.replica.leads.Store(false)
				<-ctx.Done()
			}
			return ctx.Err()
		})
		f.produce(1, 10)
		time.Sleep(2 * time.Second)
		if running := f.service.Stats().RunningCopies; running != 0 {
			f.Fatalf("%d copies are running", running)
		}
		f.store.inject(nil)
		f.replica.leads.Store(true)
		f.expect(settled, 1)
		f.expectProblem("")
	})
}

func TestRejectedCatalogWriteIsReportedWhileItIsNeeded(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(*fixture){
		"leader change":  func(f *fixture) { f.replica.leads.Store(false) },
		"config change":  func(f *fixture) { f.replica.log.SetConfig(topicConfig("remote.log.copy.disable", "true")) },
		"topic deletion": func(f *fixture) { f.publish(true, &record.RemoveTopicRecord{TopicID: orders.TopicID}) },
	} {
		t.Run(name, func(t *testing.T) {
			withService(t, func(f *fixture) {
				f.catalog.rejecting.Store(true)
				f.produce(1, 10)
				for range 20 {
					time.Sleep(5 * time.Second)
					f.expectProblem(problem.RemoteCopyFailing)
				}
				end(f)
				time.Sleep(time.Second)
				f.expectProblem("")
			})
		})
	}
}

func TestRetentionNeedsACompleteCatalogAndConfirmedMetadata(t *testing.T) {
	t.Parallel()
	withService(t, func(f *fixture) {
		f.produce(2, 10)
		f.expect(time.Second, 2)
		f.unconfirmed.Store(true)
		f.replica.log.SetConfig(topicConfig("retention.ms", "1000"))
		f.expect(2*time.Minute, 2)
		f.catalog.incomplete.Store(true)
		f.unconfirmed.Store(false)
		f.expect(2*time.Minute, 2)
		if start := f.replica.log.LogStart(); start != 0 {
			f.Fatalf("the log start offset is %d", start)
		}
		f.catalog.incomplete.Store(false)
		f.expect(maxBackoff+time.Second, 0)
		if start := f.replica.log.LogStart(); start != 2 {
			f.Fatalf("the log start offset is %d", start)
		}
	})
}

func TestDeletionIsRetriedUntilItIsDone(t *testing.T) {
	t.Parallel()
	withService(t, func(f *fixture) {
		f.produce(3, 10)
		f.expect(time.Second, 3)
		f.store.inject(failing("delete", string(object.LogObject), bucket.ErrDenied))
		_, err := f.replica.log.Deletions().DeleteRecordsTo(2)
		f.must(err)
		time.Sleep(2 * time.Minute)
		f.expectProblem(problem.RemoteDeletionFailing)
		f.store.inject(nil)
		f.expect(maxBackoff+time.Second, 1)
		f.expectProblem("")
	})
}

func TestDisablingDeletesAllSegments(t *testing.T) {
	t.Parallel()
	withService(t, func(f *fixture) {
		f.produce(2, 10)
		f.expect(time.Second, 2)
		f.replica.log.SetConfig(topicConfig("remote.storage.enable", "false", "remote.log.delete.on.disable", "true"))
		f.expect(time.Second, 0)
	})
}

// inheritSegment restarts the service with one segment under another cluster's prefix, as after a cluster restore.
func (f *fixture) inheritSegment() {
	f.stop()
	f.produce(1, 10)
	segment, _ := core.Leader{Log: core.LogOf(f.replica.log.Tiering().Layout()), Catalog: new(core.Catalog), CatalogCurrent: true}.NextCopy(time.Now().UnixMilli())
	segment.ID, segment.Custom = core.SegmentID{1}, object.CustomPrefix("old/")
	sealed, err := f.replica.log.Tiering().LendSegment(0)
	f.must(err)
	defer sealed.Release()
	_, err = object.Upload(f.Context(), f.store, object.Source{Partition: orders, Segment: segment, Log: sealed}, object.Options{Prefix: "old/", ChunkSize: 1024})
	f.must(err)
	f.addSegment(segment)
	f.start()
}

func TestInheritedSegmentsAreDeletedOnlyAfterConfirmation(t *testing.T) {
	t.Parallel()
	withService(t, func(f *fixture) {
		f.inheritSegment()
		f.replica.log.SetConfig(topicConfig("retention.ms", "1000"))
		f.expect(2*time.Minute, 1)
		f.publish(true, &record.RemoveTopicRecord{TopicID: orders.TopicID})
		f.expect(2*restoreWindow, 1)
		f.service.Tune(config.RemoteTuning{DeleteInherited: true})
		f.expect(2*sweepInterval, 0)
	})
}

func TestDeletedTopicKeepsItsSegmentsForTheRestoreWindow(t *testing.T) {
	t.Parallel()
	withService(t, func(f *fixture) {
		f.produce(2, 10)
		f.expect(time.Second, 2)
		f.publish(true, &record.RemoveTopicRecord{TopicID: orders.TopicID})
		f.expect(restoreWindow/2, 2)
		f.stop()
		time.Sleep(restoreWindow) // An outage does not shorten the window, and a restart does not extend it.
		f.start()
		f.expect(restoreWindow/2-time.Minute, 2)
		f.expect(2*time.Minute, 0)
	})
}

func TestRestoredTopicKeepsItsSegments(t *testing.T) {
	t.Parallel()
	withService(t, func(f *fixture) {
		f.produce(2, 10)
		f.expect(time.Second, 2)
		f.publish(true, &record.RemoveTopicRecord{TopicID: orders.TopicID})
		f.expect(time.Minute, 2)
		f.publish(true, &record.TopicRecord{Name: orders.Topic, TopicID: orders.TopicID})
		f.expect(2*restoreWindow, 2)
		f.publish(true, &record.RemoveTopicRecord{TopicID: orders.TopicID})
		f.expect(restoreWindow/2, 2)
	})
}

func TestTopicMissingFromASnapshotIsReportedAndNotDeleted(t *testing.T) {
	t.Parallel()
	withService(t, func(f *fixture) {
		f.produce(2, 10)
		f.expect(time.Second, 2)
		f.publish(false, &record.RemoveTopicRecord{TopicID: orders.TopicID})
		f.expect(3*restoreWindow, 2)
		f.expectProblem(problem.RemoteTopicUnknown)
		f.service.Purge(orders.TopicID)
		f.expect(2*sweepInterval, 0)
		f.expectProblem("")
	})
}

func TestHoleInTheCatalogIsReported(t *testing.T) {
	t.Parallel()
	withService(t, func(f *fixture) {
		f.produce(3, 10)
		f.expect(time.Second, 3)
		f.expectLocalStart(2)
		f.catalog.View(orders, func(c *core.Catalog) { *c = core.Catalog{} })
		time.Sleep(time.Minute)
		if f.expectProblem(problem.RemoteRecordsMissing); f.replica.log.LogStart() != 0 {
			f.Fatalf("the log start offset is %d", f.replica.log.LogStart())
		}
		f.replica.leads.Store(false)
		time.Sleep(2 * followerGrace)
		f.expectProblem(problem.RemoteReplicaIncomplete)
	})
}

func TestCopyQuotaLimitsTheRate(t *testing.T) {
	t.Parallel()
	withService(t, func(f *fixture) {
		f.service.Tune(config.RemoteTuning{CopierThreads: 1, CopyBytesPerSecond: 50_000})
		f.produce(2, 900_000)
		time.Sleep(30 * time.Second)
		if copied := f.replica.log.Tiering().CopiedEnd(); copied != 1 {
			f.Fatalf("%d segments were copied after 30 seconds", copied)
		}
		f.expect(15*time.Second, 2)
	})
}

func TestBackupSharesTheCopyQuota(t *testing.T) {
	t.Parallel()
	withService(t, func(f *fixture) {
		f.service.Tune(config.RemoteTuning{CopierThreads: 1, CopyBytesPerSecond: 50_000})
		began := time.Now()
		f.must(f.service.ChargeCopyQuota(f.Context(), 900_000))
		if waited := time.Since(began); waited < 15*time.Second || f.service.Stats().CopyThrottled != waited {
			f.Fatalf("the backup waited for %s, and the statistics are %+v", waited, f.service.Stats())
		}
	})
}

func TestLeaderRestoresTheLostEpochsOfRemoteRecords(t *testing.T) {
	t.Parallel()
	withService(t, func(f *fixture) {
		l := f.replica.log
		f.produce(3, 10)
		f.expect(time.Second, 3)
		l.Tiering().Evict(3)
		f.expect(time.Second, 3)
		if replaced, err := l.ReplaceEpochs(l.Epochs().All(), []kafka.EpochStart{{Start: 3}}); !replaced || l.LocalStart() != 3 {
			f.Fatalf("got %v and local start offset %d", err, l.LocalStart())
		}
		if f.expect(time.Minute, 3); l.Epochs().At(0) != 0 {
			f.Fatalf("got the epochs %v", l.Epochs().All())
		}
		f.expectProblem("")
	})
}
