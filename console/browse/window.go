package browse

import (
	"context"
	"errors"
	"math"
	"slices"

	"kvorum/admin/ranges"
	"kvorum/admin/records"
)

const (
	// windowBytes is the size that windows grow to. It is several times the size of a batch, because a batch on the boundary of two windows is read twice.
	windowBytes = 4 << 20
	// windowGrowth is the factor by which a window grows or shrinks, and maxWindow prevents overflow while a scan crosses a gap left by compaction.
	windowGrowth, maxWindow = 4, 1 << 48
	// recordOverhead is added to the size of each record when windows are sized, so that empty records count.
	recordOverhead = 32
)

// Counts describes the records in a range of offsets.
type Counts struct {
	Records int64 `json:"records"`
	// Bytes is the uncompressed size of the keys, values and headers.
	Bytes int64 `json:"bytes"`
	// Undecoded is the number of records that a search tested in their encoded form, because schema decoding failed.
	Undecoded int64 `json:"undecoded"`
}

func (c *Counts) count(r *ranges.Record, undecoded bool) {
	c.Records++
	c.Bytes += sizeOf(r)
	if undecoded {
		c.Undecoded++
	}
}

func (c Counts) plus(d Counts) Counts {
	return Counts{c.Records + d.Records, c.Bytes + d.Bytes, c.Undecoded + d.Undecoded}
}

func (c Counts) minus(d Counts) Counts { return c.plus(Counts{-d.Records, -d.Bytes, -d.Undecoded}) }

// mark is a point in the scan of one partition.
type mark struct {
	offset int64 // a position between records, as in a Cursor
	// rank orders the partitions in the merge, lowest first. It is the highest rank of any record up to this point, so it never decreases even if the
	// timestamps are unordered. A record's rank is its timestamp, negated in a backward scan.
	rank    int64
	scanned Counts // from the start of the scan to this point
}

// match is a record that the query selects.
type match struct {
	record    records.Record
	size      int64  // bytes in memory
	own       Counts // the record's share of the scanned counts
	partition *partition
	// before is the point to which the partition returns if the record does not fit on the page. Its rank includes the record.
	before mark
}

// window is the range of one partition that a round reads. Brokers read only forward, so a backward scan takes windows from the end and reverses them.
type window struct {
	ranges.Range
	partition *partition
	maxBytes  int64 // limits the matches, except for the first one

	// matches is in offset order. In a backward scan, until finish runs, before.scanned counts the window up to and including the record, and
	// before.rank covers the records from this match to the next.
	matches    []*match
	matchBytes int64
	scanned    Counts
	rank       int64
	reached    int64 // offset up to which the window has been read
	gaps       []Gap
	overflowed bool // matches were dropped, so the window ends at the last retained match
	abandoned  bool // the window holds far more data than expected and must be read again in smaller parts
	postponed  bool // the round has no memory left for the window
	failure    error
}

// nextWindow returns the window at a partition's position.
func (s *Scan) nextWindow(p *partition, maxBytes int64) *window {
	w := &window{partition: p, maxBytes: maxBytes, rank: math.MinInt64}
	w.Partition, w.From, w.To = p.id, p.at.offset-min(p.window, p.at.offset-p.stop), p.at.offset
	if s.Forward {
		w.From, w.To = p.at.offset, p.at.offset+min(p.window, p.stop-p.at.offset)
	}
	w.reached = w.From
	return w
}

// add processes a chunk of the window and reports whether the rest is needed.
func (s *Scan) add(ctx context.Context, w *window, chunk ranges.Chunk) (more bool) {
	if chunk.Unavailable {
		w.failure = chunk.Err
		return false
	}
	if chunk.Err != nil {
		w.gaps = append(w.gaps, Gap{chunk.From, chunk.To, chunk.Err.Error(), errors.Is(chunk.Err, ranges.ErrDeleted)})
	}
	for _, r := range chunk.Records {
		matches, undecoded := s.test(ctx, r)
		rank, before := r.Timestamp.UnixMilli(), w.scanned
		w.scanned.count(r, undecoded)
		if !s.Forward {
			rank = -max(rank, -math.MaxInt64)
		}
		w.rank = max(w.rank, rank)
		if matches {
			m := &match{partition: w.partition, own: w.scanned.minus(before), before: mark{r.Offset + 1, rank, w.scanned}}
			if s.Forward {
				m.before = mark{r.Offset, w.rank, before}
			}
			m.record, m.size = s.retain(ctx, r)
			w.matches, w.matchBytes = append(w.matches, m), w.matchBytes+m.size
			if s.trim(w); w.overflowed && s.Forward {
				w.reached = r.Offset + 1
				return false
			}
		} else if n := len(w.matches); n > 0 && !s.Forward {
			w.matches[n-1].before.rank = max(w.matches[n-1].before.rank, rank)
		}
	}
	w.reached = chunk.To
	if w.load() > windowGrowth*windowBytes && w.To-w.reached > w.reached-w.From {
		w.abandoned = !s.Forward // A forward scan can use the part that it has read.
		return false
	}
	return true
}

// trim limits the matches of a window to the ones that the scan reaches first.
func (s *Scan) trim(w *window) {
	for len(w.matches) > s.Limit+1 || w.matchBytes > w.maxBytes && (s.Forward || len(w.matches) > 1) {
		if w.overflowed = true; s.Forward {
			return
		}
		w.matchBytes -= w.matches[0].size
		w.matches[0], w.matches = nil, w.matches[1:]
	}
}

func (w *window) load() int64 { return w.scanned.Bytes + recordOverhead*w.scanned.Records }

// finish moves the partition past the window and returns the window's matches in scan order.
func (s *Scan) finish(w *window) []*match {
	p := w.partition
	switch {
	case w.failure != nil:
		p.failure = w.failure
		return nil
	case w.postponed:
		return nil
	case w.abandoned:
		p.window = max((w.To-w.From)/windowGrowth, 1)
		return nil
	}
	end := mark{w.reached, max(p.at.rank, w.rank), p.at.scanned.plus(w.scanned)}
	if !s.Forward {
		end.offset = w.From
		slices.Reverse(w.matches)
	}
	rank := p.at.rank
	for _, m := range w.matches {
		rank = max(rank, m.before.rank)
		if !s.Forward {
			m.before.scanned = w.scanned.minus(m.before.scanned)
		}
		m.before.rank, m.before.scanned = rank, p.at.scanned.plus(m.before.scanned)
	}
	if w.overflowed && !s.Forward {
		last := w.matches[len(w.matches)-1]
		end = mark{last.record.Offset, rank, last.before.scanned.plus(last.own)}
	}
	covered := max(end.offset-p.at.offset, p.at.offset-end.offset)
	p.at, p.window = end, nextWindowSize(covered, w.load(), w.overflowed)
	p.addGaps(w.gaps)
	return w.matches
}

// nextWindowSize returns the number of offsets for a partition's next window, given the offsets and the load of the previous one.
func nextWindowSize(offsets, load int64, overflowed bool) int64 {
	if overflowed {
		return offsets
	}
	factor := min(windowGrowth, windowBytes/float64(max(load, 1)))
	return max(int64(min(float64(offsets)*factor, maxWindow)), 1)
}
