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

// A broker that is overloaded looks hung or unreachable. Fencing or demoting it changes many partitions, and every other broker must apply those changes. If
// the other brokers are overloaded too, they become the next suspects, and the cluster never recovers. The controller recognizes that state by its false
// alarms: suspicions that end without a restart before the session timeout. A real failure causes none while it lasts, however many brokers it affects.
//
// docs/internals/design/0017-fast-failover.md explains each rule.

const (
	// Fast failover is suspended after minFalseAlarms independent false alarms within falseAlarmWindowMs. A large cluster has more unrelated incidents, so
	// it also needs one false alarm per brokersPerFalseAlarm brokers.
	minFalseAlarms       = 4
	brokersPerFalseAlarm = 20
	falseAlarmWindowMs   = 30_000
	// firstSuspensionMs is how long a suspension outlasts the false alarms. It exceeds firstProbationMs, because restoring the preferred leaders is another
	// burst of changes. The period doubles, up to stableMs, for a suspension that starts within stableMs of the previous one.
	firstSuspensionMs = 60_000
)

// falseAlarms decides when fast failover is suspended. It is retained when the controller's role changes.
type falseAlarms struct {
	// recent holds the independent false alarms. No broker appears in two of them, so one broker with a flapping network counts once, not once per peer.
	recent []falseAlarm
	// accusations holds the latest report of each registered broker that has sent one. pruned is the image with which it was last compared, or nil.
	accusations map[kafka.BrokerID]accusation
	pruned      *image.Image
	// untilMs is the end of the latest suspension, and periodMs is its period. Both are 0 before the first.
	untilMs, periodMs int64
	// suspended is true while this controller is active and the suspension lasts.
	suspended bool
}

type accusation struct {
	epoch      kafka.BrokerEpoch // of the reporting broker
	peers      []protocol.UnreachablePeer
	receivedMs int64
}

type falseAlarm struct {
	brokers controller.Link // the same broker twice if the controller itself suspected it
	atMs    int64
}

// record records a false alarm in a cluster of the given size, and starts or extends the suspension if there are enough of them.
func (f *falseAlarms) record(brokers controller.Link, clusterSize int, nowMs int64) {
	f.recent = slices.DeleteFunc(f.recent, func(a falseAlarm) bool { return nowMs-a.atMs >= falseAlarmWindowMs })
	related := func(a falseAlarm) bool {
		return slices.Contains(a.brokers[:], brokers[0]) || slices.Contains(a.brokers[:], brokers[1])
	}
	switch i := slices.IndexFunc(f.recent, related); {
	case i < 0:
		f.recent = append(f.recent, falseAlarm{brokers, nowMs})
	case !slices.ContainsFunc(f.recent[i+1:], related):
		// The brokers are replaced together with the time. One flapping broker would otherwise keep the false alarms of all its peers from expiring.
		f.recent[i] = falseAlarm{brokers, nowMs}
	}
	switch {
	case len(f.recent) < max(minFalseAlarms, clusterSize/brokersPerFalseAlarm):
		return
	case nowMs < f.untilMs:
	case f.untilMs > 0 && nowMs-f.untilMs < stableMs:
		f.periodMs = min(2*f.periodMs, stableMs)
	default:
		f.periodMs = firstSuspensionMs
	}
	f.untilMs = nowMs + f.periodMs
}

// withdrawn stores a broker's report, and returns the peers that the previous report of the same incarnation listed and this one does not. It ignores the
// peers that are not watched, so it stores at most one entry per registered broker.
func (f *falseAlarms) withdrawn(r protocol.FaultReport, watched func(kafka.BrokerID, kafka.BrokerEpoch) bool, nowMs int64) []protocol.UnreachablePeer {
	previous, next := f.accusations[r.Broker], accusation{epoch: r.Epoch, receivedMs: nowMs}
	listed := map[kafka.BrokerID]bool{}
	for _, p := range r.Unreachable {
		if !listed[p.Broker] && watched(p.Broker, p.Epoch) {
			listed[p.Broker], next.peers = true, append(next.peers, p)
		}
	}
	f.accusations[r.Broker] = next
	if previous.epoch != r.Epoch || nowMs-previous.receivedMs > falseAlarmWindowMs {
		return nil
	}
	return slices.DeleteFunc(previous.peers, func(p protocol.UnreachablePeer) bool { return listed[p.Broker] || !watched(p.Broker, p.Epoch) })
}

// recordWithdrawals records a false alarm for each peer that a broker no longer reports as unreachable, unless the peer was fenced or either broker has
// restarted. Peers without fast failover do not count, because the controller never acts on reports about them.
func (c *Core) recordWithdrawals(r protocol.FaultReport) {
	img := cmp.Or(c.pending, c.committed())
	watched := func(id kafka.BrokerID, epoch kafka.BrokerEpoch) bool {
		b := img.Broker(id)
		return b.Active() && b.Epoch == epoch && b.SupportsFastFailover()
	}
	if !c.cfg.Settings.FenceOnDeath || !watched(r.Broker, r.Epoch) {
		return
	}
	for _, p := range c.alarms.withdrawn(r, watched, c.now) {
		if p.SilentMs < c.cfg.Settings.SessionTimeoutMs {
			c.alarms.record(controller.NewLink(r.Broker, p.Broker), img.BrokerCount(), c.now)
		}
	}
}

// watchFalseAlarms records the brokers that have responded after this controller suspected them, ends a suspension that has expired, and announces the
// changes. The session timer runs the active controller often enough that it needs no timer of its own.
func (c *Core) watchFalseAlarms() {
	f := &c.alarms
	for _, id := range c.hangs.takeRecovered() {
		f.record(controller.NewLink(id, id), c.pending.BrokerCount(), c.now)
	}
	if brokersChanged(&f.pruned, c.committed()) {
		maps.DeleteFunc(f.accusations, func(id kafka.BrokerID, _ accusation) bool { return c.committed().Broker(id) == nil })
	}
	suspended := c.role == active && c.now < f.untilMs
	if suspended == f.suspended {
		return
	}
	f.suspended, c.changed = suspended, true
	if suspended {
		c.note(true, "suspending fast failover: many brokers appeared to be down and then responded; check the brokers for CPU or network overload; until "+
			"that has stopped for %d s, a broker is fenced only if it crashes or its session expires, and is not demoted for a broken link", f.periodMs/1000)
	} else if c.role == active {
		c.note(false, "resuming fast failover")
	}
}
