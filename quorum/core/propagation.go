package core

import (
	"cmp"
	"slices"
	"time"

	"kvorum/internal/backoff"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
)

// The reply to a metadata change waits until every unfenced broker has applied the change. There are two sources for a broker's progress:
//   - Its Fetches show what it has received. It applies those records later, on another thread.
//   - A probe (ApiVersions) shows what it has applied, because Apache Kafka brokers report the offset of their metadata cache image in
//     finalized_features_epoch (KRaftMetadataCache.features).
//
// If a broker responds to probes, the controller uses the probed offset. Otherwise it uses the Fetch rule in stepFetched.
//
// kvorum brokers need neither. They fetch again only after applying what they have received, and mark their Fetches accordingly.

const (
	// minProbePauseMs and maxProbePauseMs bound the delay between a response and the next probe of the same broker while a reply is waiting for it.
	minProbePauseMs, maxProbePauseMs = 1, 10
	// brokersPerPauseMs increases the minimum delay in large clusters, which keeps the total below about 16,000 probes per second.
	brokersPerPauseMs = 16
	// eagerProbes is how many times an unresponsive broker is probed at intervals of eagerPauseMs. An Apache Kafka broker opens its listeners some time
	// after it is unfenced.
	eagerProbes, eagerPauseMs = 50, 100
	// maxLate is the number of consecutive waits in which a broker's probed offset may lag its fetch offset. After that, the responses are assumed to
	// come from another process, such as a broker of another cluster at the same address.
	maxLate = 3
	// maxStuck is the number of consecutive waits in which a broker may make no progress before replies stop waiting for it. Otherwise a broker that
	// still heartbeats while its disk is full or hung would delay every change by the maximum wait.
	maxStuck = 3
)

// probeBackoff applies after the eager probes have failed.
var probeBackoff = backoff.Schedule{Initial: 5 * time.Second, Max: time.Minute}

// observedBroker is a registered broker and its probe state.
type observedBroker struct {
	id       kafka.BrokerID
	epoch    kafka.BrokerEpoch
	unfenced bool // unfenced and applying the log; replies wait only for such brokers
	// endpoints are the endpoints that can be probed, in order of preference.
	endpoints []image.Endpoint

	// reportedEnd is the offset below which the broker has applied all records according to its Fetches. It is 0 if its Fetches do not report that.
	reportedEnd kafka.Offset

	answers  bool         // the latest probe succeeded
	applied  kafka.Offset // highest offset in a probe response; initially kafka.NoOffset
	inFlight bool         // at most one probe is in flight
	// discardInFlight is true if the result of the probe in flight must be ignored because it is too late.
	discardInFlight bool
	dueMs           int64 // earliest time of the next probe
	pauseMs         int64 // delay between the last response and dueMs
	failures        int   // failed probes since the broker was last caught up
	noted           bool  // the probe failure has been logged
	late            int   // waits that timed out on the broker since it was last caught up
	lateMs          int64 // when late was last incremented

	stuck   int          // consecutive waits that timed out with no progress by the broker
	stuckAt kafka.Offset // the broker's offset when stuck was last incremented
	stuckMs int64        // when stuck was last incremented
}

// endpoint returns the target of the next probe. Each failure rotates to the next endpoint.
func (b *observedBroker) endpoint() image.Endpoint { return b.endpoints[b.failures%len(b.endpoints)] }

// probeEndpoints returns the broker endpoints that can be probed, in order of preference. The preferred (inter-broker) listener comes first, and may
// use TLS if this node can authenticate to it. The listeners that serve ApiVersions without credentials follow. PLAINTEXT precedes SASL_PLAINTEXT,
// which needs a new connection for each probe.
func probeEndpoints(all []image.Endpoint, preferred string, canAuthenticate bool) []image.Endpoint {
	var out []image.Endpoint
	pick := func(want func(image.Endpoint) bool) {
		for _, e := range all {
			if want(e) {
				out = append(out, e)
			}
		}
	}
	uses := func(e image.Endpoint, p kafka.SecurityProtocol) bool { return e.At().Security == p }
	pick(func(e image.Endpoint) bool {
		return e.Name == preferred && (canAuthenticate || uses(e, kafka.Plaintext) || uses(e, kafka.SASLPlaintext))
	})
	pick(func(e image.Endpoint) bool { return e.Name != preferred && uses(e, kafka.Plaintext) })
	pick(func(e image.Endpoint) bool { return e.Name != preferred && uses(e, kafka.SASLPlaintext) })
	return out
}

// observedBrokers holds the brokers in the committed image, sorted by ID.
type observedBrokers struct {
	list  []*observedBroker
	image *image.Image
	// preferred is the name of the listener to probe if brokers have it. If canAuthenticate is true, that listener may require TLS.
	preferred       string
	canAuthenticate bool
}

