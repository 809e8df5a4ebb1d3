package quorum

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/internal/problem"
	"kvorum/listener"
	"kvorum/metadatalog/replay"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
	"kvorum/quorum/balancer"
	"kvorum/quorum/core"
	"kvorum/quorum/raft"
	"kvorum/quorum/voters"
	"kvorum/security/link"
)

const (
	// eventQueue limits the number of requests waiting for the loop. Each request also blocks its connection, so the listener's memory budget covers the
	// bytes that it holds. A fetch that finds the queue full is not recorded, so the queue must hold one for every broker.
	eventQueue = 4096
	// readChunk is how many bytes of the committed log one step folds. It is large enough for a fast replay after a restart, and small enough not to
	// delay requests.
	readChunk = 1 << 20
	// defaultTimeout applies to requests that do not specify a timeout.
	defaultTimeout = 30 * time.Second
)

// Controller runs a Core on a Log and serves requests for it. Create it with New and then call Run.
type Controller struct {
	cfg       ControllerConfig
	core      *core.Core
	log       raft.Log
	logger    *slog.Logger
	snapshots *snapshotCatalog
	prober    *prober

	// state is the latest state published by the loop.
	state atomic.Pointer[core.State]
	// stateChanged is closed and replaced when state changes.
	stateChanged atomic.Pointer[chan struct{}]
	// unpublished holds the image changes that a Source has not consumed yet.
	unpublished changeAccumulator
	// activeEndKnown is closed when the active controller first reports its log end offset, which is stored in activeEnd.
	activeEndKnown chan struct{}
	activeEnd      kafka.Offset
	// startupEnd is the log end offset at the time this process started.
	startupEnd kafka.Offset

	events chan queued
	nextID atomic.Uint64
	// positions maps the node ID of each registered broker to the offset of its last Fetch.
	positions sync.Map
	// changeEnd is the end offset of the latest records other than no-ops that this controller has written while active.
	changeEnd atomic.Int64
	// watched is the set of connections (listener.ConnID) on which brokers have registered or sent heartbeats. Its size is limited by the number of open
	// connections.
	watched           sync.Map
	dialer            *dialer
	logs              *logReader
	membershipChanger *membershipChanger
	balancerTasks     workQueue[*balancer.Task]

	steady  clock.Steady
	jumps   clock.JumpMeter
	contact ContactObserver
	clocks  clockReports
	// relayed returns the problems that this controller adds to its own fetches. It may be nil.
	relayed func() ([]problem.Problem, bool)

	guardrails guardrailState

	// Owned by the loop.
	waiting        map[uint64]chan<- core.Reply
	read           kafka.Offset // the core has folded the committed log below this offset
	wake           *time.Timer
	members        membership // last membership passed to the core
	reportedBehind bool       // Raft was last told that this controller is behind

	// done is closed when the loop exits, which unblocks callers waiting for it.
	done chan struct{}
}

// ControllerConfig configures a Controller.
type ControllerConfig struct {
	Core      core.Config
	ClusterID string
	Log       raft.Log
	// Quorum changes the membership of Log. It is nil if the membership is static.
	Quorum raft.Quorum
	// Dial connects to other controllers and to brokers.
	Dial link.Dial
	// SnapshotDir holds the .checkpoint files (__cluster_metadata-0).
	SnapshotDir string
	// Ahead is an optional background read of the latest snapshot.
	Ahead     *ReadAhead
	Snapshots SnapshotConfig
	// Authorize checks whether a principal may perform an operation. It is nil if no authorizer is configured.
	Authorize Authorizer
	// Audit records requests forwarded in Envelopes, whose contents the listener cannot see. If it is nil, they are not audited.
	Audit *listener.Audit
	// Migration receives the events that a migration from ZooKeeper depends on. It is nil if no migration is configured.
	Migration Migration
	// Own holds the handlers for kvorum-specific requests and for other requests that the loop does not handle.
	Own    map[protocol.Key]OwnHandler
	Logger *slog.Logger
}

// queued is an event in the loop's queue.
type queued struct {
	event core.Event
	reply chan<- core.Reply // for a Request or a MigrationBatch
	// If ping is not nil, the other fields are unset and the loop only closes ping.
	ping chan<- struct{}
}

