package balancer

import (
	"maps"
	"slices"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/statetable"
	api "kvorum/protocol/balancer"
)

// View is an immutable copy of the state of an active balancer. Its methods are safe for concurrent use.
type View struct {
	controller  kafka.NodeID
	image       *image.Image
	settings    settings
	stored      stored
	holds       []api.Hold
	deadlines   map[kafka.BrokerID]dirDeadline
	maintenance []api.Maintenance
	// evaluation is nil if there is none, or if the balancer no longer evaluates.
	evaluation *evaluation
	// outdated is true if something has invalidated the evaluation.
	outdated bool
	plan     plan
	progress map[statetable.Partition]progress
	recent   []api.Ended
	counters api.Counters
	throttle api.Throttle

	evaluatedMs, evaluateAtMs int64
	// stalledSinceMs is the time since which the balancer has had work and made no progress, or 0.
	stalledSinceMs int64
}

// View returns the current view, or nil if the controller is not active or has not run Step yet. It returns the same pointer until the view changes.
func (b *Balancer) View() *View {
	if b.view != nil || b.in.Image == nil {
		return b.view
	}
	v := &View{
		controller: b.in.Settings.NodeID, image: b.in.Image, settings: b.settings, stored: b.stored, maintenance: b.maintenance(),
		progress: maps.Clone(b.progress), recent: b.recent, counters: b.counters, evaluatedMs: b.schedule.evaluatedMs, deadlines: b.assessment.deadlines,
		throttle: api.Throttle{ConfiguredBytesPerSecond: b.settings.ThrottleBytesPerSecond, BytesPerSecond: b.rate()},
	}
	for _, h := range b.assessment.holds {
		if b.evaluates() || h.Kind == api.HoldOperator || h.Kind == api.HoldInvalidState {
			v.holds = append(v.holds, h)
		}
	}
	if b.evaluates() {
		v.evaluation, v.plan, v.evaluateAtMs = b.evaluation, b.plan, b.schedule.evaluateAtMs
		v.outdated = b.evaluation != nil && !b.evaluationIsCurrent()
	}
	if b.backOff.level > 0 && (b.evaluates() || len(b.stored.moves.Entries) > 0) {
		v.throttle.BackOff = b.backOff.reason
	}
	if b.hasWork() {
		v.stalledSinceMs = b.advancedMs
	}
	b.view = v
	return v
}

// hasWork reports whether an operator can expect the balancer to make progress. A plan is expected to wait for a restart, and for maintenance unless it
// repairs the cluster: a forgotten mark must not prevent that unnoticed. A flapping broker counts as work, because it postpones its own healing.
func (b *Balancer) hasWork() bool {
	if len(b.stored.moves.Entries) > 0 {
		return true
	}
	if !b.acts() || b.stored.paused() {
		return false
	}
	held := func(kind api.HoldKind) bool {
		return slices.ContainsFunc(b.assessment.holds, func(h api.Hold) bool { return h.Kind == kind })
	}
	return len(b.stored.draining) > 0 || held(api.HoldFlapping) ||
		b.plan.len() > 0 && !held(api.HoldRestart) && (!held(api.HoldMaintenance) || b.evaluation.repairs)
}
