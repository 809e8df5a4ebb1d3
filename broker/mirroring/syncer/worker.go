package syncer

import (
	"context"
	"errors"
	"log/slog"
	"reflect"
	"sync"
	"time"

	"kvorum/broker/internal/loop"
	"kvorum/broker/mirroring/source"
	"kvorum/broker/mirroring/syncer/core"
	"kvorum/internal/periodic"
	"kvorum/metadatalog/mirrorstate"
	"kvorum/metadatalog/statetable"
	"kvorum/protocol/errcode"
	"kvorum/protocol/mirror"
)

const (
	// interval is the pause between two periodic passes.
	interval = 5 * time.Second
	// passTimeout limits one pass.
	passTimeout = time.Minute
	// maxWait is how long a pass can wait for the source before the status reports a failure. If the source hangs, the pass itself fails only after it has
	// tried every address.
	maxWait = 2 * requestTimeout
	// maxErrorBytes limits an error in a status.
	maxErrorBytes = 2000
)

var (
	errPassTimeout = errors.New("the synchronization did not finish within a minute")
	errSuperseded  = errors.New("the mirror has changed")
)

// definition is what a pass needs to know about a mirror, apart from its topics.
type definition struct {
	mirror.Mirror
	credentials mirror.Credentials
}

// worker runs the passes of one mirror, one at a time.
type worker struct {
	syncer    *Syncer
	name      string
	createdMs int64
	log       *slog.Logger
	stop      context.CancelFunc
	stopped   <-chan struct{}
	wake      chan struct{}
	requests  chan request

	mu         sync.Mutex // never held during I/O
	definition *definition
	// mirroring is the number of topics in that phase.
	mirroring int
	// interrupt cancels the periodic pass that is running, if any.
	interrupt    context.CancelCauseFunc
	latest       mirror.SyncStatus
	failingSince time.Time
	// waitingSince is when the running pass requested the source's topics. It is zero once the source has responded.
	waitingSince time.Time

	// The remaining fields belong to run. remote is nil while the worker is idle, and is otherwise connected as connectedAs specifies.
	remote       *remote
	connectedAs  *definition
	local        *client
	deletions    core.Deletions
	ledger       core.Ledger
	failures     core.GroupFailures
	storedGroups statetable.Contents[string, mirror.GroupEntry]
	// refreshed holds the time at which the offsets of each topic were last copied or refreshed, if that was recently.
	refreshed map[string]time.Time
}

// request is a SyncMirror request. reply is buffered.
type request struct {
	mirror.SyncRequest
	reply chan mirror.SyncResult
}

func newWorker(s *Syncer, name string, v view) *worker {
	w := &worker{
		syncer: s, name: name, createdMs: v.state.Mirrors[name].CreatedMs, log: s.cfg.Log.With("mirror", name),
		wake: make(chan struct{}, 1), requests: make(chan request), local: newClient(s.cfg.Dial, maxLocalGroups), deletions: core.Deletions{},
		ledger: core.Ledger{}, refreshed: map[string]time.Time{},
	}
	w.update(v)
	return w
}

// update starts a pass immediately if the mirror's definition has changed or the mirror has gained a topic.
func (w *worker) update(v view) {
	next, mirroring := &definition{v.state.Mirrors[w.name], mirrorstate.Credentials(v.image, w.name)}, 0
	for _, t := range v.state.Topics {
		if t.Mirror == w.name && t.Phase == mirror.Mirroring {
			mirroring++
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	redefined, grown := !reflect.DeepEqual(next, w.definition), mirroring > w.mirroring
	w.mirroring = mirroring
	if redefined {
		w.definition = next
		if w.interrupt != nil { // The pass may be waiting for an address that was just corrected.
			w.interrupt(errSuperseded)
		}
	}
	if redefined || grown {
		loop.Wake(w.wake)
	}
}

// finished reports whether the mirror has nothing left to synchronize. w.mu must be held.
func (w *worker) finished() bool { return w.definition.Ended && w.mirroring == 0 }

func (w *worker) run(ctx context.Context) {
	defer w.disconnect()
	timer := time.NewTimer(interval)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case r := <-w.requests:
			w.requestedPass(ctx, r)
			timer.Reset(interval)
			continue
		case <-w.wake:
		case <-timer.C:
		}
		w.periodicPass(ctx)
		timer.Reset(interval)
	}
}

