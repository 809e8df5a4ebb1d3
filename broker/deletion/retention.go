package deletion

import "kvorum/internal/planted"

// Unlimited is the value of a retention limit that deletes nothing. Any negative value has the same effect.
const Unlimited = -1

// Policy is the retention that applies to a log.
type Policy struct {
	// Ms and Bytes are Unlimited if cleanup.policy lacks delete, or if retention is suspended.
	Ms, Bytes int64
	// Basis holds the values that the policy takes from this broker's own defaults.
	Basis Defaults
}

// Defaults holds the retention defaults of one broker, from server.properties or from its own dynamic configs. A controller cannot confirm that the other
// brokers have the same, so a replica accepts another's retention only if its own defaults would have deleted as much.
//
// As the Basis of a policy, it omits what the topic or the cluster specifies: Ms and Bytes are then Unlimited, and Delete is false.
type Defaults struct {
	Ms, Bytes int64
	// Delete is true if the default cleanup policy includes delete.
	Delete bool
}

// noBasis is the Basis of a policy that takes nothing from a broker's own defaults.
var noBasis = Defaults{Ms: Unlimited, Bytes: Unlimited}

// Accepts reports whether a broker with these defaults deletes everything that a policy with the given basis does.
func (d Defaults) Accepts(basis Defaults) bool {
	within := func(own, other int64) bool { return other < 0 || 0 <= own && own <= other }
	return within(d.Ms, basis.Ms) && within(d.Bytes, basis.Bytes) && (d.Delete || !basis.Delete) || planted.Is(planted.AcceptShorterDefaults)
}

// Segments describes consecutive segments that end with the active segment.
type Segments interface {
	Len() int
	Bytes(i int) int64
	// WrittenMs returns the time of a segment's latest record. Finding it may take I/O.
	WrittenMs(i int) (int64, error)
}

// CountExpired returns the number of leading segments that have expired, which is at most limit. It applies the size limit, and then the time limit to the
// segments that remain (UnifiedLog.deleteOldSegments in Apache Kafka).
func (p Policy) CountExpired(s Segments, limit int, nowMs int64) (n int, err error) {
	var rest int64
	for i := range s.Len() {
		rest += s.Bytes(i)
	}
	for ; n < limit && p.ExceededBy(rest-s.Bytes(n)); n++ {
		rest -= s.Bytes(n)
	}
	for ; n < limit && p.Ms >= 0; n++ {
		if writtenMs, err := s.WrittenMs(n); err != nil || !p.TooOld(writtenMs, nowMs) {
			return n, err
		}
	}
	return n, nil
}

// ExceededBy reports whether the size limit expires the records that are followed by the given number of bytes.
func (p Policy) ExceededBy(laterBytes int64) bool { return p.Bytes >= 0 && laterBytes >= p.Bytes }

// TooOld reports whether the time limit expires a record.
func (p Policy) TooOld(writtenMs, nowMs int64) bool { return p.Ms >= 0 && nowMs-writtenMs > p.Ms }

// toleratedLeadMs is the default of message.timestamp.after.max.ms, so a producer that the defaults accept causes no warning.
const toleratedLeadMs = 3_600_000

// BlockedBy reports whether the time of the oldest segment is so far in the future that an operator should know about the delay of the time limit.
func (p Policy) BlockedBy(writtenMs, nowMs int64) bool {
	return p.Ms >= 0 && writtenMs > nowMs+toleratedLeadMs
}
