package balancer

import "kvorum/protocol/load"

// deletionMs is how long the files of a removed replica may occupy a disk: twice the default of file.delete.delay.ms.
const deletionMs = 120_000

// reportRetries is the number of evaluations whose plans do not run after a broker's load report has gone missing. Otherwise one timeout would replace a
// plan that knows the sizes with a plan that does not.
const reportRetries = 2

// schedule holds the times of the balancer's tasks.
type schedule struct {
	// running is the task whose result is outstanding, or nil.
	running *Task
	// evaluateAtMs and sampleAtMs are the times of the next evaluation and of the next report on the moves in progress.
	evaluateAtMs, sampleAtMs int64
	evaluatedMs              int64
	// awaitedReports is the number of evaluations for which the balancer still waits for missing load reports.
	awaitedReports int
}

// evaluates reports whether the balancer evaluates the cluster.
func (b *Balancer) evaluates() bool { return !b.settings.off() || len(b.stored.draining) > 0 }

// invalidatePlan keeps the current plan and the plan being computed from running, and schedules an evaluation.
func (b *Balancer) invalidatePlan(delayMs int64) {
	b.generation++
	b.evaluateWithin(delayMs)
}

// evaluateWithin schedules an evaluation no later than delayMs from now. A controller that has just become active waits for the brokers to connect.
func (b *Balancer) evaluateWithin(delayMs int64) {
	atMs := b.in.NowMs + delayMs
	if b.in.NowMs == b.activatedMs {
		atMs += b.settings.sampleMs()
	}
	b.schedule.evaluateAtMs = earliest(b.schedule.evaluateAtMs, atMs)
	b.view = nil
}

// needsSample reports whether moves are in progress, or have been since the last report was requested.
func (b *Balancer) needsSample() bool { return len(b.stored.moves.Entries) > 0 || b.backOff.measuring }

// nextTaskMs returns the time of the next task, or 0 if there is none.
func (b *Balancer) nextTaskMs() (next int64) {
	if b.schedule.running != nil {
		return 0
	}
	if b.evaluates() {
		next = b.schedule.evaluateAtMs
	}
	if b.needsSample() {
		next = earliest(next, max(b.schedule.sampleAtMs, b.activatedMs))
	}
	return next
}

// nextTask returns the task that is due, or nil.
func (b *Balancer) nextTask() *Task {
	if next := b.nextTaskMs(); next == 0 || b.in.NowMs < next {
		return nil
	}
	b.tasks++
	t := &Task{Image: b.in.Image, number: b.tasks, stored: b.stored, moving: b.needsSample()}
	b.backOff.measuring = false
	if s := &b.schedule; b.evaluates() && s.evaluateAtMs != 0 && b.in.NowMs >= s.evaluateAtMs {
		s.evaluateAtMs = 0
		t.Query.All = true
		t.planning = &planning{
			generation: b.generation, settings: b.settings, states: b.assessment.states, deadlines: b.assessment.deadlines, impaired: b.impairedBrokers(),
			deleting: b.history.leftSince(b.in.NowMs - deletionMs), pinsUnknown: b.in.NowMs < b.pinsUnknownUntilMs(),
			pins: b.activePins(b.in.NowMs), departures: b.departures.since(b.in.NowMs - b.settings.pinMs()),
		}
	} else {
		for _, m := range b.stored.moves.Entries {
			t.Query.Partitions = append(t.Query.Partitions, load.Key(m.Key))
		}
	}
	b.schedule.running = t
	return t
}

// Accept takes the result of a task. It ignores a result from an earlier epoch. The caller must then call Step.
func (b *Balancer) Accept(nowMs int64, r *Result) {
	t := b.schedule.running
	if t == nil || t.number != r.number {
		return
	}
	b.in.NowMs = nowMs
	b.schedule.running, b.schedule.sampleAtMs = nil, nowMs+b.settings.sampleMs()
	b.loads, b.staleRates, b.due, b.assessment.current = r.loads, true, true, false
	for id, u := range b.history.brokers {
		u.trackCatchUp(nowMs, t.Image.Broker(id), r.lagging[id] > 0, &b.settings)
	}
	b.recordProgress(r)
	b.adjustBackOff(r, t.moving)
	if r.evaluation != nil {
		b.acceptEvaluation(r.evaluation)
	}
}

func (b *Balancer) acceptEvaluation(e *evaluation) {
	s := &b.schedule
	switch {
	case !e.incomplete:
		s.awaitedReports = 0
	case b.evaluation != nil && !b.evaluation.incomplete:
		s.awaitedReports = reportRetries
	default:
		s.awaitedReports = max(s.awaitedReports-1, 0)
	}
	b.counters.Evaluations++
	if !b.evaluationIsCurrent() || !b.plan.outranks(e.moves) {
		b.plan = plan{rest: e.moves}
	}
	b.evaluation, s.evaluatedMs = e, b.in.NowMs
	s.evaluateAtMs = earliest(s.evaluateAtMs, b.in.NowMs+b.settings.IntervalMs)
	b.pins.add(pin{partitions: e.reassigning, atMs: b.in.NowMs}, b.settings.pinMs())
	if b.evaluationIsCurrent() {
		b.startSoon()
	}
}

// evaluationIsCurrent reports whether nothing has invalidated the latest evaluation.
func (b *Balancer) evaluationIsCurrent() bool {
	return b.evaluation != nil && b.evaluation.generation == b.generation
}
