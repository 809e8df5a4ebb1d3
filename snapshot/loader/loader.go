// Package loader follows a metadata log and delivers each new metadata image to publishers. It also loads images from snapshots and saves them as
// snapshots. The logic that turns records into images is in metadatalog/replay.
package loader

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/replay"
	"kvorum/snapshot"
)

// Publisher acts on new metadata images. Publish is called by one goroutine at a time, in log order. It may block, and the loader waits for it. The
// first call reports the whole image as changes from the empty image. A publisher must handle its own errors. Publishers are compared with ==, so
// they should be pointers.
type Publisher interface {
	// Name identifies the publisher in messages, for example "replica manager".
	Name() string
	// Publish receives the changes, the new image and its manifest. All three are immutable.
	Publish(c *image.Changes, im *image.Image, m replay.Manifest)
}

// Source provides the cluster's metadata to components that follow it. On a controller it is the loader of the controller's own store, on a broker it
// is the loader of the fetched log, and a combined node shares one for both roles.
type Source interface {
	// Image returns the last published image, or the empty image before the first publication. A new image becomes visible here just before the
	// publishers are called.
	Image() *image.Image
	// AddPublisher registers p. It blocks until an image is available and p has received it, or until ctx is done.
	AddPublisher(ctx context.Context, p Publisher) error
	// RemovePublisher unregisters p. Once it returns, p is not called again.
	RemovePublisher(ctx context.Context, p Publisher) error
}

// Log is the committed log that a Loader follows. *metadatalog.Store implements it.
type Log interface {
	LogStart() kafka.Offset
	EndOffset() kafka.Offset
	// Read returns whole batches starting with the one that contains from, or nothing at the end of the log.
	Read(from kafka.Offset, maxBytes int) ([]byte, error)
	// WaitChanged returns a channel that is closed when EndOffset changes.
	WaitChanged() <-chan struct{}
}

// Options configures a Loader.
type Options struct {
	// Log is replayed to its end and then followed as it grows.
	Log Log
	// Snapshots holds the log's snapshots, or is nil if there are none. The latest snapshot is loaded if the log starts after the next offset to replay.
	Snapshots *snapshot.Dir
	// Observe is called for each control record. It may be nil.
	Observe replay.Observer
	// Publishers are the initial publishers, in the order in which they are called.
	Publishers []Publisher
}

// readBytes is how much of the log is replayed between two publications. It bounds the memory that a step uses in addition to the images, although a
// single metadata batch may be larger (up to 8 MiB).
const readBytes = 1 << 20

// Loader follows a log with a Replayer and calls the publishers. It publishes nothing until it has reached the end of the log once, so that
// publishers do not act on outdated state.
type Loader struct {
	options Options
	replay  *replay.Replayer
	image   atomic.Pointer[image.Image]

	requests   chan request
	publishers []subscription // owned by Run
	caughtUp   bool           // whether the end of the log has been reached once
	done       chan struct{}
}

var _ Source = (*Loader)(nil)

// subscription is a publisher and whether it has received its first image.
type subscription struct {
	Publisher
	started bool
	ready   chan<- struct{} // closed after the first image; may be nil
}

// request asks Run to add or to remove a publisher.
type request struct {
	add, remove Publisher
	ready       chan<- struct{}
}

// ErrStopped is returned by a Loader's methods after Run has returned.
var ErrStopped = errors.New("the metadata loader has stopped")

// New returns a loader. Call Run to start it.
func New(o Options) *Loader {
	l := &Loader{options: o, replay: replay.New(o.Observe), requests: make(chan request), done: make(chan struct{})}
	for _, p := range o.Publishers {
		l.publishers = append(l.publishers, subscription{Publisher: p})
	}
	l.image.Store(l.replay.Image())
	return l
}

// Image returns the last published image. It is safe for concurrent use.
func (l *Loader) Image() *image.Image { return l.image.Load() }

// AddPublisher implements Source.
func (l *Loader) AddPublisher(ctx context.Context, p Publisher) error {
	ready := make(chan struct{})
	return l.submit(ctx, request{add: p, ready: ready}, ready)
}

// RemovePublisher implements Source.
func (l *Loader) RemovePublisher(ctx context.Context, p Publisher) error {
	ready := make(chan struct{})
	return l.submit(ctx, request{remove: p, ready: ready}, ready)
}

