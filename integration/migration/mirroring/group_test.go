//go:build processes

package mirroring

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// group is a consumer group whose only member runs in one cluster at a time. Its topic must have no gaps and no transaction markers.
type group struct {
	name, topic string
	// next is the offset of the record that each partition must deliver next.
	next map[int32]int64
}

func newGroup(name, topic string) *group {
	return &group{name: name, topic: topic, next: map[int32]int64{}}
}

// consume joins the group, reads at least one record of each loaded partition, commits, and leaves. The records must continue exactly where the previous
// member stopped. The member stops early, so that an offset that was reset to either end of the log is noticed.
func (g *group) consume(s *site) {
	s.t.Helper()
	const perPartition = 5
	member, ctx := s.NewClient(kgo.ConsumerGroup(g.name), kgo.ConsumeTopics(g.topic), kgo.DisableAutoCommit()), s.context()
	defer member.Close()
	var consumed []*kgo.Record
	counts := map[int32]int{}
	for len(counts) < loadedPartitions {
		fetches := member.PollFetches(ctx)
		if ctx.Err() != nil {
			s.t.Fatalf("%s: the group %s receives records only from the partitions %v: %v", s.name, g.name, counts, fetches.Errors())
		}
		for r := range fetches.RecordsAll() {
			if counts[r.Partition] == perPartition {
				continue
			}
			if r.Offset != g.next[r.Partition] {
				s.t.Fatalf("%s: the group %s continues %s-%d at offset %d, want %d", s.name, g.name, g.topic, r.Partition, r.Offset, g.next[r.Partition])
			}
			g.next[r.Partition]++
			counts[r.Partition]++
			consumed = append(consumed, r)
		}
	}
	s.Eventually("the commit of "+g.name, func(ctx context.Context) error { return member.CommitRecords(ctx, consumed...) })
}

// commitAt commits an offset in each loaded partition without a member, which is faster than consume.
func (g *group) commitAt(s *site, offset int64) {
	s.t.Helper()
	var offsets kadm.Offsets
	for p := range int32(loadedPartitions) {
		g.next[p] = offset
		offsets.AddOffset(g.topic, p, offset, -1)
	}
	s.Eventually("the commit of "+g.name, func(ctx context.Context) error { return s.Admin().CommitAllOffsets(ctx, g.name, offsets) })
}

// awaitOffsets waits until a cluster has the offsets that the group committed last.
func (g *group) awaitOffsets(s *site) {
	s.t.Helper()
	s.Eventually("the offsets of "+g.name, func(ctx context.Context) error {
		offsets, err := s.Admin().FetchOffsets(ctx, g.name)
		for p, want := range g.next {
			if got, _ := offsets.Lookup(g.topic, p); got.At != want {
				err = errors.Join(err, fmt.Errorf("partition %d has offset %d, want %d", p, got.At, want))
			}
		}
		return err
	})
}
