package records

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/admin/internal/conn"
)

// maxShareRecords is the maximum number of records that a share consumer acquires at a time.
const maxShareRecords = 500

// consumeShared implements Read for a share group. Records that the callback has processed are accepted after polled returns. All other records
// are released.
func consumeShared(ctx context.Context, c *conn.Cluster, o *Consume, topics []string,
	each func(*kgo.FetchPartition, *kgo.Record) error, polled func() error,
) error {
	maximum := maxShareRecords
	if o.Count > 0 {
		maximum = min(maximum, o.Count)
	}
	client, err := kgo.NewClient(c.Access.Options(kgo.ShareGroup(o.Group), kgo.ConsumeTopics(topics...),
		kgo.ShareMaxRecords(int32(maximum)), kgo.ShareMaxRecordsStrict())...)
	if err != nil {
		return err
	}
	defer client.Close() // leaves the group
	limited, cancel := ctx, context.CancelFunc(func() {})
	if o.For > 0 {
		limited, cancel = context.WithTimeout(ctx, o.For)
	}
	defer cancel()
	s := &shareConsumer{Consume: o, polled: polled, each: func(p *kgo.FetchPartition, r *kgo.Record) error {
		if o.Decode {
			Decode(limited, c, r)
		}
		return each(p, r)
	}}
	for err == nil {
		fetches := client.PollFetches(limited)
		if limited.Err() != nil {
			break
		}
		err = s.take(client, fetches)
	}
	if errors.Is(err, ErrReadComplete) {
		err = nil
	}
	flushing, cancel := c.Within(context.WithoutCancel(ctx))
	defer cancel()
	if failed := client.FlushAcks(flushing); failed != nil {
		err = errors.Join(err, fmt.Errorf("acknowledge records for group %s: %w", o.Group, failed))
	}
	return err
}

// shareConsumer holds the state of a consumeShared call.
type shareConsumer struct {
	*Consume
	each   func(*kgo.FetchPartition, *kgo.Record) error
	polled func() error
	read   int
}

// take delivers the fetched records and marks each one as accepted or released.
func (s *shareConsumer) take(client *kgo.Client, fetches kgo.Fetches) error {
	var failed error
	var taken, left []*kgo.Record
	fetches.EachPartition(func(p kgo.FetchTopicPartition) {
		if failed == nil && p.Err != nil && !kerr.IsRetriable(p.Err) {
			failed = fmt.Errorf("read in share group %s: %w", s.Group, p.Err)
		}
		for _, r := range p.Records {
			if failed == nil {
				failed = s.each(&p.FetchPartition, r)
			}
			if failed != nil {
				left = append(left, r)
				continue
			}
			taken = append(taken, r)
			if s.read++; s.Count > 0 && s.read >= s.Count {
				failed = ErrReadComplete
			}
		}
	})
	if err := s.polled(); err != nil {
		failed, taken, left = err, nil, append(left, taken...)
	}
	// With no records as arguments, MarkAcks would mark every record that the client has returned.
	if len(taken) > 0 {
		client.MarkAcks(kgo.AckAccept, taken...)
	}
	if len(left) > 0 {
		client.MarkAcks(kgo.AckRelease, left...)
	}
	return failed
}
