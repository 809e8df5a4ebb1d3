// Package ownership decides whether a cluster may change the objects at its configured location. Its Gate wraps the bucket of a broker, so every write and
// deletion of tiered storage and of the backup passes through it.
//
// A restored cluster has the topic IDs and the segments of its source, so each of the two can destroy the other's records. The evidence of ownership is
// in the bucket, because a URL can be wrong, or can name the same location in another way:
//
//   - A restored cluster owns a location that holds its restore plan, or that no other cluster has written to.
//   - A cluster loses its location when a cluster that was restored from it is finalized, and writes a successor object there.
package ownership

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/broker/remote/backup"
	"kvorum/broker/remote/backup/format"
	"kvorum/broker/remote/bucket"
	"kvorum/broker/remote/object"
	"kvorum/internal/clock"
	"kvorum/metadatalog/image"
)

const (
	// maxDeletionAge is the age up to which a check for a successor allows deletions. It spares a batch of deletions one request for each object.
	maxDeletionAge = time.Second
	// imagePoll is how often a check looks for the broker's first metadata image.
	imagePoll = 20 * time.Millisecond
)

// Config holds the configuration and dependencies of a Gate.
type Config struct {
	Store bucket.Store
	// Cluster is this cluster, with the configured prefix.
	Cluster format.Cluster
	// Image returns the metadata that the broker has applied.
	Image func() *image.Image
	// RestoredNode is true if a restore wrote this node's directories. Release 0.9.0 left no trace of a restore in the metadata.
	RestoredNode bool
	// Inherited reports whether the catalog has a segment for which IsInherited is true. known is false until the catalog is loaded.
	Inherited func() (found, known bool)
	// Finalized reports whether the operator allows the deletion of inherited segments.
	Finalized func() bool
	Logger    *slog.Logger
}

// Gate is a bucket.Store that rejects the writes and deletions that the cluster is not entitled to, with a *bucket.OwnerError. Reads always pass.
type Gate struct {
	bucket.Store
	cfg Config
	// located is true once the location is known not to be another cluster's. That cannot change while the process runs.
	located atomic.Bool
	// ownedAt is the start of the latest check, or nil unless that check found this cluster to be the owner.
	ownedAt atomic.Pointer[time.Time]

	// takingOver serializes the attempts to take over the sources, and guards tookOver.
	takingOver sync.Mutex
	tookOver   bool
	// takeoverErr is the error of the latest attempt, or nil.
	takeoverErr atomic.Pointer[error]
}

// New returns a Gate. It sends no request.
func New(cfg Config) *Gate { return &Gate{Store: cfg.Store, cfg: cfg} }

func (g *Gate) objects(c format.Cluster) backup.Objects {
	return backup.Objects{Store: g.Store, Root: format.Root(c.Prefix, c.ID)}
}

func (g *Gate) restored() bool { return g.cfg.RestoredNode || format.Restored(g.cfg.Image()) }

// Confirm reads from the bucket whether this cluster owns its location. It returns a *bucket.OwnerError if the cluster does not, and another error if
// the bucket does not tell. The broker calls it periodically, which is how writes stop after a takeover.
func (g *Gate) Confirm(ctx context.Context) error {
	began := time.Now()
	if !g.located.Load() {
		final, err := g.checkLocation(ctx)
		if err != nil {
			g.ownedAt.Store(nil)
			return err
		}
		g.located.Store(final)
	}
	own := g.objects(g.cfg.Cluster)
	successor, found, err := successorOf(ctx, own)
	switch {
	case err != nil:
		return err
	case found:
		g.ownedAt.Store(nil)
		return &bucket.OwnerError{
			Reason: fmt.Sprintf("%s was restored from this cluster and finalized, and now deletes this cluster's segments", successor),
			Remedy: "stop this cluster; if the restore was finalized by mistake, stop the restored cluster for good, delete the object " + own.Root +
				format.SuccessorName + ", and run `kvorum storage remote verify`",
		}
	}
	g.ownedAt.Store(&began)
	return nil
}

