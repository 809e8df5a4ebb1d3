// Package auditfile writes the audit trail to a file, as one JSON event per line in the Open Cybersecurity Schema Framework (OCSF). Each event
// records the principal, the client address, the operation and the outcome. The lines can also go to another destination, such as a topic.
//
//	requests ─▶ Record (aggregates identical events) ─▶ (every second) ─▶ rotating file
//
// Requests never wait for the disk. A bounded number of events is kept in memory while writes fail. Dropped events are counted, and the write error
// is logged.
package auditfile

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/config"
	"kvorum/internal/bounded/fair"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/listener"
	"kvorum/protocol"
)

// interval is how often events are written. Identical events within one interval are aggregated.
const interval = time.Second

// stallTimeout is how long a write may take before it counts as failed.
const stallTimeout = 5 * time.Second

var errStalled = fmt.Errorf("a write has not completed within %v", stallTimeout)

// eventClass is a token bucket that limits the distinct events of one class. No class can then crowd out the others, either within an interval or,
// through rotation, across all retained files. Within a class, principals share the tokens of each interval.
type eventClass struct {
	burst  int // maximum number of tokens
	refill int // tokens added per interval
	tokens int // tokens available at the start of the interval

	events map[listener.AuditEvent]*occurrences
	shares fair.Ledger[listener.AuditEvent]
	// summaries counts the events of unauthenticated clients that got no token. It has maxAddressSummaries entries with an address, and a few without one
	// for each listener.
	summaries map[listener.AuditEvent]*occurrences
}

// occurrences records how often and when an event occurred.
type occurrences struct {
	count       int
	first, last time.Time
}

// These are the event classes. A line is about 600 bytes, so a flood from unauthenticated clients takes four hours to fill ten files of 100 MiB.
const (
	unauthenticated = iota // failed authentications, and the denied requests and rejected changes of anonymous clients
	refused                // denied requests and rejected changes, which any principal can cause
	changes                // cluster changes, which the controller mutation quota limits
	other
	classes
)

// maxAddressSummaries limits the summaries of one interval that name a client address.
const maxAddressSummaries = 10

// summaryDetail marks a line that counts different events.
const summaryDetail = "summary of unauthenticated events beyond the rate limit"

// Put appends complete lines to a destination and returns the lines that it has not written. If err is nil, those lines only need to be retried
// later.
type Put func(lines []byte) (rest []byte, err error)

// Trail delivers audit events to a file or a topic. It implements listener.AuditTrail. A nil Trail records nothing.
type Trail struct {
	cfg     config.Audit
	put     Put
	metrics *metrics
	format  format
	log     *slog.Logger
	// destination names the file or topic.
	destination string
	// uninterruptible is true if put has no timeout of its own.
	uninterruptible bool

	mu      sync.Mutex // held only briefly
	classes [classes]eventClass

	failure              atomic.Pointer[outage] // nil unless the latest write failed or is stalled
	lastLogged           time.Time              // when the failure was last logged; owned by run
	written, flood, lost atomic.Uint64

	stop, ended chan struct{}
}

// outage is a series of failed writes.
type outage struct {
	err        error  // the latest error
	lostBefore uint64 // Trail.lost at the first error
}

// Open returns a Trail that writes to the configured file, or nil if no file is configured. The file is created with the first event.
func Open(cfg *config.Audit, node kafka.NodeID, log *slog.Logger) *Trail {
	if cfg.File == "" {
		return nil
	}
	to := &file{path: cfg.File, maxBytes: cfg.MaxBytes, count: cfg.Files}
	t := newTrail(cfg, node, to.write, fileMetrics, log.With("file", cfg.File))
	t.destination, t.uninterruptible = "file "+cfg.File, true
	return t
}

// OpenTopic returns a Trail that writes to the configured topic through put, or nil if no topic is configured.
func OpenTopic(cfg *config.Audit, node kafka.NodeID, put Put, log *slog.Logger) *Trail {
	if cfg.Topic == "" {
		return nil
	}
	t := newTrail(cfg, node, put, topicMetrics, log.With("topic", cfg.Topic))
	t.destination = "topic " + cfg.Topic
	return t
}

