package core

import (
	"kvorum/internal/kafka"
	"kvorum/internal/planted"
)

// abandonedAfterMs is the age at which a leader deletes another broker's unfinished copy. A deposed leader stops its upload within seconds, and a
// restarted broker deletes its own copies, so this applies only to Apache Kafka brokers and to brokers that no longer host the partition.
const abandonedAfterMs = 3_600_000

// overdue reports whether an unfinished copy is so old that its upload has ended.
func (s Segment) overdue(nowMs int64) bool { return nowMs-s.EventMs >= abandonedAfterMs }

// Settling reports whether the segment's deletion started less than settleMs ago, by either broker's clock. A bucket can complete a request after the
// uploader has canceled it or died. The objects of an unfinished copy are therefore deleted twice, and the second deletion waits for such requests.
func (s Segment) Settling(nowMs, settleMs int64) bool {
	return s.State == DeleteStarted && max(nowMs-s.EventMs, s.EventMs-nowMs) < settleMs
}

// Uploader describes the broker that looks for abandoned copies.
type Uploader struct {
	Broker kafka.BrokerID
	Leads  bool
	// Copying is the segment that the broker is uploading, if any.
	Copying SegmentID
}

// Abandoned returns the unfinished copies that a replica may delete, by ascending start offset.
//
// The record that finishes a copy may still be in flight, and replicas delete their local segments as soon as it arrives. A copy is therefore deleted
// only after other segments hold all of its offsets.
func (c *Catalog) Abandoned(l Log, u Uploader, nowMs int64) []Segment {
	return c.selected(func(s Segment) bool {
		givenUp := s.Broker == u.Broker || u.Leads && s.overdue(nowMs)
		return s.State == CopyStarted && s.ID != u.Copying && givenUp &&
			(c.coveredEnd(l, max(s.Start, l.Start), s.Last+1) > s.Last || planted.Is(planted.DeleteUnreplacedCopy))
	})
}
