package mirror

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/migration/convert"
	"kvorum/migration/zk"
	"kvorum/migration/znode"
)

const (
	// maxConflicts limits how often a concurrent modification is retried while writing one image, so that another writer cannot keep Apply busy forever.
	maxConflicts = 8
	// reconnectBackoff is the delay after a lost connection. The client reconnects automatically.
	reconnectBackoff = 100 * time.Millisecond
	// tooLargeAfterTries is the number of times that the connection must drop while writing a large znode before the size is assumed to be the cause.
	tooLargeAfterTries = 2
)

// ErrOlder is returned, wrapped, if an image is older than the metadata in ZooKeeper.
var ErrOlder = errors.New("ZooKeeper holds newer metadata")

// Config configures a Mirror.
type Config struct {
	Client *zk.Client
	// Fence is the fence of this controller's claim. The Mirror takes exclusive ownership of it.
	Fence *zk.Fence
	// Secret is the brokers' password.encoder.secret, or "" if they have none.
	Secret string
	// Cipher is the brokers' password.encoder.cipher.algorithm, or "" if it is unknown.
	Cipher string
	// Read is a tree that Client.Read returned after the claim, for use by the first reconciliation. If it is nil, the Mirror reads ZooKeeper itself.
	// The Mirror modifies the tree and releases it after that reconciliation.
	Read *znode.Tree
	// OnWait, if not nil, is called with each connection error while Apply waits for ZooKeeper.
	OnWait func(err error)
}

// Mirror writes images to ZooKeeper. It is not safe for concurrent use.
//
// A Mirror has no state that must survive a failover. A new Mirror, on this controller or the next, starts with a reconciliation that reads ZooKeeper
// and writes only the differences.
type Mirror struct {
	config Config
	// at is the image that ZooKeeper holds, or nil if that is unknown.
	at *image.Image
	// large holds the znodes that ZooKeeper rejected, by path.
	large map[string]tooLarge
	// outdated holds the znodes that could not be brought up to date, by path. An entry remains until a later image affects its znode.
	outdated map[string]znode.Problem
}

// tooLarge records the size of a rejected znode and the number of consecutive failures.
type tooLarge struct{ bytes, tries int }

// New returns a Mirror that has not yet read ZooKeeper.
func New(c Config) *Mirror { return &Mirror{config: c} }

// Written returns the position stored in /migration: the last metadata log offset written to ZooKeeper, and its epoch.
func (m *Mirror) Written() (kafka.Offset, kafka.LeaderEpoch) {
	v := m.config.Fence.Migration.Value
	return v.Offset, v.Epoch
}

// Report describes the work done by one call to Apply.
type Report struct {
	// Writes is the number of znodes created, updated or deleted, including change notifications.
	Writes int
	// Reconciled is true if the entire tree was read and compared, rather than only the changes.
	Reconciled bool
	// Conflicts is the number of concurrent modifications detected.
	Conflicts int
	// Problems lists the parts of the image that ZooKeeper cannot store, with reasons. Everything else was written.
	Problems []znode.Problem
}