// changed updates the list from the broker registrations in after. A broker's state is discarded when its broker epoch changes, because the new
// process starts from its own snapshot.
func (l *observedBrokers) changed(after *image.Image) {
	if l.image.SameBrokers(after) {
		return
	}
	l.image = after
	list := make([]*observedBroker, 0, len(l.list))
	for r := range after.Brokers() {
		b := l.find(r.ID, r.Epoch)
		if b == nil {
			b = &observedBroker{id: r.ID, epoch: r.Epoch, endpoints: probeEndpoints(r.Endpoints, l.preferred, l.canAuthenticate), applied: kafka.NoOffset}
		}
		// A broker in ZooKeeper mode follows control requests, not the log.
		b.unfenced = !r.Fenced && !r.IsMigratingZkBroker
		list = append(list, b)
	}
	l.list = list
}

// begin discards all probe results. It is called when this controller becomes active.
func (l *observedBrokers) begin() {
	for i, b := range l.list {
		l.list[i] = &observedBroker{id: b.id, epoch: b.epoch, unfenced: b.unfenced, endpoints: b.endpoints, applied: kafka.NoOffset}
	}
}

// recordFetch records the applied offset that a broker reports in its Fetch. A broker whose Fetch does not report one is probed, even if earlier
// Fetches did, because an older release may resume the same incarnation.
func (l *observedBrokers) recordFetch(ev Fetched) {
	switch b := l.byID(kafka.BrokerID(ev.Replica)); {
	case b == nil:
	case ev.Applied:
		b.reportedEnd = max(b.reportedEnd, ev.Offset)
	default:
		b.reportedEnd = 0
	}
}

// byID returns a broker, or nil if it is not registered.
func (l *observedBrokers) byID(id kafka.BrokerID) *observedBroker {
	if i, ok := slices.BinarySearchFunc(l.list, id, func(b *observedBroker, id kafka.BrokerID) int { return cmp.Compare(b.id, id) }); ok {
		return l.list[i]
	}
	return nil
}

// find returns a broker incarnation, or nil if it is not registered.
func (l *observedBrokers) find(id kafka.BrokerID, epoch kafka.BrokerEpoch) *observedBroker {
	if b := l.byID(id); b != nil && b.epoch == epoch {
		return b
	}
	return nil
}

// seenBy returns the offset below which a broker is considered to have applied the metadata. A probed offset is capped at the fetch offset: whichever
// process responded to the probe, the broker cannot have applied records that it has not fetched.
func (c *Core) seenBy(b *observedBroker) kafka.Offset {
	if b.id == c.local {
		return c.localEnd // reported directly by Applied events
	}
	if b.reportedEnd > 0 {
		return b.reportedEnd
	}
	p := c.replicas.progress[kafka.NodeID(b.id)]
	if b.answers {
		return min(b.applied+1, p.reached)
	}
	return p.passed
}

// seenByAll returns the offset below which every unfenced broker that is not stuck has applied the metadata. A broker that has never fetched from
// this controller counts as 0. If there are no such brokers, it returns the maximum offset.
func (c *Core) seenByAll() kafka.Offset {
	lowest := kafka.Offset(1<<63 - 1)
	for _, b := range c.brokers.list {
		if b.unfenced && !c.isStuck(b) {
			lowest = min(lowest, c.seenBy(b))
		}
	}
	return lowest
}

// isStuck reports whether replies have stopped waiting for a broker. They wait for it again as soon as it makes progress.
func (c *Core) isStuck(b *observedBroker) bool {
	if b.stuck >= maxStuck && c.seenBy(b) > b.stuckAt {
		b.stuck = 0
		c.note(false, "broker %d is applying metadata again; responses will wait for it", b.id)
	}
	return b.stuck >= maxStuck
}

// noteStuck is called when the wait for offset need times out. It increments the stuck count of each lagging broker, starting over if the broker has
// made progress since the previous wait.
func (c *Core) noteStuck(need kafka.Offset) {
	for _, b := range c.brokers.list {
		seen := c.seenBy(b)
		if !b.unfenced || seen >= need || b.stuck >= maxStuck || c.now < b.stuckMs+c.cfg.PropagationWaitMs {
			continue // replies that share a wait count only once
		}
		if seen > b.stuckAt {
			b.stuck = 0
		}
		b.stuck, b.stuckAt, b.stuckMs = b.stuck+1, seen, c.now
		if b.stuck == maxStuck {
			c.note(false, "broker %d is heartbeating but not applying metadata; responses no longer wait for it; check whether its disk is full or hung", b.id)
		}
	}
}

