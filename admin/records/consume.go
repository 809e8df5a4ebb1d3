package records

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/admin/connection"
	"kvorum/admin/groups"
	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/rawoffsets"
	"kvorum/admin/internal/topicpart"
	"kvorum/admin/offsets"
	"kvorum/admin/topics"
)

// Consume holds the options for Read.
//
// Consuming uses franz-go, because one franz-go client follows many partitions, patterns and leaders, and exposes the fields that a record format can
// print (leader epoch, producer, attributes). kafka-go's Reader reads one partition and exposes none of them.
type Consume struct {
	// Topics are topic names or glob patterns with * and ?. If Regex is set, they are regular expressions that must match the whole name.
	Topics []string
	Regex  bool
	// Partitions are the partitions to read from each topic; nil means all.
	Partitions []int32
	// Span is the range to read from each partition. With a Group, only the start is used, and only for partitions without a committed offset.
	Span offsets.Span
	// Count limits the number of records; 0 means no limit.
	Count int
	// For limits the duration of the read; 0 means no limit. The read fails if a partition is stalled when that time has elapsed.
	For time.Duration
	// Group is the consumer group to join, if any. The consumer commits its offsets and shares the partitions with the other members.
	Group string
	// Share makes Group a share group: each record is delivered to one member, which acknowledges the record after processing it. The group's configs
	// set the start offset and the isolation level. Of the other fields that select records, only Topics, Regex, Count and For apply.
	Share bool
	// DryRun reads all partitions from the committed offsets of Group, without joining the group or committing offsets. It cannot be used with Share.
	DryRun bool
	// ReadCommitted omits the records of open and aborted transactions.
	ReadCommitted bool
	// Control includes control records.
	Control bool
	// Filter selects the records that are delivered and counted.
	Filter Filter
	// Decode converts keys and values that carry a schema ID to JSON, using Access.Schemas, before Filter is applied. SchemaNotes reports the outcome
	// for a record.
	Decode bool
	// Progress, if set, is called at most five times per second.
	Progress func(ConsumeProgress)
	// Stalled, if set, is called once when a partition has been unavailable for several seconds. The read continues. It is not called with Share.
	Stalled func(Stall)

	// from, if set, holds the partitions to read and their start offsets. It replaces Partitions and Span.From.
	from map[string]map[int32]int64
	// committed holds the offsets that replace Span.From in their partitions, if they are within the log.
	committed map[string]map[int32]int64
}

var (
	// ErrReadComplete stops a loop over records once all requested records have been read.
	//
	// Unstable: ErrReadComplete is exported only for kvorum's own packages.
	ErrReadComplete = errors.New("enough")
	// errNextPartition stops reading one partition in a bounded read.
	errNextPartition = errors.New("finished reading the partition")
)

