package balancer

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	api "kvorum/protocol/balancer"
)

// assessment is the balancer's judgment of the brokers, and its reasons not to start moves. The maps and the slice are replaced, never modified.
type assessment struct {
	// states and deadlines have an entry for each registered broker.
	states    map[kafka.BrokerID]api.BrokerState
	deadlines map[kafka.BrokerID]dirDeadline
	holds     []api.Hold

	// current is false if an input has changed. expiresMs is when the passing of time changes the result, or 0.
	current   bool
	expiresMs int64
	cluster   clusterConditions
	// recoveringSinceMs is when the unclean recoveries in progress began.
	recoveringSinceMs int64
}

// clusterConditions holds the inputs of an assessment that are cheap enough to compare in every step.
type clusterConditions struct {
	Conditions
	migrating bool
}

// stateOf returns the state of a broker. A broker that is not registered is lost.
func stateOf(states map[kafka.BrokerID]api.BrokerState, id kafka.BrokerID) api.BrokerState {
	if state, registered := states[id]; registered {
		return state
	}
	return api.BrokerLost
}

func (b *Balancer) isLost(id kafka.BrokerID) bool {
	return stateOf(b.assessment.states, id) == api.BrokerLost
}

// assess brings the assessment up to date.
func (b *Balancer) assess() {
	before, now := b.assessment, b.in.NowMs
	cluster := clusterConditions{Conditions: b.conditions, migrating: b.in.Migrating()}
	if before.current && cluster == before.cluster && (before.expiresMs == 0 || now < before.expiresMs) {
		return
	}
	a := &b.assessment
	*a = assessment{current: true, cluster: cluster, recoveringSinceMs: before.recoveringSinceMs}
	if !before.cluster.Recovering {
		a.recoveringSinceMs = now
	}
	b.assessBrokers()
	b.assessDirectories()
	b.holdForOperator()
	b.holdForCluster()
	b.holdForRestarts()
	b.holdForOutage()
	b.holdForMeasurements()
	if before.states != nil && !maps.Equal(before.states, a.states) || b.directoriesOutdatePlan(before.deadlines) {
		b.invalidatePlan(b.settings.sampleMs())
	}
	if len(a.holds) == 0 && len(before.holds) > 0 {
		b.startSoon()
	}
	b.logHolds(before.holds)
	b.view = nil
}

func (b *Balancer) assessBrokers() {
	a := &b.assessment
	a.states = make(map[kafka.BrokerID]api.BrokerState, b.in.Image.BrokerCount())
	for broker := range b.in.Image.Brokers() {
		downMs := b.history.brokers[broker.ID].downMs
		switch lostMs := downMs + b.settings.BrokerDownMs; {
		case broker.Active():
			a.states[broker.ID] = api.BrokerUp
		case !broker.Fenced:
			a.states[broker.ID] = api.BrokerShuttingDown
		case b.in.NowMs < lostMs && !b.waived(downMs):
			a.states[broker.ID], a.expiresMs = api.BrokerDown, earliest(a.expiresMs, lostMs)
		default:
			a.states[broker.ID] = api.BrokerLost
		}
	}
}

// hold adds a hold, unless it has expired or an operator has ended it.
func (b *Balancer) hold(h api.Hold, format string, args ...any) {
	if h.UntilMs != 0 {
		if h.UntilMs <= b.in.NowMs || b.waived(h.SinceMs) {
			return
		}
		h.Command = resumeNowCommand
	}
	h.Message = fmt.Sprintf(format, args...)
	b.assessment.holds = append(b.assessment.holds, h)
	b.assessment.expiresMs = earliest(b.assessment.expiresMs, h.UntilMs)
}

func (b *Balancer) holdForOperator() {
	for _, e := range b.stored.pauses.Entries {
		b.hold(api.Hold{Kind: api.HoldOperator, SinceMs: e.Value.SinceMs, Command: resumeCommand}, "%s",
			strings.TrimSuffix(fmt.Sprintf("%s paused the balancer: %s", e.Value.Principal, e.Value.Reason), ": "))
	}
	for _, m := range b.maintenance() {
		if !b.stored.isDraining(kafka.BrokerID(m.Broker)) {
			stop := fmt.Sprintf("kvorum cluster maintenance stop --broker %d", m.Broker)
			b.hold(api.Hold{Kind: api.HoldMaintenance, Brokers: []int32{m.Broker}, SinceMs: m.SinceMs, Command: stop}, "broker %d is in maintenance", m.Broker)
		}
	}
	if invalid := b.stored.invalid(); len(invalid) > 0 {
		b.hold(api.Hold{Kind: api.HoldInvalidState, Command: resumeCommand},
			"%s in the metadata cannot be decoded, starting with %s", count(len(invalid), "entry", "entries"), invalid[0])
	}
}