func (l *Loader) submit(ctx context.Context, r request, ready <-chan struct{}) error {
	select {
	case l.requests <- r:
	case <-l.done:
		return ErrStopped
	case <-ctx.Done():
		return ctx.Err()
	}
	select {
	case <-ready:
		return nil
	case <-l.done:
		return ErrStopped
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Run follows the log until ctx is done, and then returns nil. If the log cannot be applied, it returns an error that names the offset, and the last
// published image remains current. Call Run once, in a goroutine that the caller owns.
func (l *Loader) Run(ctx context.Context) error {
	defer close(l.done)
	for {
		changed := l.options.Log.WaitChanged() // before the read, so that no change is missed
		if err := l.catchUp(ctx); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case r := <-l.requests:
			l.serve(r)
		}
	}
}

// catchUp replays the log to its end.
func (l *Loader) catchUp(ctx context.Context) error {
	for ctx.Err() == nil {
		if l.replay.NextOffset() < l.options.Log.LogStart() {
			if err := l.loadSnapshot(); err != nil {
				return err
			}
			continue
		}
		end := l.options.Log.EndOffset()
		if end < l.replay.NextOffset() {
			return fmt.Errorf("replay the metadata log: the log ends at offset %d but was already replayed up to %d; committed records have been lost",
				end, l.replay.NextOffset())
		}
		data, err := l.options.Log.Read(l.replay.NextOffset(), readBytes)
		if err != nil {
			if l.replay.NextOffset() < l.options.Log.LogStart() {
				continue // the log start offset advanced concurrently
			}
			return fmt.Errorf("replay the metadata log: %w", err)
		}
		if len(data) == 0 {
			l.caughtUp = true
			l.startPublishers()
			return nil
		}
		steps, err := l.replay.Feed(data)
		l.publish(steps)
		if err != nil {
			return err
		}
	}
	return nil
}

// loadSnapshot loads the latest snapshot that ends at or after the log start offset. If that snapshot is corrupt, it falls back to an older one that
// also qualifies.
func (l *Loader) loadSnapshot() error {
	start := l.options.Log.LogStart()
	var list []snapshot.Info
	if l.options.Snapshots != nil {
		list = l.options.Snapshots.List()
	}
	var corrupt error
	for _, info := range list { // latest first
		if info.ID.Offset < start {
			break
		}
		step, err := l.readSnapshot(info.ID)
		if err == nil {
			l.publish([]replay.Published{step})
			return nil
		}
		if !errors.Is(err, snapshot.ErrCorrupt) {
			return err
		}
		corrupt = errors.Join(corrupt, err)
	}
	if corrupt != nil {
		return fmt.Errorf("the metadata log starts at offset %d, and no snapshot of the earlier records is readable: %w", start, corrupt)
	}
	return fmt.Errorf("the metadata log starts at offset %d, but no snapshot covers the earlier records (%d found); copy a snapshot from another controller",
		start, len(list))
}

func (l *Loader) readSnapshot(id kafka.EpochOffset) (replay.Published, error) {
	file, err := l.options.Snapshots.Open(id)
	if err != nil {
		return replay.Published{}, err
	}
	defer file.Close() // opened read-only
	s, err := ReadSnapshot(id, file)
	if err != nil {
		return replay.Published{}, err
	}
	return l.replay.Load(s), nil
}

// publish delivers steps to the publishers that have received their first image.
func (l *Loader) publish(steps []replay.Published) {
	for _, s := range steps {
		if l.caughtUp {
			l.image.Store(s.Image)
		}
		for _, p := range l.publishers {
			if p.started {
				p.Publish(s.Changes, s.Image, s.Manifest)
			}
		}
	}
}

// startPublishers delivers the first image to publishers that have not had one, once an image is available.
func (l *Loader) startPublishers() {
	im := l.replay.Image()
	if im.At().Offset < 0 || !l.caughtUp {
		return
	}
	l.image.Store(im)
	for i := range l.publishers {
		p := &l.publishers[i]
		if p.started {
			continue
		}
		p.started = true
		p.Publish(image.Diff(image.Empty(), im), im, replay.Manifest{Kind: replay.FromSnapshot})
		if p.ready != nil {
			close(p.ready)
			p.ready = nil
		}
	}
}

// serve handles an AddPublisher or RemovePublisher request.
func (l *Loader) serve(r request) {
	if r.add != nil {
		l.publishers = append(l.publishers, subscription{Publisher: r.add, ready: r.ready})
		l.startPublishers()
		return
	}
	kept := l.publishers[:0:0]
	for _, p := range l.publishers {
		switch {
		case p.Publisher != r.remove:
			kept = append(kept, p)
		case p.ready != nil:
			close(p.ready)
		}
	}
	l.publishers = kept
	close(r.ready)
}
