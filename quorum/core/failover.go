package core

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"kvorum/internal/kafka"
	"kvorum/internal/planted"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
	"kvorum/quorum/controller"
)

// This file acts on the brokers' fault reports. It fences a broker that neither the controller nor other brokers can reach, demotes a broker that is only
// partly broken, and restores preferred leaders afterward. docs/internals/design/0017-fast-failover.md explains each rule.

const (
	// faultCheckMs is the shortest interval between two evaluations of the reports, which bounds their cost if many brokers report.
	faultCheckMs = 50
	// rescanMs is how often all partitions are checked while the faults are unchanged. The scan finds new partitions and replicas that have rejoined an ISR.
	rescanMs = 1000
	// restoreIntervalMs is how often preferred leaders are restored after a probation.
	restoreIntervalMs = 2000
)

// failover is the active controller's soft state about faults. A standby holds only the reports.
type failover struct {
	reports    faultReports
	faults     controller.Faults
	probations probations
	// demoted maps each demoted broker to the reason. It is replaced, never modified.
	demoted map[kafka.BrokerID]string
	// deposedEnd is State.DeposedEnd. It is replaced, never modified.
	deposedEnd map[kafka.BrokerID]kafka.Offset
	// These are the times of the next evaluation, partition scan and restoration.
	checkAtMs, scanAtMs, restoreAtMs int64
}

func newFailover() failover { return failover{reports: faultReports{}, probations: probations{}} }

// stepFaultReport handles a ReportFaults request. The reply does not wait for a commit, because it reveals no state. A standby rejects the report, but
// remembers it and counts the false alarms, because the same fault or overload can also cause a controller failover.
func (c *Core) stepFaultReport(ev Request) {
	r, err := protocol.ReadFaultReport(ev.Body.(*protocol.DocumentRequest))
	if err != nil {
		c.out.Replies = append(c.out.Replies, Reply{ID: ev.ID, Err: err})
		return
	}
	c.recordWithdrawals(r)
	if b := cmp.Or(c.pending, c.committed()).Broker(r.Broker); c.cfg.Settings.FenceOnDeath && b.Active() && b.Epoch == r.Epoch {
		c.hangs.recordContact(r.Broker, c.now, c.cfg.Settings.SessionTimeoutMs)
		c.failover.reports.record(r, c.now)
	}
	if c.role != active {
		c.out.Replies = append(c.out.Replies, Reply{ID: ev.ID, Err: errcode.New(errcode.NotController, "%s", errcode.NotController.Message())})
		return
	}
	c.out.Replies = append(c.out.Replies, Reply{ID: ev.ID, Response: ev.Body.ResponseKind()})
}

// watchFaults evaluates the fault reports. Repeated reports and the session timer run the core often enough that it needs no timer of its own.
func (c *Core) watchFaults() {
	f := &c.failover
	if len(f.reports)+len(f.probations) == 0 || c.now < f.checkAtMs || c.transaction != nil || c.bytes > c.limits.pendingBytes {
		return
	}
	f.checkAtMs = c.now + faultCheckMs
	if f.reports.prune(cmp.Or(c.pending, c.committed()), c.now); c.role != active {
		return
	}
	if c.fenceUnreachable() {
		f.reports.prune(c.pending, c.now)
	}
	c.setFaults(c.confirmedFaults())
	if !f.faults.Empty() && c.now >= f.scanAtMs {
		f.scanAtMs = c.now + rescanMs
		d := controller.AvoidFaults(c.input(controller.Caller{}))
		if err := c.apply(d); err != nil {
			c.note(true, "failed to demote brokers: %v", err)
		} else if len(d.Records) > 0 {
			for id := range f.demoted {
				c.recordDeposition(id)
			}
		}
	}
	c.restoreLeaders()
}

// recordDeposition records that the latest queued decision fences or demotes a broker.
func (c *Core) recordDeposition(id kafka.BrokerID) {
	ends := map[kafka.BrokerID]kafka.Offset{id: c.next}
	for other, end := range c.failover.deposedEnd {
		if other != id && end > c.end() {
			ends[other] = end
		}
	}
	c.failover.deposedEnd, c.changed = ends, true
}

// nextFaultCheckMs returns the time of an evaluation that watchFaults has postponed, or 0.
func (c *Core) nextFaultCheckMs() int64 {
	if f := &c.failover; len(f.reports) > 0 && c.now < f.checkAtMs && c.now > f.checkAtMs-faultCheckMs {
		return f.checkAtMs
	}
	return 0
}

// fenceUnreachable fences the brokers that have failed a liveness check and that another broker cannot reach either. The broker in this process is not a
// witness, because it shares the controller's view of the network.
func (c *Core) fenceUnreachable() (fenced bool) {
	for _, id := range slices.Sorted(maps.Keys(c.hangs.brokers)) { // sorted for determinism
		b := c.hangs.brokers[id]
		if !c.pending.Broker(id).Active() || !b.checkFailed && !planted.Is(planted.FenceOnAccusation) {
			continue
		}
		witnessedMs := c.failover.reports.witnessedSilenceMs(id, c.local)
		witnessed := witnessedMs > 0 || planted.Is(planted.FenceWithoutWitness)
		if !witnessed || max(witnessedMs, c.now-b.lastContactMs) < b.timeoutMs || c.majoritySuspected(provenUnreachable) {
			continue
		}
		if c.fenceDead(id, b.epoch, provenUnreachable) {
			c.stats.FencedUnreachable++
			c.changed, fenced = true, true
		}
	}
	return fenced
}

