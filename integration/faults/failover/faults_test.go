//go:build processes && linux

package failover

import (
	"slices"
	"sync"
	"time"

	"kvorum/integration/kit/disk"
	"kvorum/integration/kit/network"
)

// slowDelay is the delay of a slow follower's packets.
const slowDelay = 150 * time.Millisecond

// fault is one row of the failover table.
type fault struct {
	name, title string
	inject      func(*testbed, target)
	// active makes the active controller fail too. Among six processes, it fails together with one broker.
	active bool
	// only is the only topology that can have the fault, if it is set.
	only string
	// goal is the outage above which a benchmark round saves its logs.
	goal time.Duration
	// onset is how long the fault may take to affect the load. No observation is shorter.
	onset time.Duration
	// maxLatency is set for a fault that slows operations down instead of blocking them. See window.maxLatency.
	maxLatency time.Duration
}

var faults = []fault{
	{name: "kill", title: "Process killed, not the active controller", inject: kill, goal: 300 * time.Millisecond},
	{name: "kill-active", title: "Process killed, active controller", inject: kill, active: true, goal: time.Second},
	{name: "hang-active", title: "Process hangs, active controller", inject: hang, active: true, goal: 2 * time.Second},
	{name: "vanish", title: "Machine vanishes, not the active controller", inject: vanish, goal: 2 * time.Second},
	{name: "vanish-active", title: "Machine vanishes, active controller", inject: vanish, active: true, goal: 2 * time.Second},
	{name: "isolate", title: "Machine reaches only clients, not the active controller", inject: isolate, goal: 2 * time.Second},
	{name: "isolate-active", title: "Machine reaches only clients, active controller", inject: isolate, active: true, goal: 2 * time.Second},
	{name: "stall", title: "Disk stalls, not the active controller", inject: stall, goal: 6 * time.Second},
	{name: "stall-active", title: "Disk stalls, active controller", inject: stall, active: true, goal: 6 * time.Second},
	{name: "full", title: "Disk is full", inject: fill, goal: 2 * time.Second, onset: 5 * time.Second},
	{name: "cut-follower", title: "Leader and one follower cannot reach each other", inject: cutFollower, goal: 3 * time.Second},
	{name: "cut-followers", title: "Leader reaches the controllers but no follower", inject: cutFollowers, only: sixProcesses, goal: 3 * time.Second},
	{name: "cut-controller", title: "Active controller and one node cannot reach each other", inject: cutController, only: reference,
		goal: 3 * time.Second, onset: 12 * time.Second},
	// This cut does not affect replication, so the load may notice nothing until the broker's session expires.
	{name: "cut-controller", title: "Active controller and one broker cannot reach each other", inject: cutController, only: sixProcesses,
		goal: 3 * time.Second, onset: 12 * time.Second},
	{name: "slow", title: "One follower is 150 ms slower: time until latency recovers", inject: slowDown, goal: 10 * time.Second, maxLatency: slowDelay},
}

// target holds the machines that a fault involves.
type target struct {
	broker     *machine   // the broker that fails
	follower   *machine   // another broker, which is not the active controller
	controller *machine   // the active controller
	victims    []*machine // broker, and controller if it fails too
}

// chooseTarget chooses the machines for a fault. Successive values of choice rotate through the eligible brokers.
func (b *testbed) chooseTarget(active bool, choice int) target {
	controller := b.active()
	others := without(b.brokers, controller)
	at := target{broker: others[choice%len(others)], follower: others[(choice+1)%len(others)], controller: controller}
	if active && controller.client != "" {
		at.broker = controller
	}
	at.victims = []*machine{at.broker}
	if active && at.broker != controller {
		at.victims = append(at.victims, controller)
	}
	b.note("target: broker %d, follower %d, active controller %d", at.broker.id, at.follower.id, controller.id)
	return at
}

// measure injects a fault and observes the probes until they resume or the limit expires. It leaves the fault in place.
func (b *testbed) measure(f fault, choice int, probes []*probe, limit time.Duration) outcome {
	at := b.chooseTarget(f.active, choice)
	if f.maxLatency > 0 { // Observe only the operations in which the slow broker is a follower.
		probes = slices.DeleteFunc(slices.Clone(probes), func(p *probe) bool { return p.kind == transactionKind || b.leaders.of(p.partition) == at.broker.id })
	}
	w := window{start: time.Now(), minimum: max(f.onset, envDuration(b.t, "KVORUM_HOLD", 0)), limit: limit, maxLatency: f.maxLatency}
	b.inject(f, at)
	o := w.observe(probes)
	b.note("observed %v", o)
	return o
}

func (b *testbed) inject(f fault, at target) {
	b.note("injecting %s", f.name)
	f.inject(b, at)
	b.note("injected %s", f.name)
}

// repair ends all faults. It restarts only the nodes that a fault has killed.
func (b *testbed) repair() {
	b.note("repairing")
	for _, m := range b.machines {
		m.image.Thaw()
		m.image.Free()
		m.Resume()
		if m.killed {
			m.killed = false
			m.Start(b.t)
		}
	}
	b.network.Heal()
}

func kill(_ *testbed, at target) {
	var killing sync.WaitGroup
	for _, m := range at.victims {
		m.killed = true
		killing.Go(m.Kill)
	}
	killing.Wait()
}

func hang(_ *testbed, at target) {
	for _, m := range at.victims {
		m.Pause()
	}
}

func stall(_ *testbed, at target) {
	var images []*disk.Image
	for _, m := range at.victims {
		images = append(images, m.image)
	}
	disk.Freeze(images...)
}

func fill(_ *testbed, at target) { at.broker.image.Fill() }

func vanish(b *testbed, at target) {
	b.cut(at.victims, append([]*machine{{host: network.Outside}}, b.machines...)...)
}

func isolate(b *testbed, at target) { b.cut(at.victims, b.machines...) }

func cutFollower(b *testbed, at target) { b.cut(at.victims, at.follower) }

func cutFollowers(b *testbed, at target) { b.cut(at.victims, b.brokers...) }

func cutController(b *testbed, at target) { b.cut(at.victims, at.controller) }

func slowDown(b *testbed, at target) {
	b.impair(network.Impairment{Delay: slowDelay}, links(at.victims, b.machines))
}

// cut drops the packets between two sets of machines, in both directions.
func (b *testbed) cut(victims []*machine, others ...*machine) {
	b.network.CutLinks(append(links(victims, others), links(others, victims)...)...)
}

func (b *testbed) impair(impairment network.Impairment, links []network.Link) {
	if b.relay == nil {
		b.relay = b.network.StartRelay()
	}
	b.relay.Impair(impairment, links...)
}

func links(sources, destinations []*machine) (all []network.Link) {
	for _, from := range sources {
		for _, to := range without(destinations, from) {
			all = append(all, network.Link{From: from.host, To: to.host})
		}
	}
	return all
}

func without(machines []*machine, excluded *machine) []*machine {
	return slices.DeleteFunc(slices.Clone(machines), func(m *machine) bool { return m == excluded })
}
