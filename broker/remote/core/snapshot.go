package core

import (
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"

	"kvorum/internal/kafka"
)

// minSnapshotSegmentBytes is the size of a segment with one leader epoch in a snapshot.
const minSnapshotSegmentBytes = 16 + 4*8 + 4 + 1 + epochEntryBytes + 4 + 3

var errSnapshotTruncated = errors.New("the catalog snapshot is truncated")

// AppendSnapshot appends everything that the catalog knows, in the encoding of docs/internals/formats/remote-catalog.md. The order of the segments varies
// between calls.
func (c *Catalog) AppendSnapshot(b []byte) []byte {
	b = kbin.AppendUvarint(b, uint32(len(c.epochs)))
	for epoch, x := range c.epochs {
		b = kbin.AppendInt64(kbin.AppendInt32(b, int32(epoch)), int64(x.deletedEnd))
	}
	b = kbin.AppendUvarint(b, uint32(len(c.segments)))
	for s := range c.All() {
		b = s.appendFields(kbin.AppendUuid(b, s.ID))
	}
	return b
}

// ReadSnapshot consumes and validates what AppendSnapshot appended. The result does not refer to the input, and its size is proportional to the bytes that
// the input has left.
func ReadSnapshot(in *kbin.Reader) (*Catalog, error) {
	c := new(Catalog)
	for n := in.Uvarint(); n > 0 && in.Ok(); n-- {
		c.epochIndex(kafka.LeaderEpoch(in.Int32())).deletedEnd = kafka.Offset(in.Int64())
	}
	n := int(in.Uvarint())
	if !in.Ok() || n > len(in.Src)/minSnapshotSegmentBytes {
		return nil, errSnapshotTruncated
	}
	c.segments = make(map[SegmentID]*entry, n)
	for i := range n {
		s := Segment{ID: in.Uuid()}
		if s.readFields(in, SegmentAdded); !in.Ok() {
			return nil, errSnapshotTruncated
		}
		if err := s.validate(); err != nil {
			return nil, fmt.Errorf("segment %s: %w", s.ID, err)
		}
		e := c.add(&s)
		if s.State < CopyStarted || s.State >= DeleteFinished || len(c.segments) != i+1 {
			return nil, fmt.Errorf("segment %s is listed twice or has the invalid state %d", s.ID, s.State)
		}
		if s.State != CopyFinished {
			continue
		}
		for epoch, in := range e.spans() {
			x := c.epochIndex(epoch)
			x.spans, x.longest = append(x.spans, in), max(x.longest, in.end-in.first)
		}
	}
	for _, x := range c.epochs {
		slices.SortFunc(x.spans, compareSpans)
	}
	return c, nil
}
