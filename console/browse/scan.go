package browse

import (
	"cmp"
	"context"
	"math"
	"slices"

	"kvorum/admin"
	"kvorum/admin/ranges"
	"kvorum/admin/records"
)

const (
	// MaxPageBytes ends a page early once its records reach this size, because memory holds several copies of them.
	MaxPageBytes = 16 << 20
	// roundPartitions is the number of partitions that a round reads. Their windows share MaxPageBytes, but each may hold one match of any size.
	roundPartitions = 64
	// roundBytes limits the matches of a round if the records are large. The windows that exceed it are read in a later round.
	roundBytes = 2 * MaxPageBytes
)

// partition is the state of one partition in a scan.
type partition struct {
	id int32
	// tieRank orders the partitions at equal timestamps. Like a mark's rank it is negated in a backward scan, so both directions yield the same page.
	tieRank int32
	bounds  ranges.Bounds
	// The scan covers the offsets between origin and at.offset, and ends at stop.
	origin, stop int64
	at           mark
	window       int64 // number of offsets to read next
	gaps         []Gap
	failure      error // why the scan cannot continue in this partition
}

func (p *partition) open() bool { return p.failure == nil && p.at.offset != p.stop }

// place is a position in the merged order of all partitions.
type place struct {
	rank    int64
	tieRank int32
}

func (a place) compare(b place) int {
	return cmp.Or(cmp.Compare(a.rank, b.rank), cmp.Compare(a.tieRank, b.tieRank))
}

// next returns the earliest place that the partition's unread records can have.
func (p *partition) next() place { return place{p.at.rank, p.tieRank} }

func (m *match) place() place { return place{m.before.rank, m.partition.tieRank} }

// noCutoff is after every place.
var noCutoff = place{math.MaxInt64, math.MaxInt32}

// Scan finds the records that a query selects, one page at a time. Its memory does not depend on the size of the topic. It is not safe for concurrent use.
type Scan struct {
	*source
	partitions []*partition
	// pending holds the matches that fit on the page so far, in order. They are not returned until no partition can have an earlier match.
	pending []*match
	// cutoff is the place of the earliest match that did not fit on the page.
	cutoff    place
	pageCount int // records returned for the current page
	pageBytes int64
	matches   int64 // records returned for all pages
}

// Start resolves the start of a scan. It reads no records.
func Start(ctx context.Context, c *admin.Cluster, q *Query) (*Scan, error) {
	src, err := open(ctx, c, q)
	if err != nil {
		return nil, err
	}
	bounds, err := src.bounds(ctx)
	if err != nil {
		return nil, err
	}
	s := &Scan{source: src, cutoff: noCutoff}
	// The first windows fill a page twice over if the records are spread evenly.
	window := int64(min(2*q.Limit/max(len(bounds), 1)+2, q.Limit+1))
	for i, b := range bounds {
		p := &partition{id: b.Partition, tieRank: -b.Partition, bounds: b, window: window, failure: b.Err}
		if q.Forward {
			p.tieRank = b.Partition
		}
		if b.Err != nil {
			p.origin = q.Cursor.offset(i, unknown)
		} else {
			p.origin, p.stop = scanRange(q, b, q.Cursor.offset(i, b.Offset))
		}
		if !q.Until.IsZero() {
			if p.stop = max(p.stop, min(q.Until.offset(i, p.origin), p.origin)); p.origin == unknown || p.stop == p.origin {
				p.stop, p.failure = p.origin, nil // The range is empty, so the partition need not be available.
			}
		}
		p.at = mark{offset: p.origin, rank: math.MinInt64}
		s.partitions = append(s.partitions, p)
	}
	return s, nil
}

// scanRange returns where a scan from an offset starts and stops in a partition. A forward scan may start below the log start offset, so that it reports
// the records that were deleted since the previous page.
func scanRange(q *Query, b ranges.Bounds, offset int64) (origin, stop int64) {
	origin = min(offset, b.HighWatermark)
	switch {
	case q.Forward:
		return origin, max(origin, b.End)
	case q.Depth > 0:
		b.Start = max(b.Start, b.End-q.Depth)
	}
	origin = min(origin, b.End)
	return origin, min(origin, b.Start)
}

// IgnoreDepth extends a backward scan with Query.Depth to the start of each partition. The current page continues.
func (s *Scan) IgnoreDepth() {
	for _, p := range s.partitions {
		p.stop = min(p.stop, p.bounds.Start)
	}
}