// wantsProbe reports whether a broker should be probed when its delay ends. A new broker is always probed, to learn whether it responds before a
// reply depends on it. After that, it is probed only while a reply is waiting.
func (c *Core) wantsProbe(b *observedBroker) bool {
	switch {
	case !b.unfenced || b.inFlight || len(b.endpoints) == 0 || b.id == c.local || b.reportedEnd > 0:
		return false
	case b.answers:
		return c.parked.waitsBetween(b.applied+1, c.replicas.progress[kafka.NodeID(b.id)].reached)
	case b.failures < eagerProbes:
		return true
	}
	return len(c.parked.propagating) > 0
}

// probe emits the probes that are due.
func (c *Core) probe() {
	if !c.probes() {
		return
	}
	for _, b := range c.brokers.list {
		if c.now >= b.dueMs && c.wantsProbe(b) {
			b.inFlight = true
			c.out.Probes = append(c.out.Probes, Probe{Broker: b.id, Epoch: b.epoch, Leader: c.epoch, Endpoint: b.endpoint()})
		}
	}
}

// probes reports whether this core probes brokers.
func (c *Core) probes() bool { return c.role == active && c.cfg.PropagationWaitMs > 0 }

// unprobed returns the number of brokers that are tracked by fetch offset because they do not respond to probes.
func (c *Core) unprobed() (n int) {
	if !c.probes() {
		return 0
	}
	for _, b := range c.brokers.list {
		if b.unfenced && !b.answers && b.reportedEnd == 0 && b.id != c.local {
			n++
		}
	}
	return n
}

// nextProbe returns the time at which probe must run next, or 0 if nothing is scheduled.
func (c *Core) nextProbe() (next int64) {
	if !c.probes() {
		return 0
	}
	for _, b := range c.brokers.list {
		if (next == 0 || b.dueMs < next) && c.wantsProbe(b) {
			next = b.dueMs
		}
	}
	return next
}

// stepProbed handles the outcome of a probe.
func (c *Core) stepProbed(ev Probed) {
	b := c.brokers.find(ev.Broker, ev.Epoch)
	if b == nil || c.role != active || ev.Leader != c.epoch {
		return // stale result from an earlier broker epoch or leader epoch
	}
	b.inFlight = false
	if b.discardInFlight {
		b.discardInFlight = false
		return
	}
	if ev.Problem != "" {
		c.probeFailed(b, ev.Problem)
		return
	}
	reached := c.replicas.progress[kafka.NodeID(b.id)].reached
	if ev.Applied < c.end() { // otherwise this loop has not read that far yet, and probes again
		if b.noted {
			c.note(false, "broker %d is reporting its applied metadata offset again", b.id)
		}
		c.changed = c.changed || !b.answers
		b.answers, b.noted, b.applied = true, false, max(b.applied, ev.Applied)
		if b.applied+1 >= reached {
			b.failures, b.late = 0, 0
		}
	}
	minimum := minProbePauseMs + int64(len(c.brokers.list))/brokersPerPauseMs
	if c.parked.waitsBetween(b.applied+1, reached) {
		b.pauseMs = min(max(2*b.pauseMs, minimum), max(maxProbePauseMs, minimum))
	} else {
		b.pauseMs = minimum
	}
	b.dueMs = c.now + b.pauseMs
}

// probeFailed falls back to the Fetch rule for a broker. The broker is probed frequently for a few seconds, rotating through its endpoints, and then
// with backoff.
func (c *Core) probeFailed(b *observedBroker, why string) {
	b.failures++
	if !b.noted && (b.answers || b.failures >= eagerProbes) {
		b.noted = true
		c.note(false, "broker %d does not report its applied metadata offset (%s); using its fetch offset instead", b.id, why)
	}
	c.changed = c.changed || b.answers
	b.answers = false
	b.dueMs = c.now + eagerPauseMs
	if b.failures >= eagerProbes {
		b.dueMs = c.now + probeBackoff.Delay(b.failures-eagerProbes+1).Milliseconds()
	}
}

// noteLate is called when the wait for offset need times out. It increments the late count of each broker that had fetched the records but not
// applied them.
func (c *Core) noteLate(need kafka.Offset) {
	for _, b := range c.brokers.list {
		if !b.unfenced || !b.answers || b.applied+1 >= need || c.replicas.progress[kafka.NodeID(b.id)].reached < need ||
			c.now < b.lateMs+c.cfg.PropagationWaitMs {
			continue // replies that share a wait count only once
		}
		b.late, b.lateMs = b.late+1, c.now
		if b.late >= maxLate {
			b.discardInFlight, b.failures = b.inFlight, max(b.failures, eagerProbes)
			c.probeFailed(b, "its applied offset stays behind its fetch offset")
		}
	}
}
