package metadata

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"kvorum/broker/metadata/core"
	"kvorum/broker/quorumrecovery"
	"kvorum/internal/clock"
	"kvorum/internal/diskspace"
	"kvorum/internal/kafka"
	"kvorum/metadatalog"
	"kvorum/metadatalog/historyid"
	"kvorum/metadatalog/image"
	"kvorum/protocol"
	"kvorum/protocol/owntag"
	"kvorum/security/link"
	"kvorum/snapshot"
	"kvorum/snapshot/loader"
)

// Fetcher is the shell around a core.Observer. It owns this broker's copy of the metadata log and the loader that reads it.
//
// A batch is durable before the loader can read it, so no publisher acts on records that a crash could lose.
type Fetcher struct {
	core      *core.Observer
	quorum    core.Quorum
	logger    *slog.Logger
	link      link.Options  // for connections to controllers
	timeout   time.Duration // how long to wait for a controller's response
	learned   func(core.Leader)
	contact   func(sent time.Time, end kafka.Offset)
	successor Successor
	store     *metadatalog.Store
	snapshots *snapshot.Dir
	applied   *appliedLog
	loader    *loader.Loader
	disk      *diskspace.Disk // holds the log; writes block while it is full
	retention snapshot.Retention
	jumps     clock.JumpMeter
	// snapshotBytes is the number of log bytes after which a new snapshot is written.
	snapshotBytes int64
	// snapshotInterval is the time after which new records cause a snapshot. Zero disables that.
	snapshotInterval time.Duration

	conn               *link.Conn
	leaderEpoch        kafka.LeaderEpoch // epoch of the last leader discovered
	incoming           *incomingSnapshot
	bytesSinceSnapshot int64         // bytes stored since the last snapshot
	snapshotAt         time.Time     // of the last snapshot, or of the start
	caughtUp           chan struct{} // closed once the log has caught up with the leader
	// following is closed when the loader may start reading.
	following   chan struct{}
	unreachable chan struct{}
	begin       sync.Once
	silent      map[kafka.Endpoint]bool // unreachable controllers
	// failingSince is the time at which the controllers stopped responding, or of the last outage snapshot attempt. It is zero while they respond.
	failingSince time.Time
	// peers returns the endpoints of the other brokers in an image. It is nil if fetching from peers is disabled.
	peers func(*image.Image) []kafka.Endpoint

	// dir is the directory that holds the log. promise is this broker's recovery promise. storing is read-locked during any write that a promise could
	// forbid.
	dir     string
	promise atomic.Pointer[quorumrecovery.Promise]
	storing sync.RWMutex
	epoch   atomic.Int32 // highest epoch that the core has seen
	saving  sync.Mutex   // held while a snapshot is written

	divergence atomic.Pointer[string] // the core's last Divergence; nil if it is empty
	foreign    atomic.Bool            // the core's last Foreign
	// history describes the stored log. The images cannot, because the loader starts only after the log has caught up.
	history atomic.Pointer[historyid.Copy]

	mu     sync.Mutex
	header snapshot.Header // latest control records
}

// Close releases the resources that Open acquired. Call it after Run has returned.
func (f *Fetcher) Close() error {
	f.incoming.abandon()
	if f.conn != nil {
		f.conn.Close()
	}
	return f.store.Close()
}

// Run fetches and replays the log until ctx is done, in which case it returns nil, or until the log cannot be stored or decoded.
func (f *Fetcher) Run(ctx context.Context) error {
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return f.fetch(ctx) })
	group.Go(func() error {
		// A log that has not caught up with the leader describes an old or partial state, and replicas missing from it would be treated as strays. The
		// loader therefore waits, unless a caller that accounts for this calls Follow.
		select {
		case <-f.following:
			return f.loader.Run(ctx)
		case <-ctx.Done():
			return nil
		}
	})
	return group.Wait()
}

// Source returns the source of the images built from the local log.
func (f *Fetcher) Source() loader.Source { return f.loader }

// Log returns the local log, which contains only committed records.
func (f *Fetcher) Log() *metadatalog.Store { return f.store }

// CaughtUp returns a channel that is closed once the log has caught up with the leader. The images then include everything that was committed before
// Run was called.
func (f *Fetcher) CaughtUp() <-chan struct{} { return f.caughtUp }

// Unreachable returns a channel that is closed if every controller has been unreachable since startup and the fetcher has fetched everything that the
// other brokers have.
func (f *Fetcher) Unreachable() <-chan struct{} { return f.unreachable }

// Follow starts publishing images even if the log has not caught up yet.
func (f *Fetcher) Follow() { f.begin.Do(func() { close(f.following) }) }

// Empty reports whether the local log is empty.
func (f *Fetcher) Empty() bool { return f.store.EndOffset() == 0 }

// updatePeers passes the endpoints of the other brokers in the current image to the core. It closes f.unreachable, once, if no controller is
// reachable and the peers have nothing more to fetch.
func (f *Fetcher) updatePeers() {
	im := f.loader.Image()
	if f.peers != nil {
		f.core.SetPeers(f.peers(im))
	}
	if f.silent == nil || im.At().Offset < 0 || !f.core.PeersExhausted() {
		return
	}
	if all := f.quorum.Bootstrap; !slices.ContainsFunc(all, func(a kafka.Endpoint) bool { return !f.silent[a] }) {
		f.silent = nil
		close(f.unreachable)
	}
}