// Apply writes an image to ZooKeeper and then records its offset in /migration. If Apply returns no error, a majority of the ZooKeeper servers have
// both. The image must be committed and complete, because anything that is not in it is deleted.
//
// Apply writes only the znodes that differ from the image, each conditional on the version that it just read. If a znode was modified concurrently,
// Apply reads and writes it again. If a znode is too large for ZooKeeper, Apply leaves it unchanged and adds a problem to the report. If the
// connection or session is lost, Apply waits to reconnect, determines the outcome of the in-flight transaction, and continues.
//
// Apply fails if ctx is done, which also closes the client. It returns zk.ErrDeposed if another controller has claimed ZooKeeper, and ErrOlder,
// without writing, if the image is older than the metadata in ZooKeeper. After an error, the next Apply reconciles.
func (m *Mirror) Apply(ctx context.Context, im *image.Image) (Report, error) {
	if written, _ := m.Written(); im.At().Offset < written {
		return Report{}, fmt.Errorf("write the metadata up to offset %d to ZooKeeper: %w, up to offset %d", im.At().Offset, ErrOlder, written)
	}
	var conflicts, deposedRetries int
	for {
		report, err := m.write(ctx, im)
		if err == nil {
			m.at = im
			maps.DeleteFunc(m.large, func(_ string, n tooLarge) bool { return n.tries < tooLargeAfterTries }) // the connection caused these failures, not the size
			report.Conflicts = conflicts
			return report, nil
		}
		var conflict *zk.ConflictError
		var large *zk.TooLargeError
		if errors.As(err, &large) {
			m.recordTooLarge(large)
		}
		switch {
		case errors.As(err, &conflict) && conflicts < maxConflicts:
			if conflicts++; conflicts > 1 {
				m.at = nil // repeated conflicts require a full reconciliation
			}
			continue
		case ctx.Err() == nil && (zk.Lost(err) || large != nil || errors.Is(err, zk.ErrDeposed) && deposedRetries == 0):
			// If the response to one of this controller's transactions was lost, /migration may have a new version that looks like another controller's write.
			if errors.Is(err, zk.ErrDeposed) {
				deposedRetries++
			}
			clock.Sleep(ctx, reconnectBackoff)
			if err = m.refence(ctx); err == nil {
				continue
			}
		}
		m.at = nil
		return Report{}, fmt.Errorf("write the metadata up to offset %d to ZooKeeper: %w", im.At().Offset, err)
	}
}

// recordTooLarge records a znode that ZooKeeper rejected.
func (m *Mirror) recordTooLarge(e *zk.TooLargeError) {
	if m.config.OnWait != nil {
		m.config.OnWait(e)
	}
	if m.large == nil {
		m.large = map[string]tooLarge{}
	}
	n := tooLarge{e.Bytes, m.large[e.Path].tries + 1}
	if !zk.Lost(e) {
		n.tries = tooLargeAfterTries // the client rejected it without sending it
	}
	m.large[e.Path] = n
}

// dropOversized returns writes without the znodes that are too large for ZooKeeper, and without the descendants of znodes that could not be created
// for that reason.
func (m *Mirror) dropOversized(writes []znode.Write, report *Report) []znode.Write {
	if len(m.large) == 0 {
		return writes
	}
	var out []znode.Write
	var missing []string
	for _, w := range writes {
		known := m.large[w.Path]
		switch {
		case slices.ContainsFunc(missing, func(parent string) bool { return strings.HasPrefix(w.Path, parent) }):
		case known.tries >= tooLargeAfterTries && len(w.Data) >= known.bytes:
			report.Problems = append(report.Problems, znode.Problem{Path: w.Path, Severity: znode.Blocking,
				Err: fmt.Errorf("ZooKeeper rejects a znode of %d bytes and keeps the previous value: raise jute.maxbuffer on the ZooKeeper servers and the brokers, "+
					"and then restart the active controller", len(w.Data))})
			if w.Op == znode.Create {
				missing = append(missing, w.Path+"/")
			}
		default:
			out = append(out, w)
		}
	}
	return out
}

// refence waits for the connection and checks that this controller still holds the claim.
func (m *Mirror) refence(ctx context.Context) error {
	for {
		err := m.config.Client.Refence(ctx, m.config.Fence)
		if err == nil || !zk.Lost(err) {
			return err
		}
		if m.config.OnWait != nil {
			m.config.OnWait(err)
		}
		if !clock.Sleep(ctx, reconnectBackoff) {
			return errors.Join(context.Cause(ctx), err)
		}
	}
}

