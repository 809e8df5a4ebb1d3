package core

import "time"

const (
	// paceStep is the share of the throttle rate that one fetch requests.
	paceStep = 10 * time.Millisecond
	// minPacedBytes keeps a low rate from causing many tiny fetches.
	minPacedBytes = 64 << 10
	// partialBatchFactor limits the discarded bytes, which count against the throttle, to a sixteenth of a response.
	partialBatchFactor = 16
	// maxPaceWait lets a higher rate take effect quickly. The replication quota enforces rates that need longer waits.
	maxPaceWait = time.Second
)

// Pace spreads the fetches of a throttled replica evenly over time. The replication quota limits only the average rate, and allows a second's worth of
// bytes in a burst, which delays the in-sync replicas that share the connection. Rates are in bytes per second. The zero value is ready to use.
type Pace struct {
	// requested is the size of the latest request.
	requested int
	// minBytes is the size that the partition's batches require of a request.
	minBytes int
	// roundTrip raises the size of the requests to a distant leader, which could not reach the rate otherwise.
	roundTrip time.Duration
	// dueAt is the time at which the rate allows the bytes that have been received.
	dueAt time.Time
	// caughtUp is true if the latest response reached the high watermark.
	caughtUp bool
}

// PacedResponse describes the response to a paced request.
type PacedResponse struct {
	// Bytes is the size of the records. It includes PartialBytes, the part of the last batch that an Apache Kafka leader sends and the follower discards.
	Bytes, PartialBytes int
	// CaughtUp is true if the replica's log has reached the leader's high watermark.
	CaughtUp           bool
	SentAt, ReceivedAt time.Time
}

// Request returns the number of bytes to request, which is at most limit.
func (p *Pace) Request(rate float64, limit int) int {
	p.requested = limit
	if !p.caughtUp {
		step := rate * max(paceStep, p.roundTrip).Seconds()
		p.requested = int(min(max(step, minPacedBytes, float64(p.minBytes)), float64(limit)))
	}
	return p.requested
}

// Record returns how long to wait before the next request. A replica that has caught up does not wait, or a busy partition would always be ahead of it again
// and it would never join the ISR.
func (p *Pace) Record(rate float64, r PacedResponse) time.Duration {
	switch {
	case r.Bytes > p.requested: // Only a single batch can exceed the requested size.
		p.minBytes = r.Bytes
	case r.Bytes == 0 && !r.CaughtUp: // The leader returns such a batch only for the first partition of a response.
		p.minBytes = 2 * p.requested
	default:
		p.minBytes = max(p.minBytes, partialBatchFactor*r.PartialBytes)
	}
	if p.caughtUp = r.CaughtUp; r.CaughtUp || r.Bytes == 0 {
		return 0
	}
	p.roundTrip = r.ReceivedAt.Sub(r.SentAt)
	// A request that was sent up to a step late does not postpone the following ones, so timer delays do not lower the rate.
	if earliest := r.SentAt.Add(-paceStep); p.dueAt.Before(earliest) {
		p.dueAt = earliest
	}
	seconds := min(float64(r.Bytes)/rate, maxPaceWait.Seconds())
	p.dueAt = p.dueAt.Add(time.Duration(seconds * float64(time.Second)))
	return max(p.dueAt.Sub(r.ReceivedAt), 0)
}
