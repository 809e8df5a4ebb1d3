package core

import "time"

const (
	// paceStep is the share of the throttle rate that one fetch requests.
	paceStep = 10 * time.Millisecond
	// minPacedBytes keeps a low rate from causing many tiny fetches.
	minPacedBytes = 64 << 10
	// maxPaceWait lets a higher rate take effect quickly. The replication quota enforces rates that need longer waits.
	maxPaceWait = time.Second
)

// Pace spreads the fetches of a throttled replica evenly over time. The replication quota limits only the average rate, and allows a second's worth of
// bytes in a burst, which delays the in-sync replicas that share the connection. Rates are in bytes per second. The zero value is ready to use.
type Pace struct {
	// requested is the size of the latest request.
	requested int
	// largestBatch and roundTrip raise the size of a request, because a smaller one would return no records, or could not reach the rate.
	largestBatch int
	roundTrip    time.Duration
	// dueAt is the time at which the rate allows the bytes that have been received.
	dueAt time.Time
	// caughtUp is true if the latest response reached the high watermark.
	caughtUp bool
}

// PacedResponse describes the response to a paced request.
type PacedResponse struct {
	// Bytes is the size of the records. CaughtUp is true if the replica's log has reached the leader's high watermark.
	Bytes              int
	CaughtUp           bool
	SentAt, ReceivedAt time.Time
}

// Request returns the number of bytes to request, which is at most limit.
func (p *Pace) Request(rate float64, limit int) int {
	p.requested = limit
	if !p.caughtUp {
		step := rate * max(paceStep, p.roundTrip).Seconds()
		p.requested = int(min(max(step, minPacedBytes, float64(p.largestBatch)), float64(limit)))
	}
	return p.requested
}

// Record returns how long to wait before the next request. A replica that has caught up does not wait, or a busy partition would always be ahead of it again
// and it would never join the ISR.
func (p *Pace) Record(rate float64, r PacedResponse) time.Duration {
	if r.Bytes > p.requested { // Only a single batch can exceed the requested size.
		p.largestBatch = r.Bytes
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
