package remote

import (
	"context"
	"slices"
	"testing"
	"time"

	"kvorum/broker/remote/bucket"
	"kvorum/broker/remote/core"
	"kvorum/broker/remote/object"
	"kvorum/internal/kafka"
	"kvorum/internal/problem"
	"kvorum/metadatalog/record"
	"kvorum/protocol/batch"
)

func TestUndeletableSegmentsDoNotBlockLaterOnes(t *testing.T) {
	t.Parallel()
	const undeletable, total = 2*deleteBatch + 10, 2*deleteBatch + 20
	for _, topicDeleted := range []bool{false, true} {
		withService(t, func(f *fixture) {
			f.store.inject(func(_ context.Context, operation, key string) error {
				if name, _, _ := object.ParseKey("new/", key); operation == "delete" && name.Start < undeletable {
					return bucket.ErrDenied
				}
				return nil
			})
			// The segments have no objects, because the uploads would only slow the test down.
			_, err := f.replica.log.AppendFollower(batch.AppendData(nil, 0, 0, 0, slices.Repeat([][]byte{{1}}, total+1)), 0)
			f.must(err)
			f.replica.log.SetHighWatermark(total + 1)
			for at := range kafka.Offset(total) {
				s := core.Segment{ID: core.SegmentID{1, byte(at)}, Start: at, Last: at, Size: 1, Epochs: []kafka.EpochStart{{Start: at}}}
				f.addSegment(s)
			}
			if topicDeleted {
				f.publish(true, &record.RemoveTopicRecord{TopicID: orders.TopicID})
				f.service.Purge(orders.TopicID)
			} else {
				_, err = f.replica.log.Deletions().DeleteRecordsTo(total)
				f.must(err)
			}
			time.Sleep(3 * time.Minute)
			var left int
			f.catalog.View(orders, func(c *core.Catalog) { left = c.Len() })
			if f.expectProblem(problem.RemoteDeletionFailing); left != undeletable {
				f.Fatalf("%d segments remain, want %d", left, undeletable)
			}
			f.store.inject(nil)
			f.expect(maxBackoff+time.Second, 0)
			f.expectProblem("")
		})
	}
}

func TestFutureTimestampInTheOldestRemoteSegmentIsReported(t *testing.T) {
	t.Parallel()
	withService(t, func(f *fixture) {
		l, now := f.replica.log, time.Now()
		_, err := l.AppendFollower(batch.AppendData(nil, 0, 0, now.Add(24*time.Hour).UnixMilli(), [][]byte{{1}}), now.UnixMilli())
		f.must(err)
		f.produce(2, 1)
		f.expect(time.Minute, 2)
		f.expectProblem("")
		l.SetConfig(topicConfig("retention.ms", "1000"))
		f.expect(time.Minute, 2)
		f.expectProblem(problem.FutureTimestamps)
		_, err = l.Deletions().DeleteRecordsTo(2)
		f.must(err)
		f.expect(time.Minute, 0)
		f.expectProblem("")
	})
}