// write reads the znodes that the image may affect and writes the differences.
func (m *Mirror) write(ctx context.Context, im *image.Image) (Report, error) {
	options := convert.WriteOptions{ControllerEpoch: m.config.Fence.Migration.Value.ControllerEpoch, Secret: m.config.Secret, Cipher: m.config.Cipher,
		Random: random}
	report := Report{Reconciled: m.at == nil}
	var tree *znode.Tree
	var wanted convert.Wanted
	var err error
	if m.at == nil {
		if tree, m.config.Read = m.config.Read, nil; tree == nil { // a retry reads ZooKeeper again
			if tree, err = m.config.Client.Read(ctx, nil); err != nil {
				return report, err
			}
		}
		wanted = convert.All(im, options)
		wanted.Nodes = append(wanted.Nodes, convert.Extra(tree, im, wanted.Nodes)...)
	} else {
		tree, wanted = znode.NewTree(), convert.Changed(image.Diff(m.at, im), options)
	}
	if err := m.prefetch(ctx, tree, wanted.Nodes, m.at != nil); err != nil {
		return report, err
	}
	report.Problems = wanted.Problems
	writes := convert.WithNotices(m.dropOversized(convert.Writes(tree, wanted.Nodes), &report), func(path string) bool { _, ok := tree.Get(path); return ok })
	report.Writes = len(writes)
	m.recordOutdated(wanted.Nodes, report)
	at := im.At()
	mine := m.config.Fence.Migration.Value
	return report, m.config.Client.Apply(ctx, m.config.Fence, writes, &znode.Migration{
		ControllerID: mine.ControllerID, ControllerEpoch: mine.ControllerEpoch, Offset: at.Offset, Epoch: at.Epoch,
	})
}

// recordOutdated replaces the entries for the znodes that a write has considered.
func (m *Mirror) recordOutdated(nodes []convert.Node, report Report) {
	if report.Reconciled {
		m.outdated = map[string]znode.Problem{}
	}
	for _, n := range nodes {
		delete(m.outdated, n.Path)
	}
	for _, p := range report.Problems {
		if p.Severity == znode.Blocking {
			m.outdated[p.Path] = p
		}
	}
}

// Outdated returns the znodes that differ from the image after a successful Apply, because of their size or a password that could not be encrypted.
func (m *Mirror) Outdated() []znode.Problem { return slices.Collect(maps.Values(m.outdated)) }

// prefetch reads into tree the znodes needed to compute the writes: the znodes themselves if fresh is true, the ancestors of missing znodes, and the
// notification parents that brokers watch.
func (m *Mirror) prefetch(ctx context.Context, tree *znode.Tree, nodes []convert.Node, fresh bool) error {
	if len(nodes) == 0 {
		return nil
	}
	queued := map[string]bool{}
	var paths []string
	enqueue := func(path string) {
		if !queued[path] {
			queued[path] = true
			paths = append(paths, path)
		}
	}
	for _, path := range znode.ChangePaths {
		enqueue(path)
	}
	for _, n := range nodes {
		if fresh && (n.Data != nil || n.Gone) {
			enqueue(n.Path)
		}
	}
	if err := m.get(ctx, tree, paths); err != nil {
		return err
	}
	paths = nil
	for _, n := range nodes {
		if _, ok := tree.Get(n.Path); ok || n.Gone {
			continue
		}
		for path := n.Path; path != "/"; path = znode.Parent(path) {
			if _, ok := tree.Get(path); !ok {
				enqueue(path)
			}
		}
	}
	return m.get(ctx, tree, paths)
}

// get reads znodes into tree. It also adds the ancestors of each existing znode, because they must exist too.
func (m *Mirror) get(ctx context.Context, tree *znode.Tree, paths []string) error {
	if len(paths) == 0 {
		return nil
	}
	found, err := m.config.Client.GetAll(ctx, paths)
	if err != nil {
		return err
	}
	for path, n := range found {
		tree.Add(path, n)
	}
	for path := range found {
		for path = znode.Parent(path); path != "/"; path = znode.Parent(path) {
			if _, ok := tree.Get(path); ok {
				break
			}
			tree.Add(path, znode.Node{})
		}
	}
	return nil
}

// random returns the salt and the initialization vector for one password.
func random() (out [272]byte) {
	rand.Read(out[:]) // never returns an error; crypto/rand crashes the process instead
	return out
}
