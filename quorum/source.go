package quorum

import (
	"context"
	"fmt"
	"sync"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/replay"
	"kvorum/quorum/core"
	"kvorum/snapshot/loader"
)

// Source delivers the controller's committed images to a broker in the same process, so a combined node has a single metadata store and a single
// image.
//
// The first image comes from the node's local log at startup and may be stale. Confirmed signals when the images have caught up.
type Source struct {
	controller *Controller
	durable    bool
	alone      func() bool
	requests   chan sourceRequest
	done       chan struct{}
	confirmed  chan struct{}

	followers []loader.Publisher // owned by Run
	last      *image.Image       // the last image published to followers
	end       kafka.Offset       // the log end offset that corresponds to last
}

var _ loader.Source = (*Source)(nil)

type sourceRequest struct {
	add, remove loader.Publisher
	ready       chan<- struct{}
}

// NewSource returns a source of c's images for the broker on the same node. The caller must then call Run. Replies to metadata changes wait until the
// broker's publishers have applied them.
//
// If durable is set, the metadata log is fsynced up to an image before any publisher applies that image. A broker needs this to serve from the local
// log after a crash while the quorum has no majority: the Raft log contains all the records but does not record how far they are committed. The fsync
// is skipped if this controller is the only one (alone), because it commits its entire Raft log at startup and publishes no image before that.
func NewSource(c *Controller, durable bool, alone func() bool) *Source {
	c.unpublished.start()
	return &Source{
		controller: c, durable: durable, alone: alone, requests: make(chan sourceRequest), done: make(chan struct{}), confirmed: make(chan struct{}),
		last: image.Empty(),
	}
}

// Confirmed returns a channel that is closed once the images include everything committed before this process started. That is the case when this
// controller is active, or when its log has reached a log end offset that the active controller reported after startup.
func (s *Source) Confirmed() <-chan struct{} { return s.confirmed }

// Image returns the controller's latest committed image.
func (s *Source) Image() *image.Image { return s.controller.State().Image }

// AddPublisher implements loader.Source. The first image is published once the log that existed when Run started has been folded.
func (s *Source) AddPublisher(ctx context.Context, p loader.Publisher) error {
	ready := make(chan struct{})
	return s.call(ctx, sourceRequest{add: p, ready: ready}, ready)
}

// RemovePublisher implements loader.Source.
func (s *Source) RemovePublisher(ctx context.Context, p loader.Publisher) error {
	ready := make(chan struct{})
	return s.call(ctx, sourceRequest{remove: p, ready: ready}, ready)
}

