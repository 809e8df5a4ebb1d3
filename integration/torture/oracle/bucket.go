//go:build linux

package oracle

import (
	"context"
	"errors"
	"io"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/remote/bucket"
	"kvorum/broker/remote/object"
	"kvorum/integration/torture/site"
	"kvorum/integration/torture/timeline"
	"kvorum/integration/torture/workload"
)

// BadBucket is the check that the bucket agrees with the catalog and the model.
const BadBucket timeline.Check = "bucket"

// AuditBucket checks that the bucket has no holes, orphans or damaged objects, and only records that the model knows at their offsets.
func AuditBucket(ctx context.Context, c *site.Cluster, topics []*workload.Topic) {
	err := site.RetryFor(ctx, auditTimeout, func(ctx context.Context) error {
		if err := c.Query(ctx, "storage remote verify %s --checksums", c.BucketURL()).Err(); err != nil {
			return err
		}
		objects, err := c.SegmentObjects(ctx)
		for _, o := range objects {
			for _, t := range topics {
				if err == nil && o.Kind == object.LogObject && t.ID == o.Partition.TopicID {
					err = auditObject(ctx, t, o)
				}
			}
		}
		return err
	})
	if err != nil {
		c.Site.Timeline.Fail(BadBucket, "%v", err)
	}
}

func auditObject(ctx context.Context, t *workload.Topic, o site.SegmentObject) error {
	body, err := t.Cluster.Site.Bucket.Get(ctx, o.Key, 0, o.Size)
	if errors.Is(err, bucket.ErrNotFound) {
		return nil // Retention has deleted it since the listing.
	} else if err != nil {
		return err
	}
	defer body.Close()
	batches, err := io.ReadAll(body)
	if err != nil {
		return err
	}
	segment, _ := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{}, &kmsg.FetchResponseTopicPartition{RecordBatches: batches},
		kgo.DefaultDecompressor(), nil)
	for _, r := range segment.Records {
		t.Model.Partitions()[o.Partition.Partition].Stored("the object "+o.Key, workload.RecordOf(r))
	}
	return segment.Err
}
