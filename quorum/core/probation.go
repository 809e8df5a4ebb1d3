package core

import (
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
)

const (
	// firstProbationMs is how long a broker must be stable after a fault before it leads its preferred partitions again. The period doubles for each further
	// fault, up to leader.imbalance.check.interval.seconds.
	firstProbationMs = 30_000
	maxDoublings     = 8
	// restoreWindowMs is how long after the probation the controller keeps restoring the broker's leaderships as its replicas rejoin their ISRs. The
	// periodic leader balancing restores the rest.
	restoreWindowMs = 120_000
	// stableMs is how long a broker must be free of faults before its earlier faults no longer lengthen any timeout.
	stableMs = 600_000
)

// probations tracks the brokers that have recently failed. It has at most one entry per registered broker.
type probations map[kafka.BrokerID]*probation

type probation struct {
	faults   int
	faulty   bool
	faultyMs int64 // when the broker was last seen with a fault
	// isolatedMs is when a broken link was last attributed to the broker, or 0.
	isolatedMs int64
}

// recordFault records that a broker has a fault now.
func (ps probations) recordFault(id kafka.BrokerID, nowMs int64) {
	p := ps[id]
	if p == nil {
		p = &probation{}
		ps[id] = p
	}
	if !p.faulty {
		p.faults++
	}
	p.faulty, p.faultyMs = true, nowMs
}

// update ends the faults that are over. A fault lasts while the broker is fenced or appears in a report, even if the controller does not act on that report.
func (ps probations) update(img *image.Image, reports faultReports, nowMs int64) {
	for id, p := range ps {
		b := img.Broker(id)
		if p.faulty = p.faulty && (!b.Active() || reports.mention(id)); p.faulty {
			p.faultyMs = nowMs
		}
		if b == nil || nowMs-p.faultyMs >= stableMs {
			delete(ps, id)
		}
	}
}

// endMs returns the time at which a broker's probation ends, or 0 if it has none. limitMs is the longest probation.
func (ps probations) endMs(id kafka.BrokerID, limitMs int64) int64 {
	p := ps[id]
	if p == nil {
		return 0
	}
	return p.faultyMs + min(limitMs, firstProbationMs<<min(p.faults-1, maxDoublings))
}

// isolatedMs returns the time at which a broken link was last attributed to a broker, or 0.
func (ps probations) isolatedMs(id kafka.BrokerID) int64 {
	if p := ps[id]; p != nil {
		return p.isolatedMs
	}
	return 0
}
