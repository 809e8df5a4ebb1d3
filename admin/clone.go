package admin

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"
)

// TopicClone is a plan to copy a topic to another name or another cluster. The copy has the same configs and partitions, and the same records in the
// same order, with their keys, values, headers and timestamps. Records of aborted transactions are omitted. Offsets differ if the source does not
// start at offset 0 or has gaps.
type TopicClone struct {
	From       string            `json:"topic"`
	To         string            `json:"copy"`
	Exists     bool              `json:"exists"` // the target exists, and Run resumes the copy
	Replicas   int               `json:"replicas"`
	Configs    map[string]string `json:"configs,omitempty"`
	Partitions []ClonePartition  `json:"partitions"`

	from, to *Cluster
}

// ClonePartition is one partition of a TopicClone.
type ClonePartition struct {
	Partition int32 `json:"partition"`
	// Start and End are the range of source offsets to copy.
	Start int64 `json:"start"`
	End   int64 `json:"end"`
	// There is the number of records that the target already had, and Copied is the number that Run appended.
	There  int64 `json:"there"`
	Copied int64 `json:"copied"`
}

// PlanClone plans a copy of topic to the topic name in target, which may be c itself. Pass -1 for replicas to keep the replication factor of the
// source. Call Run on the result to make the copy.
func (c *Cluster) PlanClone(ctx context.Context, topic string, target *Cluster, name string, replicas int) (*TopicClone, error) {
	t := c.Topics()
	defer t.Close()
	described, err := t.Describe(ctx, []string{topic})
	if err != nil {
		return nil, err
	}
	b, err := c.bounds(ctx, true, topic)
	if err != nil {
		return nil, err
	}
	plan := &TopicClone{From: topic, To: name, Replicas: replicas, Configs: described[0].Configs, from: c, to: target}
	if replicas < 0 {
		plan.Replicas = len(described[0].Partitions[0].Replicas)
	}
	delete(plan.Configs, leaderReplicas) // throttle of a reassignment in progress
	delete(plan.Configs, followerReplicas)
	for _, p := range b.partitions(topic) {
		plan.Partitions = append(plan.Partitions, ClonePartition{Partition: p, Start: b.start[topic][p].Offset, End: b.end[topic][p].Offset})
	}
	return plan, plan.inspectTarget(ctx)
}

// inspectTarget checks whether the target topic exists and how much has already been copied.
func (t *TopicClone) inspectTarget(ctx context.Context) error {
	source, err := t.from.metadata(ctx, t.From)
	if err != nil {
		return err
	}
	target, err := t.to.metadata(ctx)
	if err != nil {
		return err
	}
	if source.Cluster == target.Cluster && t.From == t.To {
		return fmt.Errorf("cannot copy topic %s onto itself: choose another name or another cluster", t.From)
	}
	if _, t.Exists = target.Topics[t.To]; !t.Exists {
		return nil
	}
	if n := len(target.Topics[t.To].Partitions); n != len(t.Partitions) {
		return fmt.Errorf("topic %s already exists and is not a copy of %s: it has %d partitions, expected %d", t.To, t.From, n, len(t.Partitions))
	}
	b, err := t.to.bounds(ctx, false, t.To)
	if err != nil {
		return err
	}
	for i := range t.Partitions {
		t.Partitions[i].There = b.end[t.To][t.Partitions[i].Partition].Offset
	}
	return t.compare(ctx)
}

// compare verifies that the existing target is a prefix of the source: the last record of each target partition must equal the source record at the
// same position. It runs before anything is written, so a mismatch leaves nothing to undo.
func (t *TopicClone) compare(ctx context.Context) error {
	last := map[int32]*kgo.Record{}
	var begun []int32
	for _, p := range t.Partitions {
		if p.There > 0 {
			begun = append(begun, p.Partition)
		}
	}
	if len(begun) == 0 {
		return nil
	}
	none := func() error { return nil }
	end := EndOfPartition
	err := t.to.Consume(ctx, &Consume{Topics: []string{t.To}, Partitions: begun, Span: Span{From: OffsetAt{from: fromEnd, n: 1}, To: &end}},
		func(_ *kgo.FetchPartition, r *kgo.Record) error { last[r.Partition] = r; return nil }, none)
	if err != nil {
		return err
	}
	seen, left := map[int32]int64{}, len(begun)
	err = t.from.Consume(ctx, t.reads(begun), func(_ *kgo.FetchPartition, r *kgo.Record) error {
		if seen[r.Partition]++; seen[r.Partition] == t.at(r.Partition).There {
			if !sameRecord(r, last[r.Partition]) {
				return t.noCopy(r.Partition)
			}
			if left--; left == 0 {
				return errReadComplete
			}
		}
		return nil
	}, none)
	if errors.Is(err, errReadComplete) {
		return nil
	}
	if err != nil || ctx.Err() != nil {
		return err
	}
	for _, p := range begun {
		if seen[p] < t.at(p).There {
			return t.noCopy(p)
		}
	}
	return nil
}