func (s *Source) call(ctx context.Context, r sourceRequest, ready <-chan struct{}) error {
	select {
	case s.requests <- r:
	case <-s.done:
		return loader.ErrStopped
	case <-ctx.Done():
		return ctx.Err()
	}
	select {
	case <-ready:
		return nil
	case <-s.done:
		return loader.ErrStopped
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Run delivers images to the publishers until ctx is done. If several images are pending, it delivers only the latest.
func (s *Source) Run(ctx context.Context) error {
	defer close(s.done)
	var waiting []sourceRequest // callers blocked until the first image
	startEnd, confirmed := s.controller.log.Store().EndOffset(), false
	for {
		changed, activeEndKnown := s.controller.WaitState(), s.controller.waitActiveEnd()
		state := s.controller.State()
		if state.End >= startEnd && state.Image.At().Offset >= 0 && (confirmed || !s.durable || !s.alone() || s.controller.isCaughtUp(state)) {
			if err := s.publish(s.pendingChanges(state.Image)); err != nil {
				return err
			}
			for _, r := range waiting {
				s.addPublisher(r)
			}
			waiting = nil
			s.end = state.End
			s.report()
			if !confirmed && s.controller.isCaughtUp(state) {
				confirmed = true
				close(s.confirmed)
			}
		}
		select {
		case <-changed:
		case <-activeEndKnown:
		case r := <-s.requests:
			switch {
			case r.add == nil:
				s.remove(r)
			case s.last.At().Offset < 0:
				waiting = append(waiting, r)
			default:
				s.addPublisher(r)
				s.report()
			}
		case <-ctx.Done():
			return nil
		}
	}
}

// report tells the controller which offset the publishers have applied.
func (s *Source) report() {
	if len(s.followers) == 0 {
		return
	}
	select {
	case s.controller.events <- queued{event: core.Applied{Broker: kafka.BrokerID(s.controller.cfg.Core.Self), End: s.end}}:
	case <-s.controller.done:
	}
}

// pendingChanges returns the changes since the last publication, or nil if there are none, and whether any of them came from a snapshot. The changes
// may be ahead of im if the loop is about to publish a newer state.
func (s *Source) pendingChanges(im *image.Image) (*image.Changes, replay.Kind) {
	changes, kind := s.controller.unpublished.take()
	switch {
	case changes != nil && changes.Old == s.last:
		return changes, kind
	case changes != nil:
		return image.Diff(s.last, changes.New), kind
	case im.At().Offset > s.last.At().Offset: // changes from before the accumulator was started
		return image.Diff(s.last, im), replay.FromSnapshot
	}
	return nil, kind
}

func (s *Source) publish(changes *image.Changes, kind replay.Kind) error {
	if changes == nil {
		return nil
	}
	if s.durable && !s.alone() {
		if err := s.controller.log.Store().Sync(); err != nil {
			return fmt.Errorf("fsync the metadata log before the broker applies it: %w", err)
		}
	}
	s.last = changes.New
	for _, p := range s.followers {
		p.Publish(changes, s.last, replay.Manifest{Kind: kind})
	}
	return nil
}

func (s *Source) addPublisher(r sourceRequest) {
	r.add.Publish(image.Diff(image.Empty(), s.last), s.last, replay.Manifest{Kind: replay.FromSnapshot})
	s.followers = append(s.followers, r.add)
	close(r.ready)
}

func (s *Source) remove(r sourceRequest) {
	kept := s.followers[:0:0]
	for _, p := range s.followers {
		if p != r.remove {
			kept = append(kept, p)
		}
	}
	s.followers = kept
	close(r.ready)
}

// WaitLeader waits until this controller knows the active controller, which may be itself, and returns the active controller's endpoint for the first
// controller listener.
func (c *Controller) WaitLeader(ctx context.Context) (id kafka.NodeID, epoch kafka.LeaderEpoch, address kafka.Endpoint, err error) {
	for {
		changed := c.WaitState()
		state := c.State()
		if state.Leader != kafka.NoNode && (state.Leader != c.cfg.Core.Self || state.Active) {
			if at, ok := c.controllerEndpoint(state.Leader); ok {
				return state.Leader, state.Epoch, at, nil
			}
		}
		select {
		case <-changed:
		case <-c.done:
			return kafka.NoNode, kafka.NoEpoch, kafka.Endpoint{}, loader.ErrStopped
		case <-ctx.Done():
			return kafka.NoNode, kafka.NoEpoch, kafka.Endpoint{}, ctx.Err()
		}
	}
}

// changeAccumulator passes image changes from the loop to a Source, which may be slower. Unconsumed changes are merged into one, so memory use is
// proportional to the number of entities changed.
type changeAccumulator struct {
	mu      sync.Mutex
	on      bool // a Source consumes the changes
	changes *image.Changes
	kind    replay.Kind // FromSnapshot if any of the changes came from a snapshot
}

func (g *changeAccumulator) start() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.on = true
}

// hasConsumer reports whether a Source consumes the changes, that is, whether a broker runs in this process.
func (g *changeAccumulator) hasConsumer() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.on
}

// add takes ownership of the changes. The caller must not use them afterward.
func (g *changeAccumulator) add(list []*image.Changes, kind replay.Kind) {
	if len(list) == 0 {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.on {
		return
	}
	g.kind = max(g.kind, kind)
	for _, c := range list {
		if g.changes == nil {
			g.changes = c
		} else {
			g.changes.Extend(c)
		}
	}
}

func (g *changeAccumulator) take() (*image.Changes, replay.Kind) {
	g.mu.Lock()
	defer g.mu.Unlock()
	c, kind := g.changes, g.kind
	g.changes, g.kind = nil, replay.FromLog
	return c, kind
}