func newTrail(cfg *config.Audit, node kafka.NodeID, put Put, by *metrics, log *slog.Logger) *Trail {
	t := &Trail{
		cfg: *cfg, put: put, metrics: by, format: newFormat(node),
		log: log.With("component", "audit"), stop: make(chan struct{}), ended: make(chan struct{}),
		classes: [classes]eventClass{
			unauthenticated: {burst: 1000, refill: 100}, refused: {burst: 1000, refill: 100},
			changes: {burst: 10_000, refill: 5000}, other: {burst: 1000, refill: 1000},
		},
	}
	for i := range t.classes {
		t.classes[i].tokens = t.classes[i].burst
		t.classes[i].events = map[listener.AuditEvent]*occurrences{}
		t.classes[i].summaries = map[listener.AuditEvent]*occurrences{}
	}
	go t.run()
	return t
}

// Close writes the remaining events. Record must not be called afterwards. A write to a stalled file is left to end with the process.
func (t *Trail) Close() {
	if t == nil {
		return
	}
	close(t.stop)
	var timeout <-chan time.Time
	if t.uninterruptible {
		timeout = time.After(2 * stallTimeout)
	}
	select {
	case <-t.ended:
	case <-timeout:
		t.log.Error("discarding buffered audit events at shutdown", "error", errStalled)
	}
}

// Wants implements listener.AuditTrail.
func (t *Trail) Wants(kind listener.AuditKind) bool {
	if t == nil {
		return false
	}
	switch kind {
	case listener.AuditChanges:
		return t.cfg.Management
	case listener.AuditLogins:
		return t.cfg.Logins
	case listener.AuditWrites:
		return t.cfg.Produces
	case listener.AuditReads:
		return t.cfg.Consumes
	}
	return false
}

// Record implements listener.AuditTrail.
func (t *Trail) Record(e listener.AuditEvent) {
	if t == nil || !e.Refused() && t.excludes(&e) {
		return
	}
	now := time.Now()
	t.mu.Lock()
	defer t.mu.Unlock()
	l := &t.classes[classOf(&e)]
	if known := l.events[e]; known != nil {
		known.count++
		known.last = now
		return
	}
	evict := func(victim listener.AuditEvent) {
		t.overflow(&victim, l.events[victim])
		delete(l.events, victim)
	}
	at := &occurrences{count: 1, first: now, last: now}
	if l.shares.Admit(e, ownerOf(&e), 1, l.tokens, evict) {
		l.events[e] = at
	} else {
		t.overflow(&e, at)
	}
}

// overflow handles an event that gets no line of its own. A dropped event is a loss that fails health, which a client without credentials must not be able
// to cause. t.mu must be held.
func (t *Trail) overflow(e *listener.AuditEvent, at *occurrences) {
	switch {
	case classOf(e) == unauthenticated:
		t.classes[unauthenticated].summarize(e, at)
	case t.failure.Load() != nil:
		t.lost.Add(uint64(at.count))
	default:
		t.flood.Add(uint64(at.count))
	}
}

// summarize counts an event in a summary, which omits everything that the client chooses.
func (l *eventClass) summarize(e *listener.AuditEvent, at *occurrences) {
	key := listener.AuditEvent{Kind: e.Kind, Outcome: e.Outcome, Requester: listener.Requester{Client: e.Client, Listener: e.Listener}, Detail: summaryDetail}
	if l.summaries[key] == nil && len(l.summaries) >= maxAddressSummaries {
		key.Client = netip.Addr{}
	}
	sum := l.summaries[key]
	if sum == nil {
		l.summaries[key] = at
		return
	}
	sum.count += at.count
	if at.first.Before(sum.first) {
		sum.first = at.first
	}
	if at.last.After(sum.last) {
		sum.last = at.last
	}
}