// checkLocation fails if this cluster was restored, and its location belongs to another cluster. Other clusters share no topic ID with each other, so
// they may use a prefix one after the other.
//
// On a new broker, only the catalog shows a restore by release 0.9.0. The backup must not wait for the catalog, so a success is not final before the
// catalog is loaded. No segment is deleted until then.
func (g *Gate) checkLocation(ctx context.Context) (final bool, _ error) {
	for !g.cfg.RestoredNode && g.cfg.Image().MetadataVersion() == 0 {
		if !clock.Sleep(ctx, imagePoll) {
			return false, fmt.Errorf("wait for the cluster metadata, which shows whether the cluster was restored: %w", ctx.Err())
		}
	}
	remedy := "set kvorum.remote.storage.url to the value that the nodes had during `kvorum cluster restore`, and restart the broker"
	if !g.restored() {
		if found, known := g.cfg.Inherited(); !found {
			return known, nil
		}
		remedy += "; if this cluster was never restored and the other one is gone, delete its object under " + format.ClustersRoot(g.cfg.Cluster.Prefix)
	}
	votes, err := g.objects(g.cfg.Cluster).List(ctx, format.PlanVoteDir)
	if err != nil || len(votes) > 0 {
		return true, err
	}
	writers, err := backup.Clusters(ctx, g.Store, g.cfg.Cluster.Prefix)
	for _, id := range writers {
		if id != g.cfg.Cluster.ID {
			return true, &bucket.OwnerError{
				Reason: fmt.Sprintf("this cluster was restored to another location, and the configured location belongs to cluster %s", id),
				Remedy: remedy,
			}
		}
	}
	return true, err
}

// Put implements bucket.Store. It relies on the latest check, because a write after a takeover destroys nothing that the successor uses.
func (g *Gate) Put(ctx context.Context, key string, body io.Reader, sizeHint int64) error {
	if g.ownedAt.Load() == nil {
		if err := g.Confirm(ctx); err != nil {
			return err
		}
	}
	return g.Store.Put(ctx, key, body, sizeHint)
}

// Delete implements bucket.Store.
func (g *Gate) Delete(ctx context.Context, key string) error {
	if err := g.allowDeletion(ctx, key); err != nil {
		return err
	}
	return g.Store.Delete(ctx, key)
}

// AbortUploads implements bucket.Store.
func (g *Gate) AbortUploads(ctx context.Context, prefix string, before time.Time) error {
	if err := g.allowDeletion(ctx, prefix); err != nil {
		return err
	}
	return g.Store.AbortUploads(ctx, prefix, before)
}

func (g *Gate) allowDeletion(ctx context.Context, key string) error {
	if at := g.ownedAt.Load(); at == nil || time.Since(*at) > maxDeletionAge {
		if err := g.Confirm(ctx); err != nil {
			return err
		}
	}
	c := g.cfg.Cluster
	if _, _, segment := object.ParseKey(c.Prefix, key); segment || strings.HasPrefix(key, format.Root(c.Prefix, c.ID)) {
		return nil
	}
	if !g.cfg.Finalized() {
		return &bucket.OwnerError{
			Reason: fmt.Sprintf("the object %s is not under this cluster's prefix", key),
			Remedy: "if the cluster that wrote the object is permanently gone, run `kvorum cluster restore finalize`",
		}
	}
	return g.takeOver(ctx)
}

// successor is the content of a successor object. It is the zero value if the object is corrupt, which still proves a takeover.
type successor format.Cluster

func (s successor) String() string {
	if s.ID == "" {
		return "another cluster"
	}
	return fmt.Sprintf("cluster %s, with the prefix %q,", s.ID, s.Prefix)
}

// successorOf returns the cluster that has taken over the segments of the cluster with the given objects.
func successorOf(ctx context.Context, objects backup.Objects) (_ successor, found bool, _ error) {
	var c format.Cluster
	switch err := objects.GetDocument(ctx, format.SuccessorName, &c); {
	case err == nil:
		return successor(c), true, nil
	case errors.Is(err, bucket.ErrNotFound):
		return successor{}, false, nil
	case errors.Is(err, backup.ErrCorrupt):
		return successor{}, true, nil
	default:
		return successor{}, false, fmt.Errorf("read the ownership marker: %w", err)
	}
}
