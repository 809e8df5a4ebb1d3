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
	"kvorum/broker/recovery"
	"kvorum/internal/clock"
	"kvorum/internal/diskspace"
	"kvorum/internal/kafka"
	"kvorum/metadatalog"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/loader"
	"kvorum/protocol/link"
	"kvorum/snapshot"
)

// Fetcher runs a core.Observer: it owns this broker's copy of the metadata log and
// the loader that follows it.
//
// A batch is on the disk before the loader can read it, so that no publisher acts
// on what a crash would take back.
type Fetcher struct {
	core      *core.Observer
	quorum    core.Quorum
	logger    *slog.Logger
	link      link.Options  // to controllers
	timeout   time.Duration // for which a controller may say nothing
	learned   func(core.Leader)
	successor Successor
	store     *metadatalog.Store
	snapshots *snapshot.Dir
	applied   *appliedLog
	loader    *loader.Loader
	disk      *diskspace.Disk // that the log is on; its writes wait for room
	retention snapshot.Retention
	// snapshotBytes is after how many bytes of the log a snapshot is made.
	snapshotBytes int64
	steady        clock.Steady

	conn     *link.Conn
	led      kafka.LeaderEpoch // the epoch of the last leader that was learned
	incoming *incomingSnapshot
	since    int64         // bytes stored since the last snapshot
	caughtUp chan struct{} // closed when the log has been as long as the leader's
	// following is closed when the loader may read.
	following   chan struct{}
	unreachable chan struct{}
	begin       sync.Once
	silent      map[kafka.Endpoint]bool // controllers that could not be reached
	// failingSince is when the controllers stopped answering, or was looked at last; zero while
	// they answer.
	failingSince time.Time
	// peers finds the other brokers in an image; nil where they are not asked.
	peers func(*image.Image) []kafka.Endpoint

	// dir has the copy. promise is what this broker has promised to whoever begins a new quorum;
	// storing is held for reading while something is stored that a promise may forbid.
	dir     string
	promise atomic.Pointer[recovery.Promise]
	storing sync.RWMutex
	epoch   atomic.Int32 // the highest that the core has heard of
	saving  sync.Mutex   // held while a snapshot is written

	divergence atomic.Pointer[string] // the core's last Divergence; nil if it is empty

	mu     sync.Mutex
	header snapshot.Header // the newest control records
}

// Close ends what Open began, after Run.
func (f *Fetcher) Close() error {
	f.incoming.abandon()
	if f.conn != nil {
		f.conn.Close()
	}
	return f.store.Close()
}

// Run fetches and replays until ctx ends (nil) or the log cannot be kept or
// understood any more.
func (f *Fetcher) Run(ctx context.Context) error {
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return f.fetch(ctx) })
	group.Go(func() error {
		// A log that is shorter than the leader's is a state of long ago, or a part of
		// one: replicas that are missing in it would be taken for strays. Who begins
		// without it must know that (Follow).
		select {
		case <-f.following:
			return f.loader.Run(ctx)
		case <-ctx.Done():
			return nil
		}
	})
	return group.Wait()
}

// Source gives the images of the copy.
func (f *Fetcher) Source() loader.Source { return f.loader }

// Log is the copy itself: what is committed, and nothing else.
func (f *Fetcher) Log() *metadatalog.Store { return f.store }

// CaughtUp is closed when the log has been as long as the leader's: the images hold
// everything that was committed before Run.
func (f *Fetcher) CaughtUp() <-chan struct{} { return f.caughtUp }

// Unreachable is closed when no controller could be reached, before any was, and the other
// brokers have given what they have.
func (f *Fetcher) Unreachable() <-chan struct{} { return f.unreachable }

// Follow lets the images begin before the log has caught up.
func (f *Fetcher) Follow() { f.begin.Do(func() { close(f.following) }) }

// Empty reports whether there is nothing to follow.
func (f *Fetcher) Empty() bool { return f.store.EndOffset() == 0 }

// unanswered notes that a controller's address could not be reached.
func (f *Fetcher) unanswered(address kafka.Endpoint) {
	if f.silent != nil {
		f.silent[address] = true
	}
}

