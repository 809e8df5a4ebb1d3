package history

import (
	"fmt"
	"slices"
	"sync"
	"time"
)

// AckType is the way a share group member acknowledged a record.
type AckType string

// The acknowledgement types, named as in Kafka's clients. Renewals do not end a delivery and are not recorded.
const (
	Accept  AckType = "accept"
	Release AckType = "release"
	Reject  AckType = "reject"
	// NoAck means that the member left or let the acquisition lock expire.
	NoAck AckType = "silence"
)

// Delivery is one delivery of a record to a share group member, with its outcome.
type Delivery struct {
	Member string
	At     Position
	Count  int // delivery count reported by the broker
	Polled time.Time
	Ack    AckType
	// Confirmed is when the member learned that the broker had accepted its acknowledgement. If it is zero, the member never received a confirmation,
	// but the broker may still have accepted the acknowledgement.
	Confirmed time.Time
}

// DeadLetter is the entry for a record in a dead-letter topic.
type DeadLetter struct {
	At       Position
	Count    int
	Rejected bool // false if the record reached the delivery limit instead
	Written  time.Time
}

// Shares is the delivery history of one share group. It is safe for concurrent use.
type Shares struct {
	limit int // delivery count limit
	mu    sync.Mutex
	all   map[Position][]Delivery
}

// NewShares returns an empty history for a group with the given delivery count limit.
func NewShares(limit int) *Shares { return &Shares{limit: limit, all: map[Position][]Delivery{}} }

// Delivered records a delivery after the member has finished with it.
func (h *Shares) Delivered(d Delivery) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.all[d.At] = append(h.all[d.At], d)
}

// Counts returns the number of deliveries by acknowledgement type and the number of confirmed deliveries by member.
func (h *Shares) Counts() (responses map[AckType]int, confirmed map[string]int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	responses, confirmed = map[AckType]int{}, map[string]int{}
	for _, deliveries := range h.all {
		for _, d := range deliveries {
			if responses[d.Ack]++; !d.Confirmed.IsZero() {
				confirmed[d.Member]++
			}
		}
	}
	return responses, confirmed
}

// Check returns the violations of a group that has finished all records up to the given end offsets. letters must hold all of the group's dead
// letters.
func (h *Shares) Check(ends map[int32]int64, letters []DeadLetter) []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	var out []string
	dead := map[Position]DeadLetter{}
	for _, l := range letters {
		dead[l.At] = l // duplicates are allowed: if a leader crashes after writing a dead letter, the next leader writes it again
		if !l.Rejected && l.Count != h.limit {
			out = append(out, fmt.Sprintf("early-death: %v was dead-lettered after %d of %d deliveries", l.At, l.Count, h.limit))
		}
	}
	for partition, end := range ends {
		for offset := range end {
			at := Position{partition, offset}
			letter, deadLettered := dead[at]
			out = append(out, h.checkOutcome(at, letter, deadLettered)...)
		}
	}
	for at, deliveries := range h.all {
		if at.Offset >= ends[at.Partition] {
			out = append(out, fmt.Sprintf("unwritten: %v was delivered but never produced", at))
		}
		out = append(out, h.checkRedeliveries(deliveries)...)
	}
	slices.Sort(out)
	return out
}

// Finished reports whether a member has tried to accept or reject a record.
func (h *Shares) Finished(at Position) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.ContainsFunc(h.all[at], func(d Delivery) bool { return d.Ack == Accept || d.Ack == Reject })
}

// CheckRedeliveries is the part of Check that is valid while the group is still consuming.
func (h *Shares) CheckRedeliveries() (out []string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, deliveries := range h.all {
		out = append(out, h.checkRedeliveries(deliveries)...)
	}
	slices.Sort(out)
	return out
}

// checkOutcome checks that a record's final state agrees with its acknowledgements.
func (h *Shares) checkOutcome(at Position, letter DeadLetter, deadLettered bool) (out []string) {
	done := deadLettered
	for _, d := range h.all[at] {
		switch {
		case d.Ack == Accept:
			done = true
			// The broker also confirms late acceptances of a record that is already finished.
			if deadLettered && !d.Confirmed.IsZero() && d.Confirmed.Before(letter.Written) {
				out = append(out, fmt.Sprintf("accepted-dead: %v was accepted by %s in delivery %d, but dead-lettered in delivery %d",
					at, d.Member, d.Count, letter.Count))
			}
		case d.Ack == Reject && !d.Confirmed.IsZero() && !deadLettered && !h.accepted(at):
			out = append(out, fmt.Sprintf("lost-letter: %v was rejected by %s in delivery %d, but not dead-lettered",
				at, d.Member, d.Count))
			done = true
		}
	}
	if !done {
		out = append(out, fmt.Sprintf("lost: %v was neither accepted nor dead-lettered: %v", at, h.all[at]))
	}
	return out
}

func (h *Shares) accepted(at Position) bool {
	return slices.ContainsFunc(h.all[at], func(d Delivery) bool { return d.Ack == Accept })
}

// checkRedeliveries compares the deliveries of one record. A delivery that was in flight when another member finished the record arrives late, and
// the broker confirms its acknowledgement without effect. That is allowed, and can be recognized by another delivery with a higher count.
func (h *Shares) checkRedeliveries(deliveries []Delivery) (out []string) {
	slices.SortFunc(deliveries, func(a, b Delivery) int { return a.Polled.Compare(b.Polled) })
	for i, b := range deliveries {
		if b.Count < 1 || b.Count > h.limit {
			out = append(out, fmt.Sprintf("beyond-limit: %v was delivered to %s with delivery count %d, but the limit is %d", b.At, b.Member, b.Count, h.limit))
		}
		overtaken := slices.ContainsFunc(deliveries, func(d Delivery) bool { return d.Count > b.Count && d.Polled.Before(b.Confirmed) })
		for _, a := range deliveries[:i] {
			if a.Confirmed.IsZero() || b.Confirmed.IsZero() || b.Polled.Before(a.Confirmed) || overtaken {
				continue
			}
			if a.Ack != Release {
				out = append(out, fmt.Sprintf("again: %v was finished (%s) by %s in delivery %d, but redelivered to %s in delivery %d",
					a.At, a.Ack, a.Member, a.Count, b.Member, b.Count))
			} else if a.Count == b.Count {
				out = append(out, fmt.Sprintf("miscount: %v was released by %s in delivery %d, but redelivered to %s with the same delivery count",
					a.At, a.Member, a.Count, b.Member))
			}
		}
	}
	return out
}
