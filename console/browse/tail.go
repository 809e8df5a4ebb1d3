package browse

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"kvorum/admin"
	"kvorum/admin/ranges"
	"kvorum/admin/records"
)

const (
	// pollBytes limits the data that one poll reads. A tail that is further behind skips to the end of the topic, so that it stays live.
	pollBytes = 128 << 20
	// updateBytes limits the records of an update, except for the latest one.
	updateBytes = 4 << 20
)

// Tail follows the end of a topic. It is not safe for concurrent use.
type Tail struct {
	*source
	cursor Cursor
}

// Update is what a tail found in one poll.
type Update struct {
	// Records holds the latest matches, at most Query.Limit, latest first.
	Records []records.Record `json:"records"`
	// Dropped is the number of other matches.
	Dropped int64 `json:"dropped"`
	// Skipped is the number of offsets that were not read, because the tail was too far behind or they were deleted or unreadable.
	Skipped int64  `json:"skipped_offsets"`
	Counts  Counts `json:"scanned"`
	// Problems describes the partitions that are unavailable. The tail resumes in them when they recover.
	Problems []string `json:"problems,omitempty"`
	// Cursor is the position after this update.
	Cursor Cursor `json:"cursor"`
}

// Follow returns a tail that starts at the query's start. The query's direction is ignored.
func Follow(ctx context.Context, c *admin.Cluster, q *Query) (*Tail, error) {
	src, err := open(ctx, c, q)
	if err != nil {
		return nil, err
	}
	return &Tail{src, q.Cursor}, nil
}

// Poll reads the records that were written since the previous poll.
func (t *Tail) Poll(ctx context.Context) (*Update, error) {
	bounds, err := t.bounds(ctx)
	if err != nil {
		return nil, err
	}
	u := &Update{Records: []records.Record{}, Cursor: t.scope.newCursor(len(bounds))}
	var wanted []ranges.Range
	index := map[int32]int{}
	for i, b := range bounds {
		if index[b.Partition] = i; b.Err != nil {
			u.Cursor.offsets[i] = t.cursor.offset(i, unknown)
			u.unavailable(b.Partition, b.Err)
			continue
		}
		from := min(t.cursor.offset(i, b.Offset), b.HighWatermark)
		u.Cursor.offsets[i], wanted = max(from, b.End), append(wanted, ranges.Range{Partition: b.Partition, From: from, To: b.End})
	}
	var latest []*match
	err = t.reader.Read(ctx, wanted, func(chunk ranges.Chunk) bool {
		switch i := index[chunk.Partition]; {
		case chunk.Unavailable:
			u.Cursor.offsets[i] = chunk.From
			u.unavailable(chunk.Partition, chunk.Err)
		case chunk.Err != nil:
			u.Skipped += chunk.To - chunk.From
		case u.Counts.Bytes+recordOverhead*u.Counts.Records > pollBytes:
			u.Skipped += bounds[i].End - chunk.From
			return false
		default:
			latest = t.add(ctx, u, latest, chunk.Records)
		}
		return true
	})
	if err != nil {
		return nil, err
	}
	for _, m := range latest {
		u.Records = append(u.Records, m.record)
	}
	u.Dropped, t.cursor = u.Dropped-int64(len(latest)), u.Cursor
	return u, nil
}

// add counts the matches among records as dropped, and returns the latest matches of the poll so far.
func (t *Tail) add(ctx context.Context, u *Update, latest []*match, records []*ranges.Record) []*match {
	retained := 0
	for _, r := range slices.Backward(records) {
		matches, undecoded := t.test(ctx, r)
		u.Counts.count(r, undecoded)
		if !matches {
			continue
		}
		if u.Dropped++; retained < t.Limit {
			m := &match{}
			m.record, m.size = t.retain(ctx, r)
			latest, retained = append(latest, m), retained+1
		}
	}
	slices.SortFunc(latest, func(a, b *match) int {
		return cmp.Or(cmp.Compare(b.record.Timestamp, a.record.Timestamp), cmp.Compare(b.record.Partition, a.record.Partition),
			cmp.Compare(b.record.Offset, a.record.Offset))
	})
	fit := 0
	for bytes := int64(0); fit < min(len(latest), t.Limit) && bytes < updateBytes; fit++ {
		bytes += latest[fit].size
	}
	return slices.Delete(latest, fit, len(latest))
}

func (u *Update) unavailable(partition int32, err error) {
	u.Problems = append(u.Problems, fmt.Sprintf("partition %d: %v", partition, err))
}
