package groups

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/connection"
	"kvorum/admin/internal/conn"
	"kvorum/protocol/listoffsets"
)

// Totals is a snapshot of cluster activity, derived from offsets.
type Totals struct {
	Time time.Time
	// Ends holds the sum of the end offsets of each topic. The difference between two snapshots is the number of records written in between, including
	// transaction markers.
	Ends map[string]int64
	// UnavailablePartitions is the number of partitions that Ends omits because their leaders did not respond.
	UnavailablePartitions int
	// Lag is the sum of the TotalLag of all groups. It is a lower bound if LagIncomplete is set, because a group or one of its partitions was unavailable.
	Lag           int64
	LagIncomplete bool
	// Groups holds the summaries from which Lag was computed.
	Groups []Summary
	// Answer is the latency of a trivial request to a broker.
	Answer time.Duration
}

// SumOffsets queries all partition leaders and group coordinators. The result reports whether it omits unavailable partitions or groups.
func SumOffsets(ctx context.Context, cl connection.Cluster) (*Totals, error) {
	c := conn.Of(cl)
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
	if err := l.addEnds(ctx, c); err != nil {
		return nil, fmt.Errorf("list the end offsets: %w", err)
	}
	groups, err := Summarize(ctx, c)
	l.Groups, l.LagIncomplete = groups, err != nil
	for _, g := range groups {
		l.Lag += g.TotalLag
		l.LagIncomplete = l.LagIncomplete || g.LagIncomplete
	}
	return l, nil
}

// addEnds sums the end offsets of all topics except the internal ones.
func (l *Totals) addEnds(ctx context.Context, c *conn.Cluster) error {
	ctx, cancel := halfOfRemaining(ctx)
	defer cancel()
	topics, err := topicMetadata(ctx, c)
	if err != nil {
		return err
	}
	topics = slices.DeleteFunc(slices.Clone(topics), func(t kmsg.MetadataResponseTopic) bool { return t.IsInternal })
	for topic, partitions := range listOffsets(ctx, c, topics, listoffsets.Latest) {
		for _, end := range partitions {
			if end.err != nil {
				l.UnavailablePartitions++
			} else {
				l.Ends[topic] += end.offset
			}
		}
	}
	return nil
}
