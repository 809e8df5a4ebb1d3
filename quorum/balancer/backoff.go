package balancer

const (
	// maxBackOffLevel limits the back-off to a sixteenth of the configured rate, so that moves finish even if replicas lag for another reason.
	maxBackOffLevel = 4
	// minStartPauseMs and maxStartPauseMs separate the steps that start moves, without back-off and with full back-off. That is about 240 moves per second,
	// and about one.
	minStartPauseMs, maxStartPauseMs = 50, 800
	// producingStartLevel is the back-off of the starts while clients produce, which allows about 15 moves per second. A broker counts as having producers
	// from minRequests requests per report.
	producingStartLevel, minRequests = 2, 20
)

// backOff slows the moves down while more replicas are out of sync than before they began. The brokers protect their producers themselves (see package
// background).
type backOff struct {
	// level is the number of times that the rate, the moves per broker and the frequency of starts are halved. reason explains the last increase.
	level      int
	reason     string
	adjustedMs int64
	// isrSuffers is true while more replicas are out of sync than before the moves. No move starts then. isrHealthyMs is when it was last false.
	isrSuffers   bool
	isrHealthyMs int64

	// measuring is true from the start of a move until a report has been requested, which may be after the move has ended. disturbed is true from the start
	// of a move until a report covers a period without moves.
	measuring, disturbed bool

	// lagging is the number of replicas that were out of sync before the moves. It is valid once hasBaseline is true.
	lagging     int
	hasBaseline bool
	// producing is true if clients were producing at the last report.
	producing bool
}

// rate returns the rate at which each broker may copy existing data, in bytes per second.
func (b *Balancer) rate() int64 { return b.settings.ThrottleBytesPerSecond >> b.backOff.level }

// startLevel returns the back-off of the starts. Each move briefly disturbs clients however little it copies, because every broker applies its metadata
// changes, and clients must follow a new leader.
func (o *backOff) startLevel() int {
	if o.producing {
		return max(o.level, producingStartLevel)
	}
	return o.level
}

// startPauseMs returns the time between the steps that start moves.
func (b *Balancer) startPauseMs() int64 {
	return max(min(b.settings.IntervalMs, maxStartPauseMs)>>(maxBackOffLevel-b.backOff.startLevel()), minStartPauseMs)
}

// startsPerStep returns the number of moves that one step may start.
func (b *Balancer) startsPerStep() int { return max(maxWritesPerStep>>b.backOff.startLevel(), 1) }

// noteStart makes sure that a report covers a move that has just started, even if the move ends immediately.
func (b *Balancer) noteStart() {
	if o := &b.backOff; !o.disturbed {
		b.schedule.sampleAtMs = b.in.NowMs + b.settings.sampleMs()
	}
	b.backOff.measuring, b.backOff.disturbed = true, true
	b.counters.MovesStarted++
}

// adjustBackOff compares a report with the baseline, or updates the baseline if no move was in progress. A controller that inherits moves takes its
// first report as the baseline.
func (b *Balancer) adjustBackOff(r *Result, moving bool) {
	o, lagging, reason := &b.backOff, 0, ""
	for _, n := range r.lagging {
		lagging += n
	}
	if o.disturbed = moving || o.measuring; !o.disturbed {
		o.level = 0
	}
	o.producing = false
	for _, report := range r.loads {
		o.producing = o.producing || report.Latency.Requests >= minRequests
	}
	if !moving || !o.hasBaseline || lagging < o.lagging {
		o.lagging = lagging
	}
	o.hasBaseline = true
	// A replica that stays out of sync despite the back-off has another problem. It can keep its own move from ending, and must not hold the others forever.
	if o.isrSuffers && b.in.NowMs >= o.isrHealthyMs+b.settings.patienceMs() {
		o.lagging = lagging
	}
	if o.isrSuffers = lagging > o.lagging; o.isrSuffers {
		reason = count(lagging-o.lagging, "replica has", "replicas have") + " fallen out of sync"
	} else {
		o.isrHealthyMs = b.in.NowMs
	}
	if b.in.NowMs < o.adjustedMs+b.settings.adjustMs() {
		return
	}
	switch {
	case reason != "" && o.level < maxBackOffLevel:
		o.level, o.reason, o.adjustedMs = o.level+1, reason, b.in.NowMs
		b.counters.BackOffs++
		b.loop.Info("balancer: throttle lowered", "bytes_per_second", b.rate(), "reason", reason)
	case reason == "" && o.level > 0:
		o.level, o.adjustedMs = o.level-1, b.in.NowMs
		b.startSoon()
		b.loop.Info("balancer: throttle raised", "bytes_per_second", b.rate())
	}
}
