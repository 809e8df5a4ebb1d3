package cluster

import (
	"slices"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/protocol"
	quorum "kvorum/quorum/core"
)

// This file checks the invariants of fast failover:
//
//	NoFalseAccusation    a broker reports a peer as unreachable only after a probe of that peer has failed
//	CorroboratedSilence  a broker is fenced as unreachable only if the controller and another broker have both failed to reach it
//	ISRFloor             only fencing and replica.lag.time.max.ms leave fewer than max(2, min.insync.replicas) replicas in sync
//	DeposedLeaderWaits   a leader that was deposed more than a lease ago acknowledges no acks=1 record without its followers

// silenceEvidence is what one controller has been told about one broker.
type silenceEvidence struct {
	dialFailed bool
	accusedAt  int64
}

// partitionVersion identifies one state of a partition.
type partitionVersion struct {
	name  kafka.TopicPartition
	epoch kafka.PartitionEpoch
}

func (b *Broker) checkAccusations() {
	for _, p := range b.monitor.detector.Unreachable(b.w.Now) {
		if !b.monitor.probeFailed[p.Broker] {
			b.w.Failf("NoFalseAccusation", "broker %d reports broker %d as unreachable, but none of its probes failed", b.ID, p.Broker)
		}
	}
}

// recordEvidence records what an event shows about a broker.
func (c *controllerNode) recordEvidence(ev quorum.Event) {
	switch ev := ev.(type) {
	case quorum.Dialed:
		e := &c.evidence[ev.Broker]
		e.dialFailed = e.dialFailed || !ev.Answers[0].Responded
	case quorum.Fetched:
		if ev.Steady {
			c.evidence[ev.Replica].dialFailed = false
		}
	case quorum.Request:
		if req, ok := ev.Body.(*protocol.DocumentRequest); ok {
			r, _ := protocol.ReadFaultReport(req)
			for _, p := range r.Unreachable {
				c.evidence[p.Broker].accusedAt = c.w.Now
			}
		}
	}
}

// checkFailover checks one step of the active controller.
func (c *controllerNode) checkFailover(was, is *quorum.State) {
	if len(is.Demoted) > len(was.Demoted) {
		c.w.Event("broker demoted")
		c.w.Tracef("controller %d demotes %v", c.id, is.Demoted)
	}
	if is.Stats.FencedHanging+is.Stats.FencedUnreachable > was.Stats.FencedHanging+was.Stats.FencedUnreachable {
		c.silentFencingAt = c.w.Now
	}
	if is.Stats.FencedUnreachable > was.Stats.FencedUnreachable {
		c.w.Event("fenced as unreachable")
		if !slices.ContainsFunc(c.evidence[:], func(e silenceEvidence) bool { return e.dialFailed && c.w.Now-e.accusedAt < sessionMs }) {
			c.w.Failf("CorroboratedSilence", "controller %d fenced a broker as unreachable on this evidence: %+v", c.id, c.evidence)
		}
	}
	// If decisions are split, a partition can change before the record that fences the broker.
	if c.w.Plan.FastFailover && c.w.Plan.BatchRecords == 0 && was.Image.SameBrokers(is.Image) {
		c.checkFloor(was.Image, is.Image)
	}
}

func (c *controllerNode) checkFloor(was, is *image.Image) {
	for _, name := range allPartitions() {
		old, now := PartitionIn(was, name), PartitionIn(is, name)
		if old == nil || now == nil || now.PartitionEpoch != old.PartitionEpoch+1 || len(now.ISR) >= len(old.ISR) ||
			!slices.Equal(old.Replicas, now.Replicas) || c.w.lagShrinks[partitionVersion{name, old.PartitionEpoch}] {
			continue
		}
		if len(now.ISR) < 2 { // min.insync.replicas is at most 2
			c.w.Failf("ISRFloor", "the ISR of %s shrank from %v to %v, although no broker was fenced or lagged for long", name, old.ISR, now.ISR)
		}
	}
}

// checkLease checks how a leader would respond to its next record, which no follower has yet.
func (p *Replica) checkLease() {
	w := p.w
	// A quorum recovery can move the metadata log back.
	if w.Plan.Quorums || !p.Deposed() {
		return
	}
	if p.deposedAt == 0 {
		p.deposedAt = w.Now
	}
	running := func(id kafka.BrokerID) bool { return id != p.Broker.ID && !p.Broker.monitor.probeRefused[id] }
	if w.Now-p.deposedAt <= unreachableMs || !slices.ContainsFunc(p.Leader.ISR(), running) {
		return
	}
	if w.Event("acks=1 withheld by a deposed leader"); p.acknowledgesAlone(p.Leader.End() + 1) {
		w.Failf("DeposedLeaderWaits", "broker %d acknowledges acks=1 records for %s %d ms after it was deposed", p.Broker.ID, p.Name, w.Now-p.deposedAt)
	}
}
