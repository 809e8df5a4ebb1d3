package clone

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sort"
	"strconv"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"kvorum/admin/connection"
	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/rawoffsets"
	"kvorum/admin/offsets"
	"kvorum/admin/reassign"
	"kvorum/admin/records"
	"kvorum/admin/topics"
	"kvorum/internal/kafka"
)

// Topic is a plan to copy a topic to another name or another cluster. The copy has the same configs and partitions, and the same records in the
// same order, with their keys, values, headers and timestamps. Records of aborted transactions are omitted. Offsets differ if the source does not
// start at offset 0 or has gaps.
type Topic struct {
	From       string            `json:"topic"`
	To         string            `json:"copy"`
	Exists     bool              `json:"exists"` // the target exists, and Run resumes the copy
	Replicas   int               `json:"replicas"`
	Configs    map[string]string `json:"configs,omitempty"`
	Partitions []Partition       `json:"partitions"`

	from, to *conn.Cluster
}

// Partition is one partition of a Topic.
type Partition struct {
	Partition int32 `json:"partition"`
	// Start and End are the range of source offsets to copy.
	Start int64 `json:"start"`
	End   int64 `json:"end"`
	// There is the number of records that the target already had, and Copied is the number that Run appended.
	There  int64 `json:"there"`
	Copied int64 `json:"copied"`
}

// PlanTopic plans a copy of topic to the topic name in target, which may be cl itself. Pass -1 for replicas to keep the replication factor of the source.
// Call Run on the result to make the copy.
func PlanTopic(ctx context.Context, cl connection.Cluster, topic string, target connection.Cluster, name string, replicas int) (*Topic, error) {
	c := conn.Of(cl)
	if name == kafka.RemoteMetadataTopic {
		return nil, fmt.Errorf("cannot clone to %s: it is the catalog of remote segments, which only the brokers may write", name)
	}
	described, err := topics.Describe(ctx, c, []string{topic})
	if err != nil {
		return nil, err
	}
	b, err := rawoffsets.ListBounds(ctx, c, true, topic)
	if err != nil {
		return nil, err
	}
	plan := &Topic{From: topic, To: name, Replicas: replicas, Configs: described[0].Configs, from: c, to: conn.Of(target)}
	if replicas < 0 {
		plan.Replicas = len(described[0].Partitions[0].Replicas)
	}
	delete(plan.Configs, reassign.LeaderReplicas) // throttle of a reassignment in progress
	delete(plan.Configs, reassign.FollowerReplicas)
	for _, p := range b.Partitions(topic) {
		plan.Partitions = append(plan.Partitions, Partition{Partition: p, Start: b.Start[topic][p].Offset, End: b.End[topic][p].Offset})
	}
	return plan, plan.inspectTarget(ctx)
}

// inspectTarget checks whether the target topic exists and how much has already been copied.
func (t *Topic) inspectTarget(ctx context.Context) error {
	source, err := t.from.Metadata(ctx, t.From)
	if err != nil {
		return err
	}
	target, err := t.to.Metadata(ctx)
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
	b, err := rawoffsets.ListBounds(ctx, t.to, false, t.To)
	if err != nil {
		return err
	}
	for i := range t.Partitions {
		t.Partitions[i].There = b.End[t.To][t.Partitions[i].Partition].Offset
	}
	return t.compare(ctx)
}

// compare verifies that the existing target is a prefix of the source: the last record of each target partition must equal the source record at the
// same position. It runs before anything is written, so a mismatch leaves nothing to undo.
func (t *Topic) compare(ctx context.Context) error {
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
	end := offsets.EndOfPartition
	err := records.Read(ctx, t.to, &records.Consume{Topics: []string{t.To}, Partitions: begun, Span: offsets.Span{From: offsets.BeforeEnd(1), To: &end}},
		func(_ *kgo.FetchPartition, r *kgo.Record) error { last[r.Partition] = r; return nil }, none)
	if err != nil {
		return err
	}
	seen, left := map[int32]int64{}, len(begun)
	err = records.Read(ctx, t.from, t.reads(begun), func(_ *kgo.FetchPartition, r *kgo.Record) error {
		if seen[r.Partition]++; seen[r.Partition] == t.at(r.Partition).There {
			if !sameRecord(r, last[r.Partition]) {
				return t.noCopy(r.Partition)
			}
			if left--; left == 0 {
				return records.ErrReadComplete
			}
		}
		return nil
	}, none)
	if errors.Is(err, records.ErrReadComplete) {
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

func (t *Topic) noCopy(partition int32) error {
	return fmt.Errorf("topic %s already exists, and its partition %d does not match the start of %s: delete the topic or choose another name", t.To, partition,
		t.From)
}

// at reads only the IDs of the partitions, because Run counts copied records in one goroutine while it reads the source in another.
func (t *Topic) at(partition int32) *Partition {
	return &t.Partitions[sort.Search(len(t.Partitions), func(i int) bool { return t.Partitions[i].Partition >= partition })]
}

// reads returns the options for consuming the source topic. nil means all partitions.
func (t *Topic) reads(partitions []int32) *records.Consume {
	end := offsets.EndOfPartition
	return &records.Consume{Topics: []string{t.From}, Partitions: partitions, Span: offsets.Span{From: offsets.StartOfPartition, To: &end}, ReadCommitted: true}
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
func (t *Topic) Run(ctx context.Context, compression string, maxBytes int64, progress func(records.ConsumeProgress)) error {
	if !t.Exists {
		err := topics.Create(ctx, t.to, []topics.NewTopic{{Name: t.To, Partitions: len(t.Partitions), ReplicationFactor: t.Replicas, Configs: t.Configs}}, false)
		if err != nil {
			return err
		}
	}
	if maxBytes == 0 {
		var err error
		if maxBytes, err = largestBatch(ctx, t.to, t.To); err != nil {
			return err
		}
	}
	group, running := errgroup.WithContext(ctx)
	copied := make(chan *kgo.Record)
	group.Go(func() error {
		defer close(copied)
		return t.read(running, copied, progress)
	})
	group.Go(func() error {
		next := func() (*kgo.Record, error) {
			select {
			case r, ok := <-copied:
				if ok {
					return r, nil
				}
			case <-running.Done():
			}
			return nil, io.EOF
		}
		p := &records.Produce{Topic: t.To, Partition: -1, Placed: true, Acks: "all", Compression: compression, MaxBytes: maxBytes}
		return records.Write(running, t.to, p, next, func(r *kgo.Record) error {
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
func (t *Topic) read(ctx context.Context, to chan<- *kgo.Record, progress func(records.ConsumeProgress)) error {
	o := t.reads(nil)
	o.Progress = progress
	seen := map[int32]int64{}
	return records.Read(ctx, t.from, o, func(_ *kgo.FetchPartition, r *kgo.Record) error {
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
func largestBatch(ctx context.Context, c *conn.Cluster, topic string) (int64, error) {
	const key = "max.message.bytes"
	changes, err := topics.ConfigChanges(ctx, c, topic, nil, []string{key})
	if err != nil {
		return 0, err
	}
	if changes[0].Old == nil {
		return 1 << 20, nil
	}
	limit, err := strconv.ParseInt(*changes[0].Old, 10, 64)
	return max(limit-records.BatchOverhead, 1), err
}