func (b *Balancer) holdForCluster() {
	c := b.assessment.cluster
	if c.migrating {
		b.hold(api.Hold{Kind: api.HoldMigration}, "the migration from ZooKeeper is not finalized")
	}
	if c.QuorumChanging {
		b.hold(api.Hold{Kind: api.HoldQuorum}, "the voters of the controller quorum are changing")
	}
	if since := b.log.quorumStartMs(c.EpochBase); since > 0 {
		b.hold(api.Hold{Kind: api.HoldQuorum, SinceMs: since, UntilMs: since + b.settings.settleMs()}, "the controller quorum has just been recovered or migrated")
	}
	// No pin would forbid the moves of a plan that only vacates brokers, so that plan need not wait.
	if until := b.pinsUnknownUntilMs(); until > 0 && (b.evaluation == nil || !b.evaluation.onlyVacates) {
		b.hold(api.Hold{Kind: api.HoldQuorum, SinceMs: b.log.snapshotMs, UntilMs: until},
			"controller %d has loaded a recent metadata snapshot, which does not show whether an operator has just reassigned partitions", b.in.Settings.NodeID)
	}
	b.hold(api.Hold{Kind: api.HoldQuorum, SinceMs: b.activatedMs, UntilMs: b.activatedMs + min(b.settings.settleMs(), b.in.Settings.SessionTimeoutMs)},
		"controller %d has just become active, and is waiting for the brokers' heartbeats", b.in.Settings.NodeID)
	if since := b.assessment.recoveringSinceMs; c.Recovering {
		b.hold(api.Hold{Kind: api.HoldUncleanRecovery, SinceMs: since, UntilMs: since + b.settings.patienceMs()},
			"an unclean recovery is comparing the logs of partitions without a leader")
	}
}

// holdForRestarts holds moves while a broker may be restarting. A broker that is being decommissioned does not count, because the operator does not
// expect it to return.
func (b *Balancer) holdForRestarts() {
	for broker := range b.in.Image.Brokers() {
		id, u := broker.ID, b.history.brokers[broker.ID]
		if b.stored.isDraining(id) || !u.established && b.isEmpty(id) {
			continue
		}
		h, what := api.Hold{Kind: api.HoldRestart, Brokers: []int32{int32(id)}, SinceMs: u.downMs}, ""
		switch b.assessment.states[id] {
		case api.BrokerShuttingDown:
			what = "is in controlled shutdown"
		case api.BrokerDown:
			h.UntilMs = u.downMs + b.settings.BrokerDownMs
			what = "is down, and counts as lost unless it returns within kvorum.balancer.broker.down.ms"
		case api.BrokerUp:
			if h.SinceMs, h.UntilMs = u.returnedMs, u.settledMs(&b.settings); h.UntilMs == 0 {
				continue
			}
			what = "has just returned, so a rolling restart may be in progress"
		default:
			continue
		}
		if u.flapping(&b.settings) {
			h.Kind = api.HoldFlapping
			what = fmt.Sprintf("has gone down %d times in %s; repair it, stop it or decommission it", flapOutages, duration(u.outagesMs[0]-u.outagesMs[flapOutages-1]))
		}
		b.hold(h, "broker %d %s", id, what)
	}
}

// isEmpty reports whether a broker had no replicas at the last evaluation.
func (b *Balancer) isEmpty(id kafka.BrokerID) bool {
	return b.evaluation == nil || b.evaluation.replicas[id] == 0
}

// holdForOutage holds moves while many brokers are down. Such an outage usually has one cause and ends for all brokers together, and copying their
// replicas could overload the remaining brokers. Down brokers that are empty or being decommissioned do not count.
func (b *Balancer) holdForOutage() {
	var down []int32
	total, rackUp, rackDown := 0, map[string]int{}, map[string]int{}
	for broker := range b.in.Image.Brokers() {
		if b.stored.isDraining(broker.ID) || broker.Fenced && b.isEmpty(broker.ID) {
			continue
		}
		if total++; broker.Fenced {
			down = append(down, int32(broker.ID))
			rackDown[rackOf(broker)]++
		} else {
			rackUp[rackOf(broker)]++
		}
	}
	const remedy = "; start them, or decommission those that will not return"
	h := api.Hold{Kind: api.HoldOutage, Brokers: down}
	if n := len(down); n >= 2 && 4*n >= total || n > 0 && 2*n >= total {
		b.hold(h, "%d of %d brokers are down (%s)"+remedy, n, total, joinIDs(down))
		return
	}
	for _, rack := range slices.Sorted(maps.Keys(rackDown)) {
		if rack != "" && rackDown[rack] >= 2 && rackUp[rack] == 0 {
			b.hold(h, "all brokers in rack %.100q are down"+remedy, rack)
		}
	}
}

func (b *Balancer) holdForMeasurements() {
	if b.backOff.isrSuffers {
		b.hold(api.Hold{Kind: api.HoldBackOff}, "replicas have fallen out of sync since the moves began")
	}
	if b.schedule.awaitedReports > 0 {
		b.hold(api.Hold{Kind: api.HoldLoads}, "a broker has stopped reporting its load; the balancer will plan without that report if this persists")
	}
}

// logHolds logs the holds when they change. A balancer that only advises logs nothing.
func (b *Balancer) logHolds(before []api.Hold) {
	if !b.acts() {
		return
	}
	holds := b.assessment.holds
	for _, h := range holds {
		if !slices.ContainsFunc(before, func(old api.Hold) bool { return old.Message == h.Message }) {
			b.loop.Info("balancer: not starting moves", "hold", h.Kind, "reason", h.Message)
		}
	}
	if len(holds) == 0 && len(before) > 0 {
		b.loop.Info("balancer: moves may start again")
	}
}

func rackOf(b *image.Broker) string {
	if b == nil || b.Rack == nil {
		return ""
	}
	return *b.Rack
}

func duration(ms int64) time.Duration {
	d := time.Duration(min(ms, 1<<40)) * time.Millisecond
	if d > 10*time.Second {
		return d.Round(time.Second)
	}
	return d
}

func count(n int, singular, plural string) string {
	if n == 1 {
		return "1 " + singular
	}
	return strconv.Itoa(n) + " " + plural
}

func joinIDs(ids []int32) string {
	texts := make([]string, len(ids))
	for i, id := range ids {
		texts[i] = strconv.Itoa(int(id))
	}
	return strings.Join(texts, ", ")
}