// Read calls each for every record, in order within a partition. It returns when all requested records have been read, when each returns an error,
// or when ctx ends, which is not an error. It calls polled after the records of each poll, and commits those records only if polled succeeds.
func Read(ctx context.Context, cl connection.Cluster, o *Consume, each func(*kgo.FetchPartition, *kgo.Record) error, polled func() error) error {
	c := conn.Of(cl)
	names, err := topics.ParseNames(o.Topics, o.Regex)
	if err != nil {
		return err
	}
	topics, err := consumed(ctx, c, o, names)
	if err != nil {
		return err
	}
	if o.DryRun && o.Group != "" {
		if o, err = withoutJoining(ctx, c, *o); err != nil {
			return err
		}
	}
	if o.Share {
		return consumeShared(ctx, c, o, topics, each, polled)
	}
	// Control records are needed because a transaction marker may be the last record before the end offset. Retriable errors are needed because they may
	// indicate corruption.
	options := []kgo.Opt{kgo.KeepControlRecords(), kgo.KeepRetryableFetchErrors()}
	if o.ReadCommitted {
		options = append(options, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	}
	if o.For > 0 && o.For < 3*defaultFetchWait {
		// A leader holds a failed fetch for the whole wait, and the error must arrive before the read ends.
		options = append(options, kgo.FetchMaxWait(max(o.For/3, minFetchWait)))
	}
	r := &reading{Consume: o, cluster: c, each: each, polled: polled, unknown: map[topicpart.Key]int{}, stalls: map[topicpart.Key]stallState{}}
	if o.Group != "" {
		options = append(options, groupOptions(o, names)...)
	} else {
		from, err := r.plan(ctx, c, topics)
		if err != nil {
			return err
		}
		if r.bounded && len(r.ends) == 0 {
			return nil // the range is empty
		}
		options = append(options, kgo.ConsumePartitions(from))
	}
	client, err := kgo.NewClient(c.Access.Options(options...)...)
	if err != nil {
		return err
	}
	defer client.Close() // leaves the group
	err = r.pollFor(ctx, client)
	if o.Group != "" {
		committing, cancel := c.Within(context.WithoutCancel(ctx))
		defer cancel()
		if failed := client.CommitMarkedOffsets(committing); failed != nil {
			err = errors.Join(err, fmt.Errorf("commit offsets for group %s: %w", o.Group, failed))
		}
	}
	return err
}

// withoutJoining returns options that read the records that the only member of o.Group would receive.
func withoutJoining(ctx context.Context, c *conn.Cluster, o Consume) (_ *Consume, err error) {
	if o.Share {
		return nil, errors.New("a share group has no dry run, because only its members can tell which records are already acknowledged")
	}
	o.committed, err = groups.Committed(ctx, c, o.Group)
	o.Group = ""
	return &o, err
}

// consumed returns the existing topics that match the requested names.
func consumed(ctx context.Context, c *conn.Cluster, o *Consume, names topics.Names) ([]string, error) {
	if !names.Patterns() {
		return o.Topics, c.CheckTopics(ctx, o.Topics)
	}
	within, cancel := c.Within(ctx)
	defer cancel()
	listed, err := c.Admin.ListTopics(within)
	if err != nil {
		return nil, fmt.Errorf("list topics: %w", err)
	}
	var all []topics.Topic
	for _, d := range listed.Sorted() {
		all = append(all, topics.Topic{Name: d.Topic, Internal: topics.IsInternal(d)})
	}
	found, failed := names.Select(all, false)
	if len(found) == 0 || failed != nil && !o.Regex {
		return nil, failed
	}
	topics := make([]string, len(found))
	for i := range found {
		topics[i] = found[i].Name
	}
	return topics, nil
}

func groupOptions(o *Consume, names topics.Names) []kgo.Opt {
	options := []kgo.Opt{kgo.ConsumerGroup(o.Group), kgo.ConsumeResetOffset(offsets.ClientOffset(o.Span.From)), kgo.AutoCommitMarks()}
	if names.Patterns() { // also matches topics that are created later
		return append(options, kgo.ConsumeRegex(), kgo.ConsumeTopics(topics.Expressions(names)...))
	}
	return append(options, kgo.ConsumeTopics(o.Topics...))
}

// reading holds the state of a Read call.
type reading struct {
	*Consume
	cluster *conn.Cluster
	each    func(*kgo.FetchPartition, *kgo.Record) error
	polled  func() error
	read    int
	passed  []*kgo.Record // last delivered record of each partition in the current poll

	// ends holds the exclusive end offset of each unfinished partition. bounded reports whether the read has end offsets.
	ends    map[string]map[int32]int64
	bounded bool
	// next holds the offset after the last record read, initially the start of the span. It is maintained only for partitions with an end offset.
	next map[string]map[int32]int64

	progress   ConsumeProgress
	total      int64 // number of offsets in the range
	lastReport time.Time

	positions Positions
	unknown   map[topicpart.Key]int // consecutive UNKNOWN_TOPIC_ID errors per partition
	stalls    map[topicpart.Key]stallState
}

// plan resolves the span to offsets and omits partitions whose range is empty.
func (r *reading) plan(ctx context.Context, c *conn.Cluster, topics []string) (map[string]map[int32]kgo.Offset, error) {
	b, err := rawoffsets.ListBounds(ctx, c, r.ReadCommitted, topics...)
	if err != nil {
		return nil, err
	}
	if err := b.Lacks(r.Partitions); err != nil {
		return nil, err
	}
	from := r.from
	if from == nil {
		from, err = rawoffsets.Resolve(ctx, c, b, r.Span.From)
	} else {
		from = b.Clamp(from)
	}
	if err != nil {
		return nil, err
	}
	var to map[string]map[int32]int64
	if r.Span.To != nil {
		r.bounded, r.ends, r.next = true, map[string]map[int32]int64{}, map[string]map[int32]int64{}
		if to, err = rawoffsets.Resolve(ctx, c, b, *r.Span.To); err != nil {
			return nil, err
		}
	}
	plan := map[string]map[int32]kgo.Offset{}
	for topic, partitions := range from {
		for partition, first := range partitions {
			if r.Partitions != nil && !slices.Contains(r.Partitions, partition) {
				continue
			}
			if at, ok := r.committed[topic][partition]; ok && b.Start[topic][partition].Offset <= at && at <= b.End[topic][partition].Offset {
				first = at
			}
			if r.bounded {
				if first >= to[topic][partition] {
					continue
				}
				topicpart.Put(r.ends, topic, partition, to[topic][partition])
				topicpart.Put(r.next, topic, partition, first)
				r.total += to[topic][partition] - first
			}
			topicpart.Put(plan, topic, partition, kgo.NewOffset().At(first))
			r.positions.Begin(topic, partition, first)
		}
	}
	return plan, nil
}

// pollFor runs the poll loop for at most Consume.For.
func (r *reading) pollFor(ctx context.Context, client *kgo.Client) error {
	limited := ctx
	if r.For > 0 {
		var cancel context.CancelFunc
		limited, cancel = context.WithTimeout(ctx, r.For)
		defer cancel()
	}
	switch err := r.poll(limited, client); {
	case limited.Err() == nil, err != nil && !errors.Is(err, limited.Err()):
		return err
	case ctx.Err() != nil:
		return nil // interrupted
	}
	return r.unfinishedStall(ctx, client)
}

func (r *reading) poll(ctx context.Context, client *kgo.Client) error {
	for {
		fetches, quiet := r.fetch(ctx, client)
		if ctx.Err() != nil {
			return nil // Ctrl-C
		}
		if !quiet && fetches.NumRecords() == 0 {
			if err := r.failure(ctx, client, fetches); err != nil {
				return err
			}
			Pause(ctx, fetches)
			quiet = r.bounded // other partitions may have reached their end
		}
		if quiet {
			if err := r.skipGaps(ctx, client); errors.Is(err, ErrReadComplete) {
				return nil
			} else if err != nil {
				return err
			}
			continue
		}
		err := r.take(ctx, fetches)
		r.reportProgress()
		if failed := r.polled(); failed != nil {
			return failed
		}
		if r.Group != "" {
			client.MarkCommitRecords(r.passed...)
		}
		if errors.Is(err, ErrReadComplete) {
			return nil
		}
		if err == nil {
			err = r.failure(ctx, client, fetches)
		}
		if err != nil {
			return err
		}
	}
}

// maxUnknownTopicErrors is the number of consecutive UNKNOWN_TOPIC_ID errors to tolerate. A leader may not know a newly created topic yet.
const maxUnknownTopicErrors = 5

// failure returns the first error in fetches that should not be retried.
func (r *reading) failure(ctx context.Context, client *kgo.Client, fetches kgo.Fetches) (failed error) {
	fetches.EachPartition(func(p kgo.FetchTopicPartition) {
		_, wanted := r.ends[p.Topic][p.Partition]
		at := topicpart.Key{Topic: p.Topic, Partition: p.Partition}
		if p.Err == nil || len(p.Records) > 0 {
			delete(r.unknown, at)
		}
		if failed != nil || r.bounded && !wanted && p.Partition >= 0 {
			return
		}
		r.watchStall(ctx, client, p)
		if failed = r.positions.Judge(ctx, client, p); failed != nil || p.Err == nil || len(p.Records) > 0 {
			return // an error that arrives with records recurs in the next fetch
		}
		if errors.Is(p.Err, kerr.UnknownTopicID) {
			r.unknown[at]++
		}
		switch {
		case kerr.IsRetriable(p.Err) && r.unknown[at] <= maxUnknownTopicErrors:
		case p.Topic == "":
			failed = p.Err
		default:
			failed = fmt.Errorf("read %s-%d: %w", p.Topic, p.Partition, p.Err)
		}
	})
	return failed
}

// take delivers the fetched records that match the options.
func (r *reading) take(ctx context.Context, fetches kgo.Fetches) error {
	var failed error
	r.passed = r.passed[:0]
	fetches.EachPartition(func(p kgo.FetchTopicPartition) {
		var last *kgo.Record
		for _, record := range p.Records {
			if failed != nil {
				break
			}
			if failed = r.one(ctx, &p.FetchPartition, record); failed == nil || errors.Is(failed, ErrReadComplete) {
				last = record
			}
		}
		if last != nil {
			r.passed = append(r.passed, last)
		}
		// The rest of the range may have been deleted since the read started.
		if end, ok := r.ends[p.Topic][p.Partition]; ok && p.LogStartOffset >= end && failed == nil {
			failed = r.ended(p.Topic, p.Partition)
		}
	})
	return failed
}

// one delivers a record. If it is the last requested record, one finishes the partition or the whole read.
func (r *reading) one(ctx context.Context, p *kgo.FetchPartition, record *kgo.Record) error {
	r.progress.Records++
	r.progress.Time = record.Timestamp
	end, limited := r.ends[record.Topic][record.Partition]
	if limited {
		r.next[record.Topic][record.Partition] = record.Offset + 1
	}
	if r.bounded && !limited {
		return nil // the partition is already finished
	}
	if !limited || record.Offset < end {
		if r.Decode {
			Decode(ctx, r.cluster, record)
		}
		if (r.Control || !record.Attrs.IsControl()) && r.Filter.Matches(record) {
			err := r.each(p, record)
			if errors.Is(err, errNextPartition) {
				return r.ended(record.Topic, record.Partition)
			}
			if err != nil {
				return err
			}
			if r.read++; r.Count > 0 && r.read >= r.Count {
				return ErrReadComplete
			}
		}
	}
	if limited && record.Offset >= end-1 {
		return r.ended(record.Topic, record.Partition)
	}
	return nil
}

func (r *reading) ended(topic string, partition int32) error {
	delete(r.ends[topic], partition)
	for _, left := range r.ends {
		if len(left) > 0 {
			return nil
		}
	}
	return ErrReadComplete
}

// ReadFrom calls each for the records of partitions, starting at the given offsets. It stops reading a partition when each returns false or at the
// end offset that the partition had when the read started.
//
// Unstable: ReadFrom is exported only for kvorum's own packages.
func ReadFrom(ctx context.Context, c *conn.Cluster, from map[string]map[int32]int64, committed bool, each func(*kgo.Record) (more bool)) error {
	if len(from) == 0 {
		return nil
	}
	end := offsets.EndOfPartition
	o := &Consume{Span: offsets.Span{To: &end}, ReadCommitted: committed, from: from}
	for topic := range from {
		o.Topics = append(o.Topics, topic)
	}
	err := Read(ctx, c, o, func(_ *kgo.FetchPartition, r *kgo.Record) error {
		if !each(r) {
			return errNextPartition
		}
		return nil
	}, func() error { return nil })
	if err == nil {
		err = ctx.Err() // a partial read would give a wrong result
	}
	return err
}
