// Package syncer is the coordinator of mirrors. For each mirror that this broker coordinates, it polls the source and copies new topics, partition counts,
// configs, group offsets and ACLs. It also runs the preflight of a planned mirror. Package core makes the decisions, and package mirroring copies the
// records.
package syncer

import (
	"context"
	"log/slog"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/metadata"
	"kvorum/broker/storage"
	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/mirrorstate"
	"kvorum/protocol/errcode"
	"kvorum/protocol/mirror"
	"kvorum/security/link"
)

// Config holds the configuration and dependencies of a Syncer.
type Config struct {
	Self      kafka.BrokerID
	ClusterID string
	Images    *metadata.Visible
	// Layers returns the node configs in effect, which supply the defaults of topic configs and the config providers.
	Layers func() config.Layers
	// OffsetsRetention is offsets.retention.minutes.
	OffsetsRetention time.Duration
	// Listener is the name of the inter-broker listener, and Dial connects to that listener of any broker in this cluster.
	Listener string
	Dial     func(context.Context, kafka.Endpoint) (*link.Conn, error)
	// Controller sends a request to the active controller.
	Controller func(context.Context, kmsg.Request) (kmsg.Response, error)
	// ControllerSilence returns the time since a controller last responded to this broker.
	ControllerSilence func() time.Duration
	// Confirm returns once Images has all metadata that was committed before the call.
	Confirm func(context.Context) error
	// Describe returns the status of the partitions that this broker leads. AdvanceLogStart deletes the first records of such a partition, and returns a
	// protocol error.
	Describe        func(mirror.Query) mirror.Description
	AdvanceLogStart func(kafka.TopicPartition, kafka.LeaderEpoch, kafka.Offset) error
	// Replica returns the log of one of this broker's replicas, and CompactLike is logdirs.Cleaner.CompactLike.
	Replica     func(kafka.TopicPartition) (*storage.Log, error)
	CompactLike func(context.Context, *storage.Log, storage.Reference, kafka.Offset) error
	Log         *slog.Logger
}

// Syncer coordinates the mirrors that select this broker. It is safe for concurrent use.
type Syncer struct {
	cfg Config
	// workers is replaced and never modified, so that Status needs no lock.
	workers atomic.Pointer[map[string]*worker]
	// preflights limits the concurrent preflights.
	preflights chan struct{}

	mu     sync.Mutex
	latest view
	// start runs a worker until its stop function is called. It is nil while Run is not running.
	start func(*worker)
}

// view is an image with its decoded mirrors.
type view struct {
	image *image.Image
	state mirrorstate.State
}

// partition returns the state of a partition, or nil. An operator can delete a topic between two views of one pass.
func (v view) partition(tp kafka.TopicPartition) *image.Partition {
	if t := v.image.TopicByName(tp.Topic); t != nil {
		return t.Partition(tp.Partition)
	}
	return nil
}

// New returns a Syncer, which coordinates nothing until Run is called.
func New(cfg Config) *Syncer {
	s := &Syncer{cfg: cfg, preflights: make(chan struct{}, maxPreflights)}
	s.workers.Store(&map[string]*worker{})
	return s
}

// Run follows the images until ctx is canceled. The controllers must have confirmed the broker's image, because a stale one can show a promoted topic as
// a mirror topic.
func (s *Syncer) Run(ctx context.Context) {
	var running sync.WaitGroup
	s.mu.Lock()
	s.latest.image = nil // The next view starts the workers.
	s.start = func(w *worker) {
		ctx, stop := context.WithCancel(ctx)
		w.stop, w.stopped = stop, ctx.Done()
		running.Go(func() { w.run(ctx) })
	}
	s.mu.Unlock()
	running.Go(func() { s.repairReplicas(ctx) })
	for ctx.Err() == nil {
		seen := s.view().image
		_ = s.cfg.Images.Wait(ctx, func(im *image.Image) bool { return im != seen }) // It fails only if ctx is canceled.
	}
	s.mu.Lock()
	s.start = nil
	s.workers.Store(&map[string]*worker{})
	s.mu.Unlock()
	running.Wait()
}

// view returns the broker's latest image, after it has adjusted the workers to that image. It takes constant time in a cluster without mirrors.
func (s *Syncer) view() view {
	s.mu.Lock()
	defer s.mu.Unlock()
	im := s.cfg.Images.Load()
	if im == s.latest.image {
		return s.latest
	}
	state, changed := mirrorstate.Read(im, s.latest.state)
	changed = changed || s.latest.image == nil || im.Config(mirrorstate.CredentialsResource) != s.latest.image.Config(mirrorstate.CredentialsResource)
	s.latest = view{im, state}
	if s.start != nil && len(state.Mirrors)+len(*s.workers.Load()) > 0 {
		s.assign(changed)
	}
	return s.latest
}

// assign starts and stops workers. changed is true if a mirror may have changed.
func (s *Syncer) assign(changed bool) {
	before, after := *s.workers.Load(), map[string]*worker{}
	for name, m := range s.latest.state.Mirrors {
		if mirrorstate.Coordinator(s.latest.image, name) != s.cfg.Self {
			continue
		}
		w := before[name]
		if w == nil || w.createdMs != m.CreatedMs {
			w = newWorker(s, name, s.latest)
			s.start(w)
		} else if changed {
			w.update(s.latest)
		}
		after[name] = w
	}
	if maps.Equal(before, after) {
		return
	}
	s.workers.Store(&after)
	for name, w := range before {
		if after[name] != w {
			w.stop()
		}
	}
}

// Status returns the outcome of a mirror's latest synchronization, or nil if this broker does not coordinate the mirror. It does not block. The caller
// must not modify the slices in the result.
func (s *Syncer) Status(name string) *mirror.SyncStatus {
	if w := (*s.workers.Load())[name]; w != nil {
		return w.status()
	}
	return nil
}

// Sync serves a SyncMirror request. The error is a protocol error. A synchronization that fails is not an error, and is described by the result's status.
func (s *Syncer) Sync(ctx context.Context, req mirror.SyncRequest) (mirror.SyncResult, error) {
	v := s.view()
	if req.Preflight != nil {
		result, err := s.preflight(ctx, v, req.Mirror, *req.Preflight)
		return mirror.SyncResult{Preflight: result}, err
	}
	if _, exists := v.state.Mirrors[req.Mirror]; !exists {
		return mirror.SyncResult{}, errcode.New(errcode.ResourceNotFound, "Mirror %.80q does not exist.", req.Mirror)
	}
	if len(req.LogStarts) > 0 {
		return mirror.SyncResult{}, s.advanceLogStarts(ctx, req.Mirror, req.LogStarts)
	}
	for _, name := range req.Topics {
		if t := v.image.TopicByName(name); t == nil || v.state.Topics[t.ID].Mirror != req.Mirror {
			return mirror.SyncResult{}, errcode.New(errcode.UnknownTopicOrPartition, "Mirror %s has no topic %.249q.", req.Mirror, name)
		}
	}
	w := (*s.workers.Load())[req.Mirror]
	if w == nil {
		return mirror.SyncResult{}, s.notCoordinator(req.Mirror)
	}
	return w.serve(ctx, req)
}

func (s *Syncer) notCoordinator(name string) error {
	return errcode.New(errcode.NotCoordinator, "Broker %d is not the coordinator of mirror %s.", s.cfg.Self, name)
}
