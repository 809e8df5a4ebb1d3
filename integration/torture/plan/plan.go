// Package plan turns a seed into the layout and the schedule of a torture run, and shrinks a schedule that fails. It knows the steps only by their
// descriptions; package steps performs them.
package plan

import (
	"math/rand/v2"
	"time"
)

// Plan is everything that a seed decides. It is stored as JSON, and can be edited and run again.
type Plan struct {
	Seed   uint64
	Layout Layout
	Rounds []Round
}

// Layout is the topology and the features of a cluster. The zero value is the README's cluster.
type Layout struct {
	SeparateControllers bool // three controllers and three brokers, instead of three combined nodes
	FourthBroker        bool
	Racks               bool
	TwoLogDirs          bool
	HostNames           bool // the nodes find each other through DNS
	Tiered              bool
	Unflushed           bool // the cluster has opted out of flushing
	Balancer            bool // the balancer is in auto mode
	Mirror              bool
	Crowded             bool // the brokers' disks stay 50 to 97% full
}

// Round is a period of overlapping steps. After it, the cluster must converge, and is audited.
type Round struct {
	Length Seconds
	Steps  []Step
}

// Step is one fault or operator action.
type Step struct {
	Kind string
	// At counts from the start of the round. For is how long a fault lasts.
	At, For Seconds
	// Node selects one of the nodes that exist when the round starts, modulo their number.
	Node int
	// Seed decides the details, so that removing other steps does not change them.
	Seed uint32
}

// Rand returns the source of the step's details.
func (s Step) Rand() *rand.Rand { return rand.New(rand.NewPCG(uint64(s.Seed), 0)) }

// Seconds is a duration that is readable in JSON.
type Seconds float64

// Duration converts the value.
func (s Seconds) Duration() time.Duration { return time.Duration(float64(s) * float64(time.Second)) }

// Class says which steps may share a round. Together, the classes keep a round within the durability guarantee: an acknowledged record has two
// copies, and at most one of them is destroyed before the cluster has converged again.
type Class int

const (
	// Harmless steps destroy no data, and can affect any number of nodes.
	Harmless Class = iota
	// Damaging steps destroy or falsify the state of a node. In one round, they all affect the same node.
	Damaging
	// Exclusive steps use up the cluster's redundancy by themselves. A round has at most one, and then no damaging step.
	Exclusive
)

// Kind describes a kind of step to the generator.
type Kind struct {
	Name  string
	Class Class
	// Weight is the relative frequency within the class.
	Weight int
	// Longest limits Step.For. If it is zero, the step can last for the whole round.
	Longest Seconds
	// Restarts is true for a harmless step that ends a server process.
	Restarts bool
	// Needs reports whether the step is possible in a layout. If it is nil, the step is always possible.
	Needs func(Layout) bool
	// Excludes names the harmless kinds that must not share a round with this exclusive step.
	Excludes []string
}

// Pick returns a random element.
func Pick[T any](r *rand.Rand, among ...T) T { return among[r.IntN(len(among))] }