// periodicPass runs a pass, unless the mirror is paused or finished. It then does the work that does not need the source.
func (w *worker) periodicPass(ctx context.Context) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	w.mu.Lock()
	def, idle := w.definition, w.definition.Paused || w.finished()
	w.interrupt = cancel
	if idle { // No later pass would clear the error.
		w.latest.Error, w.failingSince = "", time.Time{}
	}
	w.mu.Unlock()
	if idle {
		defer w.disconnect()
	} else {
		w.runPass(ctx, def, nil)
	}
	w.guardACLs(ctx, def)
	w.refreshStaleTopics(ctx, def)
}

func (w *worker) requestedPass(ctx context.Context, r request) {
	w.mu.Lock()
	def, finished := w.definition, w.finished()
	w.mu.Unlock()
	var result mirror.SyncResult
	if !finished {
		result.Ends = w.runPass(ctx, def, &r.SyncRequest)
	}
	if result.Status = w.status(); ctx.Err() == nil { // Otherwise the status describes an earlier pass.
		r.reply <- result
	}
}

// serve runs a pass that starts after the call.
func (w *worker) serve(ctx context.Context, req mirror.SyncRequest) (mirror.SyncResult, error) {
	r, queue := request{req, make(chan mirror.SyncResult, 1)}, w.requests
	ctx, cancel := context.WithTimeout(ctx, 2*passTimeout)
	defer cancel()
	for {
		select {
		case queue <- r:
			queue = nil
		case result := <-r.reply:
			return result, nil
		case <-w.stopped:
			return mirror.SyncResult{}, w.syncer.notCoordinator(w.name)
		case <-ctx.Done():
			return mirror.SyncResult{}, errcode.New(errcode.RequestTimedOut, "The synchronization of mirror %s did not finish in time.", w.name)
		}
	}
}

// runPass runs one pass and publishes its outcome, unless ctx is canceled. req is nil for a periodic pass.
func (w *worker) runPass(ctx context.Context, def *definition, req *mirror.SyncRequest) []mirror.SourceEnd {
	if w.connectedAs != def {
		w.disconnect()
		w.remote, w.connectedAs = w.syncer.connect(w.name, def), def
	}
	defer w.setWaiting(time.Time{})
	defer w.remote.endPass()
	defer w.local.endPass()
	limited, cancel := context.WithTimeoutCause(ctx, passTimeout, errPassTimeout)
	defer cancel()
	p := &pass{worker: w, cfg: &w.syncer.cfg, def: def, request: req, started: time.Now()}
	err := p.run(limited)
	if ctx.Err() == nil {
		w.publish(p, err)
		periodic.MirrorSync.DoneIf(err == nil && req == nil)
	}
	return p.ends
}

func (w *worker) setWaiting(since time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.waitingSince = since
}

// publish stores the outcome of a pass, and logs what has changed. The groups and findings of an earlier pass remain if this one did not get to them.
func (w *worker) publish(p *pass, err error) {
	w.mu.Lock()
	before := w.latest
	w.mu.Unlock()
	next := before
	if p.discovered {
		next.Findings = p.findings.List()
	}
	if p.groups != nil {
		next.Groups = p.groups
	}
	if p.copiedOffsets {
		next.OffsetsMs = p.started.UnixMilli()
	}
	if err == nil {
		next.Error, next.SucceededMs = "", time.Now().UnixMilli()
	} else {
		next.Error = source.Printable(err.Error(), maxErrorBytes)
	}
	w.mu.Lock()
	w.latest = next
	if before.Error == "" {
		w.failingSince = p.started
	}
	w.mu.Unlock()
	w.logChanges(before, next)
}

func (w *worker) logChanges(before, next mirror.SyncStatus) {
	switch {
	case before.Error == "" && next.Error != "":
		w.log.Warn("mirror synchronization failed", "error", next.Error)
	case before.Error != "" && next.Error == "":
		w.log.Info("mirror synchronization recovered")
	}
	logged := setOf(before.Findings)
	for _, f := range next.Findings {
		if !logged[f] {
			w.log.Warn("mirror needs attention", "kind", f.Kind, "topic", f.Topic, "message", f.Message)
		}
	}
}

func (w *worker) status() *mirror.SyncStatus {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.finished() {
		return &mirror.SyncStatus{SucceededMs: w.latest.SucceededMs, OffsetsMs: w.latest.OffsetsMs}
	}
	s := w.latest
	if s.Error != "" {
		s.ErrorMs = time.Since(w.failingSince).Milliseconds()
	} else if waited := time.Since(w.waitingSince); !w.waitingSince.IsZero() && waited > maxWait {
		s.Error, s.ErrorMs = "the source does not respond; check that it is running and reachable", waited.Milliseconds()
	}
	return &s
}

func (w *worker) disconnect() {
	if w.remote != nil {
		w.remote.close()
	}
	w.remote, w.connectedAs = nil, nil
	w.local.close()
}