// Done reports whether the page is complete: it is full, or no partition has more to read.
func (s *Scan) Done() bool { return len(s.pending) == 0 && len(s.unread()) == 0 }

func (s *Scan) full() bool { return s.pageCount >= s.Limit || s.pageBytes >= MaxPageBytes }

// unread returns the partitions that may have more records for the page, earliest first.
func (s *Scan) unread() []*partition {
	if s.full() {
		return nil
	}
	unread := slices.DeleteFunc(slices.Clone(s.partitions), func(p *partition) bool { return !p.open() || p.next().compare(s.cutoff) >= 0 })
	slices.SortFunc(unread, func(a, b *partition) int { return a.next().compare(b.next()) })
	return unread
}

// Step reads one round of windows and returns the next records of the page, if any. After an error the scan is as it was before the call.
func (s *Scan) Step(ctx context.Context) ([]records.Record, error) {
	unread := s.unread()
	unread = unread[:min(len(unread), roundPartitions)]
	windows, wanted := map[int32]*window{}, make([]ranges.Range, len(unread))
	for i, p := range unread {
		windows[p.id] = s.nextWindow(p, MaxPageBytes/int64(len(unread)))
		wanted[i] = windows[p.id].Range
	}
	var held int64
	err := s.reader.Read(ctx, wanted, func(chunk ranges.Chunk) bool {
		w := windows[chunk.Partition]
		if held -= w.matchBytes; held > roundBytes { // Other windows hold these matches, so the round still makes progress.
			w.postponed, w.matches = true, nil
			return false
		}
		more := s.add(ctx, w, chunk)
		held += w.matchBytes
		return more
	})
	if err = cmp.Or(err, ctx.Err()); err != nil { // Schema decoding fails once ctx has ended, so the windows may lack matches.
		return nil, err
	}
	for _, p := range unread {
		s.pending = append(s.pending, s.finish(windows[p.id])...)
	}
	s.fitPage()
	certain := len(s.pending)
	if unread = s.unread(); len(unread) > 0 {
		if i := slices.IndexFunc(s.pending, func(m *match) bool { return m.place().compare(unread[0].next()) > 0 }); i >= 0 {
			certain = i
		}
	}
	return s.release(certain), nil
}

// fitPage sorts the pending matches, and returns the partitions of the matches that do not fit on the page to the point before them.
func (s *Scan) fitPage() {
	slices.SortStableFunc(s.pending, func(a, b *match) int { return a.place().compare(b.place()) })
	fit, bytes := 0, s.pageBytes
	for fit < len(s.pending) && s.pageCount+fit < s.Limit && bytes < MaxPageBytes && s.pending[fit].place().compare(s.cutoff) <= 0 {
		bytes += s.pending[fit].size
		fit++
	}
	for _, m := range slices.Backward(s.pending[fit:]) {
		if m.partition.at = m.before; m.place().compare(s.cutoff) < 0 {
			s.cutoff = m.place()
		}
	}
	s.pending = slices.Delete(s.pending, fit, len(s.pending))
}

// release removes the first n pending matches and returns their records.
func (s *Scan) release(n int) []records.Record {
	records := make([]records.Record, n)
	for i, m := range s.pending[:n] {
		records[i] = m.record
		s.pageBytes += m.size
	}
	s.pageCount, s.matches, s.pending = s.pageCount+n, s.matches+int64(n), slices.Delete(s.pending, 0, n)
	return records
}

// Page steps until the page is complete, and returns its records in scan order. If stop returns true first, Page returns the matches found so far.
// Their order relative to the next page is then not guaranteed, but no record is skipped or repeated.
func (s *Scan) Page(ctx context.Context, stop func(scanned Counts) bool) ([]records.Record, error) {
	records := []records.Record{}
	for !s.Done() {
		found, err := s.Step(ctx)
		if err != nil {
			return nil, err
		}
		records = append(records, found...)
		var scanned Counts
		for _, p := range s.partitions {
			scanned = scanned.plus(p.at.scanned)
		}
		if stop != nil && stop(scanned) {
			return append(records, s.release(len(s.pending))...), nil
		}
	}
	return records, nil
}

// NextPage starts a new page after Done, and reports whether any partition has more to read.
func (s *Scan) NextPage() bool {
	s.cutoff, s.pageCount, s.pageBytes = noCutoff, 0, 0
	return !s.Done()
}