// confirmedFaults derives the faults to act on from the reports.
func (c *Core) confirmedFaults() controller.Faults {
	reports, active, silent := c.failover.reports, 0, map[kafka.BrokerID]bool{}
	for b := range c.pending.Brokers() {
		if b.Active() {
			active++
			silent[b.ID] = c.hangs.silent(b.ID, c.now)
		}
	}
	var links map[controller.Link]bool
	if !c.alarms.suspended {
		links = reports.links(c.silenceTimeoutMs)
	}
	faults := isolate(links, silent, active/2, c.compareSuspects)
	faults.Disks, faults.Silent = reports.diskFaults(active/2), silent
	for _, r := range reports {
		faults.BrokerMinISR = max(faults.BrokerMinISR, r.MinISR)
	}
	return faults
}

// silenceTimeoutMs returns how long a broker must be unreachable before it is demoted. A paused broker looks unreachable, so its hang timeout applies.
func (c *Core) silenceTimeoutMs(id kafka.BrokerID) int64 {
	if c.hangs.late(id, c.now) {
		return c.hangs.brokers[id].timeoutMs
	}
	return cmp.Or(c.cfg.Settings.HangTimeoutMs, c.cfg.Settings.SessionTimeoutMs)
}

// compareSuspects orders the two brokers of a broken link, so that the greater one is demoted. That is the broker that was demoted last, so that a flapping
// link moves leadership only once.
func (c *Core) compareSuspects(a, b kafka.BrokerID) int {
	probations := c.failover.probations
	return cmp.Or(cmp.Compare(probations.isolatedMs(a), probations.isolatedMs(b)), cmp.Compare(a, b))
}

// setFaults replaces the confirmed faults and extends the probation of the demoted brokers.
func (c *Core) setFaults(faults controller.Faults) {
	f := &c.failover
	f.probations.update(c.pending, f.reports, c.now)
	for id := range faults.Disks {
		f.probations.recordFault(id, c.now)
	}
	for id := range faults.Isolated {
		f.probations.recordFault(id, c.now)
		f.probations[id].isolatedMs = c.now
	}
	if reflect.DeepEqual(faults, f.faults) {
		return
	}
	demoted := map[kafka.BrokerID]string{}
	for b := range c.pending.Brokers() {
		reason := demotionReason(faults, b.ID)
		if reason != "" {
			demoted[b.ID] = reason
		}
		switch {
		case reason == f.demoted[b.ID]:
		case reason != "":
			c.note(true, "demoting broker %d: %s", b.ID, reason)
		case b.Active():
			c.note(false, "broker %d is no longer demoted", b.ID)
		}
	}
	f.faults, f.demoted, f.scanAtMs, c.changed = faults, demoted, 0, true
}

// demotionReason explains why a broker is demoted. It returns "" if the broker is not.
func demotionReason(faults controller.Faults, id kafka.BrokerID) string {
	switch disks := faults.Disks[id]; {
	case len(disks.StalledDirs) > 0:
		return "the disk of one of its log directories is stalled"
	case disks.OutOfSpace():
		return "one of its log directories is out of disk space"
	case disks.Stalled:
		return "the disk of its metadata log is stalled or full"
	case !faults.Isolated[id]:
		return ""
	}
	var peers []kafka.BrokerID
	for l := range faults.Broken {
		if i := slices.Index(l[:], id); i >= 0 {
			peers = append(peers, l[1-i])
		}
	}
	slices.Sort(peers)
	if len(peers) == 1 {
		return fmt.Sprintf("its link to broker %d is down", peers[0])
	}
	return fmt.Sprintf("its links to brokers %v are down", peers)
}

// probationEndMs returns the time before which automatic leader balancing skips a broker.
func (c *Core) probationEndMs(id kafka.BrokerID) int64 {
	return c.failover.probations.endMs(id, c.cfg.BalanceIntervalMs)
}

// balanceLeaders is the periodic leader balancing.
func (c *Core) balanceLeaders(in controller.Input) (controller.Decision, bool) {
	return controller.BalanceLeaders(in, func(id kafka.BrokerID) bool { return c.now >= c.probationEndMs(id) })
}

// restoreLeaders returns leadership to the brokers whose probation has recently ended, unless auto.leader.rebalance.enable is false.
func (c *Core) restoreLeaders() {
	f := &c.failover
	recovered := func(id kafka.BrokerID) bool {
		endMs := c.probationEndMs(id)
		return endMs > 0 && endMs <= c.now && c.now < endMs+restoreWindowMs
	}
	if c.cfg.BalanceIntervalMs == 0 || c.now < f.restoreAtMs || !slices.ContainsFunc(slices.Collect(maps.Keys(f.probations)), recovered) {
		return
	}
	d, more := controller.BalanceLeaders(c.input(controller.Caller{}), recovered)
	if err := c.apply(d); err != nil {
		c.note(true, "failed to restore preferred leaders: %v", err)
	} else if len(d.Records) > 0 {
		c.note(false, "restoring the preferred leaders of %d partitions after a broker has recovered", len(d.Records))
	}
	if !more {
		f.restoreAtMs = c.now + restoreIntervalMs
	}
}