// New returns a controller that is ready to Run. It has opened the snapshot directory but has not read the log yet.
func New(cfg ControllerConfig) (*Controller, error) {
	c := &Controller{
		cfg:            cfg,
		core:           core.New(cfg.Core),
		log:            cfg.Log,
		logger:         cfg.Logger,
		events:         make(chan queued, eventQueue),
		waiting:        map[uint64]chan<- core.Reply{},
		activeEndKnown: make(chan struct{}),
		balancerTasks:  newWorkQueue[*balancer.Task](),
		done:           make(chan struct{}),
		contact:        func(time.Time, kafka.Offset) {},
		steady:         clock.SteadyFrom(time.Now()),
		jumps:          clock.NewJumpMeter(),
	}
	c.prober = newProber(cfg.Dial, cfg.Log.Store().EndOffset, func(ctx context.Context, ev core.Probed) {
		select {
		case c.events <- queued{event: ev}:
		case <-ctx.Done():
		}
	})
	if cfg.Core.CanUseInterBroker {
		c.prober.authenticatedListener = cfg.Core.InterBrokerListener
	}
	c.dialer = newDialer(func(ctx context.Context, ev core.Dialed) {
		select {
		case c.events <- queued{event: ev}:
		case <-ctx.Done():
		}
	})
	c.logs = newLogReader(cfg.Dial, func(ctx context.Context, ev core.LogsReported) {
		select {
		case c.events <- queued{event: ev}:
		case <-ctx.Done():
		}
	})
	c.membershipChanger = newMembershipChanger(cfg.Quorum, func(ctx context.Context, ev core.QuorumChanged) {
		select {
		case c.events <- queued{event: ev}:
		case <-ctx.Done():
		}
	})
	changed := make(chan struct{})
	c.stateChanged.Store(&changed)
	c.state.Store(c.core.State())
	c.startupEnd = cfg.Log.Store().EndOffset()
	c.reportBehind(c.behind(c.State()))
	var err error
	if c.snapshots, err = openSnapshots(cfg.SnapshotDir, cfg.Snapshots, cfg.Logger); err != nil {
		return nil, err
	}
	return c, nil
}

// State returns the controller's latest state. It is safe for concurrent use.
func (c *Controller) State() *core.State { return c.state.Load() }

// WaitState returns a channel that is closed the next time State changes.
func (c *Controller) WaitState() <-chan struct{} { return *c.stateChanged.Load() }