func (t *TopicClone) noCopy(partition int32) error {
	return fmt.Errorf("topic %s already exists, and its partition %d does not match the start of %s: delete the topic or choose another name", t.To, partition,
		t.From)
}

func (t *TopicClone) at(partition int32) *ClonePartition {
	i, _ := slices.BinarySearchFunc(t.Partitions, partition, func(p ClonePartition, id int32) int { return int(p.Partition - id) })
	return &t.Partitions[i]
}

// reads returns the options for consuming the source topic. nil means all partitions.
func (t *TopicClone) reads(partitions []int32) *Consume {
	end := EndOfPartition
	return &Consume{Topics: []string{t.From}, Partitions: partitions, Span: Span{From: StartOfPartition, To: &end}, ReadCommitted: true}
}

func sameRecord(a, b *kgo.Record) bool {
	if b == nil || !bytes.Equal(a.Key, b.Key) || !bytes.Equal(a.Value, b.Value) || (a.Value == nil) != (b.Value == nil) {
		return false
	}
	appended := b.Attrs.TimestampType() == 1 // LogAppendTime, set by the target's broker
	return (appended || a.Timestamp.Equal(b.Timestamp)) && slices.EqualFunc(a.Headers, b.Headers, func(a, b kgo.RecordHeader) bool {
		return a.Key == b.Key && bytes.Equal(a.Value, b.Value)
	})
}

// Run copies the topic or resumes an earlier copy. After an interruption or a failure, plan and run the clone again. compression names the codec.
// maxBytes limits the uncompressed size of a record; 0 uses the target's max.message.bytes. progress receives the read progress.
func (t *TopicClone) Run(ctx context.Context, compression string, maxBytes int64, progress func(ConsumeProgress)) error {
	topics := t.to.Topics()
	defer topics.Close()
	if !t.Exists {
		err := topics.Create(ctx, []NewTopic{{Name: t.To, Partitions: len(t.Partitions), ReplicationFactor: t.Replicas, Configs: t.Configs}}, false)
		if err != nil {
			return err
		}
	}
	if maxBytes == 0 {
		var err error
		if maxBytes, err = topics.largestBatch(ctx, t.To); err != nil {
			return err
		}
	}
	group, running := errgroup.WithContext(ctx)
	records := make(chan *kgo.Record)
	group.Go(func() error {
		defer close(records)
		return t.read(running, records, progress)
	})
	group.Go(func() error {
		next := func() (*kgo.Record, error) {
			select {
			case r, ok := <-records:
				if ok {
					return r, nil
				}
			case <-running.Done():
			}
			return nil, io.EOF
		}
		p := &Produce{Topic: t.To, Partition: -1, Placed: true, Acks: "all", Compression: compression, MaxBytes: maxBytes}
		return t.to.Produce(running, p, next, func(r *kgo.Record) error {
			t.at(r.Partition).Copied++
			return nil
		})
	})
	if err := group.Wait(); err != nil {
		return err
	}
	if ctx.Err() != nil {
		return errors.New("interrupted: run the copy again to resume it")
	}
	return nil
}

// read sends the source records that the target does not have yet.
func (t *TopicClone) read(ctx context.Context, to chan<- *kgo.Record, progress func(ConsumeProgress)) error {
	o := t.reads(nil)
	o.Progress = progress
	seen := map[int32]int64{}
	return t.from.Consume(ctx, o, func(_ *kgo.FetchPartition, r *kgo.Record) error {
		if seen[r.Partition]++; seen[r.Partition] <= t.at(r.Partition).There {
			return nil
		}
		select {
		case to <- &kgo.Record{Partition: r.Partition, Key: r.Key, Value: r.Value, Headers: r.Headers, Timestamp: r.Timestamp}:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}, func() error { return nil })
}

// largestBatch returns the Produce.MaxBytes that fits a topic's max.message.bytes.
func (t *Topics) largestBatch(ctx context.Context, topic string) (int64, error) {
	const key = "max.message.bytes"
	changes, err := t.ConfigChanges(ctx, topic, nil, []string{key})
	if err != nil {
		return 0, err
	}
	if changes[0].Old == nil {
		return 1 << 20, nil
	}
	limit, err := strconv.ParseInt(*changes[0].Old, 10, 64)
	return max(limit-batchOverhead, 1), err
}
