package core

import (
	"cmp"
	"maps"
	"slices"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/protocol"
	"kvorum/quorum/controller"
)

const (
	// reportExpiryMs is how long a fault report is valid unless the broker repeats it.
	reportExpiryMs = 6 * protocol.FaultReportIntervalMs
	// confirmMs is how long a broker must keep reporting a fault before it leads to a demotion. Brokers notice the same fault up to one fetch wait apart,
	// and the controller needs all their reports to find the cause.
	confirmMs = 700
)

// faultReports holds the latest fault report of each active broker that observes a fault.
type faultReports map[kafka.BrokerID]*faultReport

type faultReport struct {
	protocol.FaultReport
	receivedMs int64
	// These are the times since which consecutive reports have listed each fault.
	unreachableSinceMs                map[kafka.BrokerID]int64
	stalledSinceMs, outOfSpaceSinceMs int64
}

// record replaces a broker's report.
func (rs faultReports) record(r protocol.FaultReport, nowMs int64) {
	old := rs[r.Broker]
	if old == nil || nowMs-old.receivedMs > reportExpiryMs {
		old = &faultReport{}
	}
	next := &faultReport{FaultReport: r, receivedMs: nowMs, unreachableSinceMs: map[kafka.BrokerID]int64{}}
	for _, p := range r.Unreachable {
		next.unreachableSinceMs[p.Broker] = cmp.Or(old.unreachableSinceMs[p.Broker], nowMs)
	}
	if r.Disks.Stalled {
		next.stalledSinceMs = cmp.Or(old.stalledSinceMs, nowMs)
	}
	if r.Disks.OutOfSpace() {
		next.outOfSpaceSinceMs = cmp.Or(old.outOfSpaceSinceMs, nowMs)
	}
	rs[r.Broker] = next
}

func (r *faultReport) confirms(sinceMs int64) bool {
	return sinceMs > 0 && r.receivedMs-sinceMs >= confirmMs
}

// prune drops expired reports, and everything from or about a broker incarnation that is not active or does not support fast failover.
func (rs faultReports) prune(img *image.Image, nowMs int64) {
	stale := func(id kafka.BrokerID, epoch kafka.BrokerEpoch) bool {
		b := img.Broker(id)
		return !b.Active() || b.Epoch != epoch || !b.SupportsFastFailover()
	}
	for id, r := range rs {
		r.Unreachable = slices.DeleteFunc(r.Unreachable, func(p protocol.UnreachablePeer) bool {
			drop := p.Broker == id || stale(p.Broker, p.Epoch)
			if drop {
				delete(r.unreachableSinceMs, p.Broker)
			}
			return drop
		})
		if r.Empty() || stale(id, r.Epoch) || nowMs-r.receivedMs > reportExpiryMs {
			delete(rs, id)
		}
	}
}

// witnessedSilenceMs returns the longest time for which a broker other than except has been unable to reach id, or 0 if no such broker reports it.
func (rs faultReports) witnessedSilenceMs(id, except kafka.BrokerID) (silentMs int64) {
	for witness, r := range rs {
		for _, p := range r.Unreachable {
			if p.Broker == id && witness != except {
				silentMs = max(silentMs, p.SilentMs)
			}
		}
	}
	return silentMs
}

// mention reports whether any report is from or about a broker.
func (rs faultReports) mention(id kafka.BrokerID) bool {
	return rs[id] != nil || rs.witnessedSilenceMs(id, kafka.NoLeader) > 0
}

// diskFaults returns the confirmed disk faults. Stalls are ignored if more than limit brokers report one, because they have a shared cause and the
// remaining brokers would soon stall too.
func (rs faultReports) diskFaults(limit int) map[kafka.BrokerID]protocol.DiskFaults {
	stalled := 0
	for _, r := range rs {
		if r.Disks.Stalled {
			stalled++
		}
	}
	faults := map[kafka.BrokerID]protocol.DiskFaults{}
	for id, r := range rs {
		switch {
		case r.confirms(r.stalledSinceMs) && stalled <= limit:
			faults[id] = r.Disks
		case r.confirms(r.outOfSpaceSinceMs):
			faults[id] = protocol.DiskFaults{Low: r.Disks.Low, Full: r.Disks.Full}
		}
	}
	return faults
}

// links returns the reported links. A link maps to true if it is confirmed, which also requires a silence of timeoutMs for the unreachable broker.
func (rs faultReports) links(timeoutMs func(kafka.BrokerID) int64) map[controller.Link]bool {
	links := map[controller.Link]bool{}
	for id, r := range rs {
		for _, p := range r.Unreachable {
			l := controller.NewLink(id, p.Broker)
			links[l] = links[l] || r.confirms(r.unreachableSinceMs[p.Broker]) && p.SilentMs >= timeoutMs(p.Broker)
		}
	}
	return links
}

// isolate attributes the links to brokers. It first chooses the silent brokers, which the controller cannot reach either, and then repeatedly the broker
// with the most links. A broker that accuses healthy peers is therefore blamed itself. Ties go to the greater broker according to compare.
//
// The result covers the chosen brokers that have a confirmed link, and is empty if more than limit brokers are chosen. isolate consumes links.
func isolate(links map[controller.Link]bool, silent map[kafka.BrokerID]bool, limit int, compare func(a, b kafka.BrokerID) int) controller.Faults {
	f := controller.Faults{Broken: map[controller.Link]bool{}, Isolated: map[kafka.BrokerID]bool{}}
	for chosen := 0; len(links) > 0; chosen++ {
		if chosen == limit {
			return controller.Faults{}
		}
		linksOf := map[kafka.BrokerID][]controller.Link{}
		for l := range links {
			linksOf[l[0]], linksOf[l[1]] = append(linksOf[l[0]], l), append(linksOf[l[1]], l)
		}
		suspects := slices.Collect(maps.Keys(linksOf))
		if slices.ContainsFunc(suspects, func(id kafka.BrokerID) bool { return silent[id] }) {
			suspects = slices.DeleteFunc(suspects, func(id kafka.BrokerID) bool { return !silent[id] })
		}
		worst := slices.MaxFunc(suspects, func(a, b kafka.BrokerID) int {
			return cmp.Or(cmp.Compare(len(linksOf[a]), len(linksOf[b])), compare(a, b))
		})
		confirmed := slices.ContainsFunc(linksOf[worst], func(l controller.Link) bool { return links[l] })
		for _, l := range linksOf[worst] {
			if delete(links, l); confirmed {
				f.Broken[l], f.Isolated[worst] = true, true
			}
		}
	}
	return f
}