func (f *Fetcher) fetch(ctx context.Context) error {
	started := time.Now()
	var ev core.Event = core.Started{}
	for ctx.Err() == nil {
		if ev == (core.Started{}) || ev == (core.Tick{}) && f.core.Failing() {
			f.anchor()
		}
		if f.core.Failing() {
			f.updatePeers()
			f.snapshotDuringOutage()
		} else {
			f.failingSince = time.Time{}
		}
		f.core.SetPromise(f.promised())
		f.core.SetHistory(*f.history.Load())
		out := f.core.Step(time.Since(started).Milliseconds(), ev)
		f.epoch.Store(int32(f.core.Epoch()))
		f.noteDivergence()
		if out.Note != "" {
			f.logger.Warn(out.Note)
		}
		if out.Learned != nil {
			f.leaderEpoch = out.Learned.Epoch
			f.learned(*out.Learned)
		}
		if out.CaughtUp {
			f.Follow()
			close(f.caughtUp)
		}
		var err error
		switch {
		case out.Fetch != nil:
			ev = f.sendFetch(ctx, out.Address, out.Peer, out.Fetch)
		case out.Snapshot != nil:
			ev = f.sendFetchSnapshot(ctx, out.Address, out.Snapshot)
		case out.Store != nil:
			ev, err = f.storeBatches(ctx, out.Store)
		case out.Chunk != nil:
			ev, err = f.storeChunk(ctx, out.Chunk)
		default:
			clock.Sleep(ctx, time.Duration(out.WakeAtMs)*time.Millisecond-time.Since(started))
			ev = core.Tick{}
		}
		if err != nil && ctx.Err() == nil {
			return err
		}
	}
	return nil
}

func (f *Fetcher) sendFetch(ctx context.Context, address kafka.Endpoint, peer bool, req *kmsg.FetchRequest) core.Fetched {
	if f.loader.Image().At().Offset >= 0 && f.applied.isApplied(kafka.Offset(req.Topics[0].Partitions[0].FetchOffset)) {
		req.UnknownTags.Set(owntag.RegularFetch, []byte{kafka.FetchApplied})
	}
	if !peer && f.core.Foreign() {
		protocol.SetRelayedProblems(req, foreignProblems(req.ReplicaID))
	}
	sent := time.Now()
	protocol.SetWallClock(req, sent.UnixMilli(), f.jumps.Ms())
	body, err := f.exchange(ctx, address, peer, req)
	if err != nil {
		return core.Fetched{Address: address, Err: err}
	}
	resp := body.(*kmsg.FetchResponse)
	if end, ok := protocol.CommittedMetadataEnd(resp); ok && !peer && f.contact != nil && f.CheckHistory(resp) == nil {
		f.contact(sent, end)
	}
	return core.Fetched{Address: address, Resp: resp}
}

func (f *Fetcher) sendFetchSnapshot(ctx context.Context, address kafka.Endpoint, req *kmsg.FetchSnapshotRequest) core.SnapshotFetched {
	body, err := f.exchange(ctx, address, false, req)
	if err != nil {
		return core.SnapshotFetched{Address: address, Err: err}
	}
	return core.SnapshotFetched{Address: address, Resp: body.(*kmsg.FetchSnapshotResponse)}
}

// peerTimeout limits a request to another broker, which responds immediately from its local log. It is short so that a dead peer does not delay the
// next attempt to reach the controllers.
const peerTimeout = 500 * time.Millisecond

// overdue is the time within which a healthy controller responds, even if it holds a Fetch for the maximum wait.
const overdue = (core.MaxWaitMs + 200) * time.Millisecond

// exchange sends one request to address. It stops waiting for a controller once another has taken over, because a controller that hangs does not
// close its connections.
func (f *Fetcher) exchange(ctx context.Context, address kafka.Endpoint, peer bool, req kmsg.Request) (kmsg.Response, error) {
	if peer || f.successor == nil {
		return f.send(ctx, address, peer, req)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	leaderEpoch := f.leaderEpoch
	end := clock.StartAfter(ctx, overdue, func(ctx context.Context) {
		if l, ok := f.successor(ctx, address, leaderEpoch); ok {
			cancel(&core.Superseded{By: l})
		}
	})
	defer end()
	resp, err := f.send(ctx, address, peer, req)
	if cause := context.Cause(ctx); err != nil && cause != nil {
		err = fmt.Errorf("controller %s: %w", address, cause) // a canceled dial does not report the cause
	}
	return resp, err
}

// send sends req, reusing the current connection if it is connected to address.
func (f *Fetcher) send(ctx context.Context, address kafka.Endpoint, peer bool, req kmsg.Request) (kmsg.Response, error) {
	timeout, options := f.timeout, f.link
	if peer {
		timeout, options.Peer = peerTimeout, "broker"
	}
	ctx, cancel := clock.WithIdleTimeout(ctx, timeout)
	defer cancel()
	if f.conn != nil && f.conn.To() != address {
		f.conn.Close()
		f.conn = nil
	}
	if f.conn == nil {
		var err error
		if f.conn, err = link.Open(ctx, address, options); err != nil {
			if !peer && f.silent != nil {
				f.silent[address] = true
			}
			return nil, err
		}
		if !peer {
			f.silent = nil
		}
	}
	resp, err := f.conn.Do(ctx, req)
	if err != nil {
		f.conn.Close()
		f.conn = nil
	}
	return resp, err
}
