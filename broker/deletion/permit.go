package deletion

import (
	"errors"
	"slices"

	"kvorum/internal/kafka"
	"kvorum/internal/planted"
)

// Confirmation states that a broker has applied all metadata that was committed when it requested the confirmation. Records that had expired before the
// request, under a config that is unchanged afterward, were therefore expired under the cluster's current config. A pause after the confirmation does not
// change that.
type Confirmation struct {
	// NowMs is a wall-clock time that had passed when the request was made.
	NowMs int64
	// MaxLagMs is how far one slow clock, or a correction of the clocks, can have put NowMs behind. A deadline that is stored must allow for it.
	MaxLagMs int64
	// Assumed is true if the active controller runs Apache Kafka. It confirms nothing, so the broker trusts its own image and clock.
	Assumed bool
}

// Clock is a reading of one node's wall clock.
type Clock struct {
	Node  kafka.NodeID
	NowMs int64
	// JumpMs is the part of NowMs that the node's monotonic clock contradicts.
	JumpMs int64
}

// Confirm returns the confirmation for a broker's own clock and the clocks that the active controller reported. All must have been read before the
// controller confirmed the metadata. The result is the latest time that two nodes have reached, so one fast clock expires nothing, and one slow clock among
// three delays nothing. A node that has no other clock to compare with trusts its own.
//
// A forward jump of a clock does not count as time that has passed, so that even a jump of all clocks expires nothing.
func Confirm(own Clock, reported []Clock) Confirmation {
	walls, steady := []int64{own.NowMs}, []int64{own.NowMs - own.JumpMs}
	for _, c := range reported {
		if c.Node != own.Node && !planted.Is(planted.TrustOwnClock) {
			walls, steady = append(walls, c.NowMs), append(steady, c.NowMs-c.JumpMs)
		}
	}
	slices.Sort(walls)
	slices.Sort(steady)
	second := max(len(walls)-2, 0)
	latestMs := walls[second]
	if len(walls) == 2 { // No third clock shows which one is right.
		latestMs = walls[1]
	}
	return Confirmation{NowMs: steady[second], MaxLagMs: latestMs - steady[second]}
}

// Permit allows the deletion of selected records that have expired by NowMs.
type Permit struct {
	NowMs int64
	// MaxLagMs is copied from the Confirmation.
	MaxLagMs int64
	// Confirmed is false if the deletion rests on the last known config. It then proves nothing to other replicas.
	Confirmed bool
	// Customary is true if the deletion is unconfirmed only because of ErrLegacyControllers. It is then normal, and compaction may use it too.
	Customary bool
}

// ErrLegacyControllers means that no controller has responded, and that those in the broker's image could not have confirmed anything. The broker then
// applies its last known configs, as Apache Kafka does. It gains no proof, because the controllers may have been upgraded since.
var ErrLegacyControllers = errors.New("no controller responds, and the last known controllers cannot confirm metadata")

// Permits issues the permits of one broker. The zero value is ready to use. It is not safe for concurrent use.
type Permits struct {
	// aheadMs is the time of the last confirmation minus the monotonic time at which it arrived. It is valid if known is true.
	aheadMs int64
	known   bool
}

// Confirmed returns the permit for a confirmation that arrived at the monotonic time steadyMs.
func (p *Permits) Confirmed(c Confirmation, steadyMs int64) Permit {
	p.aheadMs, p.known = c.NowMs-steadyMs, true
	return Permit{NowMs: c.NowMs, MaxLagMs: c.MaxLagMs, Confirmed: true}
}

// Unconfirmed returns the permit of a broker that could not obtain a confirmation. It returns false unless the disk is nearly full, in which case waiting
// would stop all writes. A clock that has jumped forward since the last confirmation does not count.
func (p *Permits) Unconfirmed(lowOnSpace bool, wallMs, steadyMs int64) (Permit, bool) {
	if planted.Is(planted.DeleteUnconfirmed) {
		return Permit{NowMs: wallMs, Confirmed: true}, true
	}
	if p.known {
		wallMs = min(wallMs, steadyMs+p.aheadMs)
	}
	return Permit{NowMs: wallMs}, lowOnSpace
}