// Run runs the event loop. It returns nil when ctx is done. It returns an error if the committed log cannot be read or applied, which requires
// operator intervention.
func (c *Controller) Run(ctx context.Context) error {
	var background sync.WaitGroup
	ctx, stop := context.WithCancel(ctx)
	defer background.Wait()
	defer stop()
	defer close(c.done)
	background.Go(func() { c.snapshotLoop(ctx) })
	background.Go(func() { c.followActive(ctx) })
	background.Go(func() { c.prober.run(ctx) })
	background.Go(func() { c.dialer.run(ctx) })
	background.Go(func() { c.logs.run(ctx) })
	background.Go(func() { c.membershipChanger.run(ctx) })
	background.Go(func() { c.runBalancerTasks(ctx) })

	c.wake = time.NewTimer(time.Hour)
	defer c.wake.Stop()
	if err := c.loadSnapshot(); err != nil {
		return err
	}
	for {
		changed := c.log.Store().WaitChanged()
		more, err := c.follow()
		if err == nil {
			err = c.syncLeader()
		}
		if err != nil {
			return err
		}
		idle := changed
		if more {
			// There is more log to fold. Do not block, but let waiting requests run between chunks.
			idle = alreadyClosed
		}
		select {
		case q := <-c.events:
			err = c.handle(q)
		case l := <-c.log.Leadership():
			err = c.step(core.Leadership{Term: l.Term, Self: l.Self})
		case <-c.wake.C:
			if err = c.syncMembership(); err == nil {
				err = c.step(core.Tick{})
			}
			c.assumeContact(c.State())
		case <-idle:
		case <-ctx.Done():
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// alreadyClosed is a channel that is always ready.
var alreadyClosed = func() <-chan struct{} {
	c := make(chan struct{})
	close(c)
	return c
}()

// follow feeds the core the next chunk of newly committed records. more reports whether committed records remain.
func (c *Controller) follow() (more bool, err error) {
	store := c.log.Store()
	end := store.EndOffset()
	if c.read >= end {
		c.reportBehind(false)
		return false, nil
	}
	data, err := store.Read(c.read, readChunk)
	if err != nil && c.read < store.LogStart() {
		// The store was replaced with a copy from another controller, which starts at a snapshot. Raft can replace the store at any time, so checking
		// before the read would be racy.
		if err := c.loadSnapshot(); err != nil {
			return false, err
		}
		return c.follow()
	}
	if err != nil {
		return false, fmt.Errorf("read the committed metadata log at offset %d: %w", c.read, err)
	}
	if err := c.step(core.Committed{Batches: data}); err != nil {
		return false, err
	}
	c.read = c.State().End // every Committed event publishes a new state
	c.reportBehind(c.read < end)
	return c.read < end, nil
}

// syncLeader reports the store's latest claim to the core while the core does not know the active controller.
func (c *Controller) syncLeader() error {
	if c.State().Leader != kafka.NoNode {
		return nil
	}
	stored, err := c.log.StoredState()
	if err != nil {
		return fmt.Errorf("read the latest claim from the metadata store: %w", err)
	}
	return c.step(core.StoredClaim{Epoch: stored.Epoch, Leader: stored.Leader})
}

func (c *Controller) handle(q queued) error {
	if q.ping != nil {
		close(q.ping)
		return nil
	}
	switch ev := q.event.(type) {
	case core.Fetched:
		return c.handleFetches(ev)
	case core.QuorumChanged:
		if err := c.syncMembership(); err != nil { // must come first, because the next step depends on the membership
			return err
		}
	case core.Request:
		c.waiting[ev.ID] = q.reply
	case core.MigrationBatch:
		c.waiting[ev.ID] = q.reply
	case core.Cancelled:
		delete(c.waiting, ev.ID)
	}
	return c.step(q.event)
}

// handleFetches feeds the core a fetch together with the fetches that are queued directly behind it. Every broker fetches after every change, and each step
// of the core takes time in proportion to the number of brokers.
func (c *Controller) handleFetches(first core.Fetched) error {
	fetches := core.Fetches{first}
	for range len(c.events) { // only this loop receives
		q := <-c.events
		next, ok := q.event.(core.Fetched)
		if !ok {
			if err := c.step(fetches); err != nil {
				return err
			}
			return c.handle(q)
		}
		fetches = append(fetches, next)
	}
	return c.step(fetches)
}

// step feeds one event to the core and executes the resulting effects.
func (c *Controller) step(ev core.Event) error {
	now := time.Now()
	c.core.SetWallClock(c.wallAheadMs(now), c.clocks.peerMs(c.cfg.Core.Self, c.State(), now))
	out, err := c.core.Step(c.steady.Ms(now), ev)
	c.recordViolations(out.Violations)
	for _, n := range out.Notes {
		if n.Error {
			c.logger.Error(n.Text, n.Attrs...)
		} else {
			c.logger.Info(n.Text, n.Attrs...)
		}
	}
	if err != nil {
		return fmt.Errorf("cannot apply the committed metadata log: %w", err)
	}
	kind := replay.FromLog
	if _, loaded := ev.(core.Loaded); loaded {
		kind = replay.FromSnapshot
	}
	c.unpublished.add(out.Changes, kind) // must happen before the state is published
	if out.State != nil {
		before := c.State()
		if out.State.Active && !before.Active {
			c.changeEnd.Store(int64(out.State.End))
		}
		c.publish(out.State)
		c.notifyRaft(before, out.State)
		c.notifyMigration(before, out.State)
	}
	for _, r := range out.Replies {
		if ch, ok := c.waiting[r.ID]; ok {
			delete(c.waiting, r.ID)
			ch <- r // never blocks: the channel is buffered and receives one reply
		}
	}
	c.prober.submit(out.Probes)
	c.dialer.submit(out.Dials)
	c.logs.submit(out.LogQueries)
	if out.Balancer != nil {
		c.balancerTasks.submit([]*balancer.Task{out.Balancer})
	}
	if out.Quorum != nil {
		c.membershipChanger.submit([]voters.Step{*out.Quorum})
	}
	if claim := out.Claim; claim != nil {
		c.log.Claim(claim.Term, claim.Batch, claim.BatchIfEmpty, func(o raft.Outcome, err error) {
			c.report(core.Claimed{Term: claim.Term, Accepted: err == nil && o.Accepted, Epoch: o.Epoch, End: o.End}, err)
		})
	}
	if a := out.Append; a != nil {
		c.changeEnd.Store(max(c.changeEnd.Load(), int64(a.ChangeEnd))) // must happen before the records can be fetched
		proposed := time.Now()
		c.log.Append(a.Epoch, a.Base, a.Batches, func(o raft.Outcome, err error) {
			if err != nil || !o.Accepted { // an accepted append is observed through the committed log
				c.report(core.Appended{}, err)
				return
			}
			c.contact(proposed, o.End)
		})
	}
	if out.WakeAtMs > 0 {
		c.wake.Reset(max(0, time.Duration(out.WakeAtMs-c.nowMs())*time.Millisecond))
	}
	return nil
}

// nowMs returns the core's time: the wall clock at startup plus the monotonic time since. Sessions and deadlines use it, so a wall clock jump in
// either direction does not fence brokers.
func (c *Controller) nowMs() int64 {
	return c.steady.Ms(time.Now())
}

// wallAheadMs returns how far the wall clock is ahead of nowMs, which is the sum of its jumps since startup.
func (c *Controller) wallAheadMs(now time.Time) int64 { return now.UnixMilli() - c.steady.Ms(now) }

func (c *Controller) publish(s *core.State) {
	c.state.Store(s)
	changed := make(chan struct{})
	close(*c.stateChanged.Swap(&changed))
}

// report passes the outcome of a proposal to the loop. It may block while the loop is busy, so the log calls it on a dedicated goroutine.
func (c *Controller) report(ev core.Event, err error) {
	if err != nil && !errors.Is(err, raft.ErrClosed) {
		c.logger.Warn("proposal outcome is unknown", "error", err)
	}
	select {
	case c.events <- queued{event: ev}:
	case <-c.done:
	}
}

// submit passes a request to the loop and waits for the reply. The response is never nil.
func (c *Controller) submit(ctx context.Context, from origin, r *protocol.Request, timeout time.Duration) kmsg.Response {
	if c.behind(c.State()) && core.Decides(int16(r.Key)) {
		// The loop would return the same error, but only after replaying the next chunk of the log. Fail now, because another controller may already be
		// active.
		return protocol.Failure(r, errcode.New(errcode.NotController, "%s", errcode.NotController.Message()))
	}
	if timeout <= 0 {
		timeout = defaultTimeout
	}
	id := c.nextID.Add(1)
	reply := make(chan core.Reply, 1)
	caller := c.caller(from)
	if r.ClientID != nil {
		caller.ClientID = *r.ClientID
	}
	ev := core.Request{
		ID: id, Caller: caller, Body: r.Body, ForwardID: r.ForwardID, Denied: from.denied, Connection: uint64(from.conn),
		DeadlineMs: c.nowMs() + timeout.Milliseconds(),
	}
	if state := c.State(); r.Key == protocol.KeyAlterBalancer && state.Active && from.denied == nil {
		ev.Census = balancer.TakeCensus(state.Image, r.Body.(*protocol.DocumentRequest))
	}
	if req, ok := r.Body.(*kmsg.UpdateFeaturesRequest); ok && from.denied == nil {
		ev.StaticMinISRs = c.staticMinISRs(ctx, caller, req)
	}
	select {
	case c.events <- queued{event: ev, reply: reply}:
	case <-ctx.Done():
		return protocol.Failure(r, errcode.New(errcode.RequestTimedOut, "timed out waiting for the controller to process the request"))
	case <-c.done:
		return protocol.Failure(r, errcode.New(errcode.NotController, "this controller is shutting down"))
	}
	select {
	case response := <-reply:
		if response.Err != nil {
			return protocol.Failure(r, response.Err)
		}
		return response.Response
	case <-c.done:
		return protocol.Failure(r, errcode.New(errcode.NotController, "this controller is shutting down"))
	case <-ctx.Done():
		select {
		case c.events <- queued{event: core.Cancelled{ID: id}}:
		default: // the reply goes to its buffered channel and is discarded
		}
		return protocol.Failure(r, errcode.New(errcode.RequestTimedOut, "the client disconnected"))
	}
}

// noteFetched reports a replica's fetch offset to the loop. If the queue is full, the report is dropped and the next Fetch repeats it.
//
// If arriving is true, the caller must respond to the Fetch immediately, with or without records. A broker fetches again as soon as it receives
// records and applies them concurrently on another thread. The first Fetch past a record therefore arrives slightly before clients can see the change
// on that broker. The extra round trip gives the thread time to run, and like the thread it takes longer when the broker is busy.
//
// The extra round trip is skipped for no-op records, which no reply waits for, and for brokers that report their applied offset.
func (c *Controller) noteFetched(replica kafka.NodeID, part *kmsg.FetchRequestTopicPartition, req *kmsg.FetchRequest) (arriving bool) {
	state := c.state.Load()
	if replica < 0 || !state.Active {
		return false
	}
	ev := core.Fetched{Replica: replica, Directory: part.ReplicaDirectoryID, Offset: kafka.Offset(part.FetchOffset)}
	ev.Steady, ev.Applied = isSteady(req)
	if !ev.Applied && c.cfg.Core.PropagationWaitMs > 0 && state.Image.Broker(kafka.BrokerID(replica)) != nil {
		before, known := c.positions.Swap(replica, ev.Offset)
		ev.Arriving = !known || before != ev.Offset
		arriving = !known || ev.Arriving && before.(kafka.Offset) < kafka.Offset(c.changeEnd.Load())
	}
	select {
	case c.events <- queued{event: ev}:
	default:
	}
	return arriving
}