// lookAround tells the core where the other brokers are, as far as the image knows.
// When no controller can be reached and they have given what they have, it says so
// once.
func (f *Fetcher) lookAround() {
	im := f.loader.Image()
	if f.peers != nil {
		f.core.SetPeers(f.peers(im))
	}
	if f.silent == nil || im.At().Offset < 0 || !f.core.PeersOver() {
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
			f.lookAround()
			f.rememberInSilence()
		} else {
			f.failingSince = time.Time{}
		}
		f.core.Obey(f.promised())
		out := f.core.Step(time.Since(started).Milliseconds(), ev)
		f.epoch.Store(int32(f.core.Epoch()))
		f.noteDivergence()
		if out.Note != "" {
			f.logger.Warn(out.Note)
		}
		if out.Learned != nil {
			f.led = out.Learned.Epoch
			f.learned(*out.Learned)
		}
		if out.CaughtUp {
			f.Follow()
			close(f.caughtUp)
		}
		var err error
		switch {
		case out.Fetch != nil:
			ev = f.askFetch(ctx, out.Address, out.Peer, out.Fetch)
		case out.Snapshot != nil:
			ev = f.askSnapshot(ctx, out.Address, out.Snapshot)
		case out.Store != nil:
			ev, err = f.keep(ctx, out.Store)
		case out.Chunk != nil:
			ev, err = f.keepChunk(ctx, out.Chunk)
		default:
			clock.Rest(ctx, time.Duration(out.WakeAtMs)*time.Millisecond-time.Since(started))
			ev = core.Tick{}
		}
		if err != nil && ctx.Err() == nil {
			return err
		}
	}
	return nil
}

func (f *Fetcher) askFetch(ctx context.Context, address kafka.Endpoint, peer bool, req *kmsg.FetchRequest) core.Fetched {
	if f.loader.Image().At().Offset >= 0 && f.applied.acted(kafka.Offset(req.Topics[0].Partitions[0].FetchOffset)) {
		req.UnknownTags.Set(kafka.TagSteady, []byte{kafka.TagApplied})
	}
	body, err := f.exchange(ctx, address, peer, req)
	if err != nil {
		return core.Fetched{Address: address, Err: err}
	}
	return core.Fetched{Address: address, Resp: body.(*kmsg.FetchResponse)}
}

func (f *Fetcher) askSnapshot(ctx context.Context, address kafka.Endpoint, req *kmsg.FetchSnapshotRequest) core.SnapshotFetched {
	body, err := f.exchange(ctx, address, false, req)
	if err != nil {
		return core.SnapshotFetched{Address: address, Err: err}
	}
	return core.SnapshotFetched{Address: address, Resp: body.(*kmsg.FetchSnapshotResponse)}
}

// peerTimeout bounds a question to another broker, which answers at once from what it
// has: a dead one is not to keep this one from the controllers.
const peerTimeout = 500 * time.Millisecond

// overdue is when a controller that is well has answered, however long it may hold a Fetch.
const overdue = (core.MaxWaitMs + 200) * time.Millisecond

// exchange sends one request to an address. It does not wait for a controller that has a
// successor: one that stands still closes no connection.
func (f *Fetcher) exchange(ctx context.Context, address kafka.Endpoint, peer bool, req kmsg.Request) (kmsg.Response, error) {
	if peer || f.successor == nil {
		return f.send(ctx, address, peer, req)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	led := f.led
	end := clock.Meanwhile(ctx, overdue, func(ctx context.Context) {
		if l, ok := f.successor(ctx, address, led); ok {
			cancel(&core.Succeeded{By: l})
		}
	})
	defer end()
	resp, err := f.send(ctx, address, peer, req)
	if cause := context.Cause(ctx); err != nil && cause != nil {
		err = fmt.Errorf("controller %s: %w", address, cause) // a dial that is ended does not say why
	}
	return resp, err
}

// send goes over the connection that is there, where it leads to the address.
func (f *Fetcher) send(ctx context.Context, address kafka.Endpoint, peer bool, req kmsg.Request) (kmsg.Response, error) {
	timeout, options := f.timeout, f.link
	if peer {
		timeout, options.Peer = peerTimeout, "broker"
	}
	ctx, cancel := clock.WithPatience(ctx, timeout)
	defer cancel()
	if f.conn != nil && f.conn.To() != address {
		f.conn.Close()
		f.conn = nil
	}
	if f.conn == nil {
		var err error
		if f.conn, err = link.Open(ctx, address, options); err != nil {
			f.conn = nil
			if !peer {
				f.unanswered(address)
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
