package controller

import (
	"slices"

	"kvorum/internal/kafka"
	"kvorum/internal/planted"
	"kvorum/metadatalog/image"
	"kvorum/protocol"
)

// A broker with a disk fault or a broken link still sends heartbeats, so it is not fenced. It is demoted instead: it loses the leaderships and the ISR
// memberships that other replicas can do without. See docs/internals/design/0017-fast-failover.md.

// Link is a pair of brokers, with the lower ID first.
type Link [2]kafka.BrokerID

// NewLink returns the link between two brokers.
func NewLink(a, b kafka.BrokerID) Link { return Link{min(a, b), max(a, b)} }

// Faults holds the reported faults on which the active controller acts. The zero value has none.
type Faults struct {
	// Broken is the set of links that do not work. Isolated contains one broker of each such link.
	Broken   map[Link]bool
	Isolated map[kafka.BrokerID]bool
	Disks    map[kafka.BrokerID]protocol.DiskFaults
	// Silent contains the brokers that the controller cannot reach but has not fenced. They are not elected and do not count toward the ISR floor.
	Silent map[kafka.BrokerID]bool
	// BrokerMinISR is the highest default min.insync.replicas among the reporting brokers.
	BrokerMinISR int
}

// Empty reports whether there is no fault.
func (f Faults) Empty() bool { return len(f.Broken) == 0 && len(f.Disks) == 0 }

// AvoidFaults moves leadership and shrinks ISRs so that as many partitions as possible accept acks=all writes despite in.Faults. It elects only in-sync
// replicas, and never shrinks an ISR below max(2, min.insync.replicas). A second call with the same faults changes nothing. The decision is not atomic.
func AvoidFaults(in Input) Decision {
	pass := newPartitionPass(in)
	pass.singleVisit = true
	for ref, part := range partitionsOf(in.Image, kafka.NoLeader) {
		// A leader that runs Apache Kafka would keep waiting for a follower that the controller has removed.
		if pass.needsFailover(part) && in.Image.Broker(part.Leader).SupportsFastFailover() {
			pass.avoidFaults(ref, part)
		}
	}
	return pass.decision()
}

func (p *partitionPass) needsFailover(part *image.Partition) bool {
	return p.impaired(part, part.Leader) || slices.ContainsFunc(part.ISR, func(id kafka.BrokerID) bool { return !p.canFollow(part, part.Leader, id) })
}

func (p *partitionPass) avoidFaults(ref partitionRef, part *image.Partition) {
	c := p.change(ref, part)
	best := p.leaderOption(c, part.Leader)
	for _, id := range part.Replicas {
		if !c.validLeader(id) || p.faults.Silent[id] {
			continue
		}
		if option := p.leaderOption(c, id); option.betterThan(best, part.Leader) {
			best = option
		}
	}
	c.isr, c.successor = best.isr, best.leader
	p.apply(ref, c)
}

// availability ranks the state of a partition under a possible leader, from worst to best.
type availability int8

const (
	leaderCannotWrite availability = iota
	// awaitsFollower means that acks=all writes wait for replica.lag.time.max.ms, because the ISR is too small to remove a failed follower early.
	awaitsFollower
	// leaderIsolated means that writes succeed, but some transaction coordinators cannot reach the leader.
	leaderIsolated
	available
)

// leaderOption is a possible leader with the ISR that it would have.
type leaderOption struct {
	leader       kafka.BrokerID
	isr          []kafka.BrokerID
	availability availability
}

// betterThan prefers higher availability, then the current leader, and then the larger ISR.
func (o leaderOption) betterThan(other leaderOption, current kafka.BrokerID) bool {
	if o.availability != other.availability {
		return o.availability > other.availability
	}
	return other.leader != current && len(o.isr) > len(other.isr)
}

func (p *partitionPass) leaderOption(c *partitionChange, leader kafka.BrokerID) leaderOption {
	part := c.old
	working := slices.DeleteFunc(slices.Clone(part.ISR), func(id kafka.BrokerID) bool { return !p.canFollow(part, leader, id) })
	running := len(slices.DeleteFunc(slices.Clone(working), func(id kafka.BrokerID) bool { return p.faults.Silent[id] }))
	switch {
	case !p.acceptsClientRecords(part, leader), p.faults.Disks[leader].Stalled && leader != part.Leader:
		return leaderOption{leader, part.ISR, leaderCannotWrite}
	case p.faults.Disks[leader].Stalled:
		// Another disk of the leader is stalled. The leader may still write, but might not follow a successor, so it stays if the ISR needs it.
		return leaderOption{leader, part.ISR, awaitsFollower}
	case len(working) < len(part.ISR) && running < p.isrFloor() && !planted.Is(planted.IgnoreISRFloor):
		return leaderOption{leader, part.ISR, awaitsFollower}
	case p.faults.Isolated[leader]:
		return leaderOption{leader, working, leaderIsolated}
	}
	return leaderOption{leader, working, available}
}

// isrFloor returns the smallest ISR that a demotion may leave. Without ELR, min.insync.replicas can be set on the brokers only, so their reports count too.
func (p *partitionPass) isrFloor() int {
	floor := max(2, p.topic.minISR)
	if _, set := p.img.ConfigValue(image.Resource{Type: image.ResourceTopic, Name: p.topic.topic.Name}, "min.insync.replicas"); !set {
		floor = max(floor, p.faults.BrokerMinISR)
	}
	return floor
}

// impaired reports whether a fault makes a replica a poor leader for the partition.
func (p *partitionPass) impaired(part *image.Partition, id kafka.BrokerID) bool {
	return p.faults.Isolated[id] || p.faults.Disks[id].Stalled || !p.acceptsClientRecords(part, id) ||
		slices.ContainsFunc(part.ISR, func(other kafka.BrokerID) bool { return p.faults.Broken[NewLink(id, other)] })
}

// canFollow reports whether a replica can fetch from a leader. A broker that has also lost the controller would not learn of a new leader.
func (p *partitionPass) canFollow(part *image.Partition, leader, id kafka.BrokerID) bool {
	disks := p.faults.Disks[id]
	return !disks.Stalled && !p.storedIn(part, id, disks.Full) && !p.faults.Broken[NewLink(leader, id)] &&
		!(p.faults.Silent[id] && p.faults.Isolated[id] && leader != part.Leader)
}

func (p *partitionPass) acceptsClientRecords(part *image.Partition, id kafka.BrokerID) bool {
	disks := p.faults.Disks[id]
	return !p.storedIn(part, id, disks.StalledDirs) && !p.storedIn(part, id, disks.Full) && !p.storedIn(part, id, disks.Low)
}

// storedIn reports whether a replica is in one of dirs. The metadata may not record its directory, in which case all of the broker's directories must match.
func (p *partitionPass) storedIn(part *image.Partition, id kafka.BrokerID, dirs []kafka.DirectoryID) bool {
	if len(dirs) == 0 {
		return false
	}
	b := p.img.Broker(id)
	return slices.Contains(dirs, part.Directory(id)) || b != nil && len(dirs) >= len(b.Directories)
}
