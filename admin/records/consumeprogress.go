package records

import (
	"time"
)

// ConsumeProgress is the progress of a Read call.
type ConsumeProgress struct {
	// Records counts the records read, and Matched counts the records that passed the filter.
	Records, Matched int64
	// Time is the timestamp of the last record read.
	Time time.Time
	// Offsets is the number of offsets read, out of Total in the range. Total is 0 for an unbounded read. The number of records may be lower, because
	// compaction and transactions leave gaps.
	Offsets, Total int64
}

// reportProgress calls Progress, at most every 200 ms.
func (r *reading) reportProgress() {
	if r.Progress == nil || time.Since(r.lastReport) < 200*time.Millisecond {
		return
	}
	r.lastReport = time.Now()
	p := r.progress
	p.Matched, p.Total = int64(r.read), r.total
	if r.total > 0 {
		p.Offsets = r.total
		for topic, ends := range r.ends {
			for partition, end := range ends {
				p.Offsets -= max(end-r.next[topic][partition], 0)
			}
		}
	}
	r.Progress(p)
}