// ownerOf returns the party that is charged for an event. A failed authentication is charged to its address, because the client chooses the name.
func ownerOf(e *listener.AuditEvent) fair.Owner {
	if e.Kind == listener.AuditLogins && e.Refused() {
		return fair.OwnerOf("", e.Client)
	}
	return fair.OwnerOf(e.Principal.Name, e.Client)
}

func classOf(e *listener.AuditEvent) int {
	switch {
	case e.Kind == listener.AuditChanges && !e.NoEffect:
		return changes
	case !e.Refused() && e.Kind != listener.AuditChanges:
		return other
	case e.Kind == listener.AuditLogins || e.Principal.Name == "" || e.Principal == protocol.Anonymous:
		return unauthenticated
	}
	return refused
}

// excludes reports whether the configuration omits an allowed event. It also removes excluded topics from the event. Events without topics are
// omitted, because an idle consumer's long polls would produce them continuously.
func (t *Trail) excludes(e *listener.AuditEvent) bool {
	if slices.Contains(t.cfg.ExcludedPrincipals, e.Principal.String()) {
		return true
	}
	if e.Kind != listener.AuditWrites && e.Kind != listener.AuditReads {
		return false
	}
	if len(t.cfg.ExcludedTopics) > 0 {
		e.Resources = e.Resources.Without(func(r listener.AuditResource) bool { return slices.Contains(t.cfg.ExcludedTopics, r.Name) })
	}
	return e.Resources.Count == 0
}

// run writes events until Close is called.
func (t *Trail) run() {
	defer close(t.ended)
	tick := time.NewTicker(interval)
	defer tick.Stop()
	var lines []byte // not yet written
	for {
		select {
		case <-tick.C:
			lines = t.write(lines)
		case <-t.stop:
			if lines = t.write(lines); len(lines) == 0 {
				t.write(nil)
			}
			return
		}
	}
}

// write retries lines, or writes the newly collected events if lines is empty. It returns the lines that it could not write.
func (t *Trail) write(lines []byte) (rest []byte) {
	if len(lines) == 0 {
		lines = t.collect()
	}
	end := clock.StartAfter(context.Background(), stallTimeout, func(context.Context) { t.fail(errStalled) })
	rest, err := t.put(lines)
	end()
	if err == nil {
		if t.failure.Swap(nil) != nil {
			t.log.Info("audit writes have recovered", "lost", t.lost.Load())
		}
		return rest
	}
	t.fail(err)
	return rest
}

// fail records and logs a failed write.
func (t *Trail) fail(err error) {
	next, previous := outage{err, t.lost.Load()}, t.failure.Load()
	if previous != nil {
		next.lostBefore = previous.lostBefore
	}
	if t.failure.Store(&next); previous == nil || time.Since(t.lastLogged) >= time.Minute {
		t.lastLogged = time.Now()
		t.log.Error("failed to write audit events; requests continue, and a limited number of events is buffered in memory", "error", err, "lost", t.lost.Load())
	}
}

// collect removes the events of the last interval and returns them as lines in chronological order.
func (t *Trail) collect() (lines []byte) {
	type event struct {
		listener.AuditEvent
		*occurrences
	}
	var all []event
	t.mu.Lock()
	for i := range t.classes {
		l := &t.classes[i]
		for e, at := range l.events {
			all = append(all, event{e, at})
		}
		for e, at := range l.summaries {
			all = append(all, event{e, at})
		}
		clear(l.summaries)
		l.tokens = min(l.burst, l.tokens-len(l.events)+l.refill)
		clear(l.events)
		l.shares = fair.Ledger[listener.AuditEvent]{}
	}
	t.mu.Unlock()
	slices.SortFunc(all, func(a, b event) int { return a.first.Compare(b.first) })
	for i := range all {
		lines = t.format.line(lines, &all[i].AuditEvent, all[i].occurrences)
		t.written.Add(uint64(all[i].count))
	}
	return lines
}
