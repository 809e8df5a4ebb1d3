package tiering

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/broker/remote/core"
	"kvorum/broker/remote/object"
	"kvorum/internal/kafka"
)

// Segment is a remote segment according to the catalog.
type Segment struct {
	core.Segment
	Partition core.Partition
}

// Key returns the key of one of the segment's objects.
func (s Segment) Key(kind object.Kind) string {
	return object.Name{Partition: s.Partition, Start: s.Start, ID: s.ID}.Location(Prefix).Key(kind)
}

// Segments reads the catalog, and returns the segments of a topic whose deletion has not finished, by start offset.
func (c *Client) Segments(ctx context.Context, topic string) ([]Segment, error) {
	catalogs, live := map[core.Partition]*core.Catalog{}, map[core.SegmentID]Segment{}
	err := c.readCatalog(ctx, func(r core.Record) {
		if r.Partition.Topic != topic {
			return
		}
		if catalogs[r.Partition] == nil {
			catalogs[r.Partition] = &core.Catalog{}
		}
		_ = catalogs[r.Partition].Apply(r) // Brokers also drop invalid transitions, which a deposed leader can write.
		if s, ok := catalogs[r.Partition].Segment(r.Segment.ID); ok {
			live[s.ID] = Segment{s, r.Partition}
		} else {
			delete(live, r.Segment.ID)
		}
	})
	return slices.SortedFunc(maps.Values(live), func(a, b Segment) int { return cmp.Compare(a.Start, b.Start) }), err
}

// readCatalog visits all records of the catalog's topic.
func (c *Client) readCatalog(ctx context.Context, visit func(core.Record)) error {
	ends, err := c.Admin().ListEndOffsets(ctx, kafka.RemoteMetadataTopic)
	if err = errors.Join(err, ends.Error()); err != nil {
		return fmt.Errorf("list the end offsets of %s: %w", kafka.RemoteMetadataTopic, err)
	}
	unread := map[int32]int64{}
	ends.Each(func(end kadm.ListedOffset) {
		if end.Offset > 0 {
			unread[end.Partition] = end.Offset
		}
	})
	consumer := c.NewClient(kgo.ConsumeTopics(kafka.RemoteMetadataTopic))
	defer consumer.Close()
	for len(unread) > 0 {
		fetches := consumer.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return fmt.Errorf("read %s: %w", kafka.RemoteMetadataTopic, err)
		}
		for r := range fetches.RecordsAll() {
			record, err := core.DecodeRecord(r.Value)
			if err != nil {
				return fmt.Errorf("offset %d of %s-%d: %w", r.Offset, kafka.RemoteMetadataTopic, r.Partition, err)
			}
			if visit(record); r.Offset+1 >= unread[r.Partition] {
				delete(unread, r.Partition)
			}
		}
	}
	return nil
}

// AwaitSegments waits until the catalog and the store agree about a topic and its segments meet a condition, which may be nil. They agree if every object
// belongs to a segment in the catalog, every finished segment has all its objects, and no deletion is pending.
func (c *Client) AwaitSegments(store *Store, topic string, condition func([]Segment) error) (segments []Segment) {
	c.t.Helper()
	c.Eventually("the remote segments of "+topic, func(ctx context.Context) (err error) {
		if segments, err = c.Segments(ctx, topic); err != nil {
			return err
		}
		if condition != nil {
			if err := condition(segments); err != nil {
				return err
			}
		}
		return store.compare(ctx, topic, segments)
	})
	return segments
}

// AtOrAfter returns the condition that no segment ends before an offset.
func AtOrAfter(offset int64) func([]Segment) error {
	return func(segments []Segment) error {
		for _, s := range segments {
			if int64(s.Last) < offset {
				return fmt.Errorf("the segment with offsets %d to %d remains below offset %d", s.Start, s.Last, offset)
			}
		}
		return nil
	}
}

// None is the condition that no segment remains.
func None(segments []Segment) error {
	if len(segments) > 0 {
		return fmt.Errorf("%d segments remain, such as %+v", len(segments), segments[0].Segment)
	}
	return nil
}

func (s *Store) compare(ctx context.Context, topic string, segments []Segment) error {
	unclaimed := map[string]bool{}
	for o, err := range s.List(ctx, Prefix+topic+"-") {
		if err != nil {
			return err
		}
		if name, _, ok := object.ParseKey(Prefix, o.Key); !ok || name.Partition.Topic == topic {
			unclaimed[o.Key] = true
		}
	}
	var problems []string
	for _, segment := range segments {
		if segment.State == core.DeleteStarted {
			problems = append(problems, "unfinished deletion of "+segment.Key(""))
		}
		for _, kind := range []object.Kind{object.LogObject, object.IndexesObject, object.ManifestObject} {
			if segment.State == core.CopyFinished && !unclaimed[segment.Key(kind)] {
				problems = append(problems, "missing object "+segment.Key(kind))
			}
			delete(unclaimed, segment.Key(kind))
		}
	}
	for key := range unclaimed {
		problems = append(problems, "orphan "+key)
	}
	if len(problems) > 0 {
		return fmt.Errorf("%d problems:\n%s", len(problems), strings.Join(problems[:min(len(problems), 10)], "\n"))
	}
	return nil
}
