package browse

import (
	"cmp"
	"errors"
	"slices"
)

// State is the reason that a scan has stopped, or Scanning.
type State string

// The states of a scan.
const (
	Scanning State = "scanning" // the page is not complete yet
	PageFull State = "full"     // the page is full, and offsets remain
	Finished State = "finished" // every available partition has been read to its end
)

// Report states what a scan has covered. The scan has returned every match in the covered offsets, except in the gaps.
type Report struct {
	State State `json:"state"`
	// Complete specifies that the scan has finished and has read every existing record in its direction.
	Complete bool  `json:"complete"`
	Matches  int64 `json:"matches"`
	Counts
	// Covered is the number of offsets covered, and Remaining is the number still ahead. Behind counts the offsets on the other side of the scan's start.
	// Withheld counts the offsets after the first open transaction, if the query reads only committed records. All omit partitions with unknown offsets.
	Covered   int64 `json:"offsets_covered"`
	Remaining int64 `json:"offsets_remaining"`
	Behind    int64 `json:"offsets_behind"`
	Withheld  int64 `json:"offsets_withheld"`
	// Older and Newer are the cursors on each side of the covered offsets.
	Older      Cursor     `json:"older"`
	Newer      Cursor     `json:"newer"`
	Partitions []Coverage `json:"partitions"`
}

// Coverage states what a scan has covered in one partition.
type Coverage struct {
	Partition int32 `json:"partition"`
	// Start and End are the partition's offsets when the scan started, and [From, To) is the covered range. They are -1 if unknown.
	Start int64 `json:"start"`
	End   int64 `json:"end"`
	From  int64 `json:"from"`
	To    int64 `json:"to"`
	Counts
	Gaps []Gap `json:"gaps,omitempty"`
	// Error explains why the scan cannot continue in this partition. A scan from the cursor tries again.
	Error string `json:"error,omitempty"`
}

// Gap is a range of offsets [From, To) that a scan had to skip.
type Gap struct {
	From   int64  `json:"from"`
	To     int64  `json:"to"`
	Reason string `json:"reason"`
	// Deleted specifies that the records no longer exist.
	Deleted bool `json:"deleted"`
}

// maxGaps limits the gaps that a scan tracks for one partition.
const maxGaps = 100

// addGaps records gaps and merges the ones that touch.
func (p *partition) addGaps(gaps []Gap) {
	if len(gaps) == 0 {
		return
	}
	all := slices.Concat(p.gaps, gaps)
	slices.SortFunc(all, func(a, b Gap) int { return cmp.Compare(a.From, b.From) })
	p.gaps = all[:1]
	for _, g := range all[1:] {
		if last := &p.gaps[len(p.gaps)-1]; g.From <= last.To && g.Reason == last.Reason {
			last.To = max(last.To, g.To)
		} else {
			p.gaps = append(p.gaps, g)
		}
	}
	if len(p.gaps) > maxGaps {
		p.failure = errors.New("too many unreadable ranges to list in one scan")
	}
}

// Report returns the coverage so far. It excludes the offsets that the scan has read ahead of a match that it has not returned yet.
func (s *Scan) Report() *Report {
	reached := map[*partition]mark{}
	for _, m := range slices.Backward(s.pending) {
		reached[m.partition] = m.before
	}
	n := len(s.partitions)
	r := &Report{State: Scanning, Matches: s.matches, Older: s.scope.newCursor(n), Newer: s.scope.newCursor(n)}
	intact, more := true, false
	for i, p := range s.partitions {
		at, ok := reached[p]
		if !ok {
			at = p.at
		}
		c := p.coverage(at)
		r.Partitions, r.Counts = append(r.Partitions, c), r.plus(c.Counts)
		r.Older.offsets[i], r.Newer.offsets[i] = c.From, c.To
		intact = intact && c.Error == "" && !slices.ContainsFunc(c.Gaps, func(g Gap) bool { return !g.Deleted })
		more = more || p.open()
		if p.bounds.Err == nil {
			ahead, behind := max(c.From-c.Start, 0), max(c.End-c.To, 0)
			if s.Forward {
				ahead, behind = behind, ahead
			}
			r.Covered, r.Remaining, r.Behind = r.Covered+c.To-c.From, r.Remaining+ahead, r.Behind+behind
			r.Withheld += p.bounds.HighWatermark - p.bounds.End
		}
	}
	switch {
	case !s.Done():
	case more:
		r.State = PageFull
	default:
		r.State, r.Complete = Finished, intact
	}
	return r
}

func (p *partition) coverage(at mark) Coverage {
	c := Coverage{Partition: p.id, Start: p.bounds.Start, End: p.bounds.End, From: min(p.origin, at.offset), To: max(p.origin, at.offset), Counts: at.scanned}
	if p.bounds.Err != nil {
		c.Start, c.End = unknown, unknown
	}
	if p.failure != nil {
		c.Error = p.failure.Error()
	}
	for _, g := range p.gaps {
		if g.From, g.To = max(g.From, c.From), min(g.To, c.To); g.From < g.To {
			c.Gaps = append(c.Gaps, g)
		}
	}
	return c
}
