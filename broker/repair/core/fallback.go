package core

import "slices"

// Condition is the state of a source's whole log. The values are sent to other replicas.
type Condition uint8

const (
	// Unreported means that the source cannot report its condition, as Apache Kafka cannot. It is presumed to be intact.
	Unreported Condition = iota
	// Sound means that the source knows of no corruption.
	Sound
	// Recovering means that the source may still repair a corrupt range from the other replicas as they are.
	Recovering
	// Stuck means that each corrupt range of the source waits for another replica or for an operator.
	Stuck
	// Unreachable means that the source has not responded. It is never sent.
	Unreachable
)

// MayBeSound reports whether the source has reported no corruption.
func (c Condition) MayBeSound() bool { return c == Sound || c == Unreported }

// Peer describes a source of a replica that has found no usable version of a range.
type Peer struct {
	InSync    bool
	Condition Condition
}

// Fallback is what ends the repair of a range that has no usable version.
type Fallback uint8

const (
	// Rebuild replaces the log with a copy of another one.
	Rebuild Fallback = iota
	// Wait means that another replica may change the situation.
	Wait
	// Escalate means that only an operator can end the repair.
	Escalate
)

// ChooseFallback asks for a copy only if there is a log to copy, because all replicas would otherwise wait for each other. Without one, the followers wait
// for the leader, which is where an operator can act. forced is true if the operator has declared that no intact log exists, which overrides a presumption.
func ChooseFallback(leads, forced bool, peers []Peer) Fallback {
	switch {
	case slices.Contains(peers, Peer{InSync: true, Condition: Sound}), !forced && slices.Contains(peers, Peer{InSync: true, Condition: Unreported}):
		return Rebuild
	case !leads || slices.ContainsFunc(peers, func(p Peer) bool { return p.Condition != Stuck }):
		return Wait
	}
	return Escalate
}
