package groups

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/internal/conn"
)

// Totals is a snapshot of cluster activity, derived from offsets.
type Totals struct {
	Time time.Time
	// Ends holds the sum of the end offsets of each topic. The difference between two snapshots is the number of records written in between, including
	// transaction markers.
	Ends map[string]int64
	// Lag is the total lag of all groups, over the partitions for which they have committed offsets.
	Lag int64
	// Answer is the latency of a trivial request to a broker.
	Answer time.Duration
}

// OffsetsOf fetches the committed offsets of groups.
func OffsetsOf(ctx context.Context, c *conn.Cluster, groups ...string) kadm.FetchOffsetsResponses {
	responses, _ := conn.Retry(ctx, func() (kadm.FetchOffsetsResponses, error) {
		responses := c.Admin.FetchManyOffsets(ctx, groups...)
		var all error // joined, so that a permanent error does not hide a retriable one
		for _, a := range responses {
			all = errors.Join(all, a.Err)
		}
		return responses, all
	})
	return responses // each response carries its own error
}

// SumOffsets queries all partition leaders and group coordinators. It omits the partitions and groups that are unavailable.
func SumOffsets(ctx context.Context, c *conn.Cluster) (*Totals, error) {
	ctx, cancel := c.Within(ctx)
	defer cancel()
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{} // an empty list requests no topics; nil would request all
	start := time.Now()
	if _, err := c.Client.SeedBrokers()[0].Request(ctx, req); err != nil {
		return nil, fmt.Errorf("measure broker latency: %w", err)
	}
	l := &Totals{Time: time.Now(), Ends: map[string]int64{}}
	l.Answer = l.Time.Sub(start)
	ends, err := Answered(c.Admin.ListEndOffsets(ctx)) // omits partitions without a leader
	if err != nil {
		return nil, fmt.Errorf("list the end offsets: %w", err)
	}
	ends.Each(func(o kadm.ListedOffset) {
		if o.Err == nil {
			l.Ends[o.Topic] += o.Offset
		}
	})
	groups, err := Answered(ListReachable(ctx, c))
	if err != nil {
		return nil, fmt.Errorf("list groups: %w", err)
	}
	for _, g := range OffsetsOf(ctx, c, groups.Groups()...) {
		g.Fetched.Each(func(o kadm.OffsetResponse) {
			if end, ok := ends.Lookup(o.Topic, o.Partition); ok && end.Err == nil && o.Err == nil && o.At >= 0 {
				l.Lag += max(0, end.Offset-o.At)
			}
		})
	}
	return l, nil
}
