package ownership

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"kvorum/broker/remote/backup/format"
	"kvorum/broker/remote/bucket"
	"kvorum/internal/clock"
	"kvorum/internal/problem"
)

const (
	// finalizePoll is how often the Gate looks at the operator's confirmation, and retryDelay how long it waits after a failed takeover.
	finalizePoll = time.Second
	retryDelay   = 10 * time.Second
	// maxSources limits a chain of restores.
	maxSources = 1000
)

// Run takes over the sources as soon as the restore is finalized, so that a source that still runs stops deleting even if this cluster has nothing to
// delete. It returns after the takeover, or when ctx is done.
func (g *Gate) Run(ctx context.Context) {
	for delay := finalizePoll; clock.Sleep(ctx, delay); {
		if delay = finalizePoll; !g.cfg.Finalized() || !g.needsTakeover() {
			g.takeoverErr.Store(nil)
		} else if g.takeOver(ctx) == nil {
			return
		} else {
			delay = retryDelay
		}
	}
}

// needsTakeover is false for a restore by release 0.9.0 that has no inherited segment left. That release did not record a finalization in the bucket,
// and the operator may have removed the source's prefix long ago.
func (g *Gate) needsTakeover() bool {
	if format.Restored(g.cfg.Image()) {
		return true
	}
	found, _ := g.cfg.Inherited()
	return found
}

// takeOver returns nil once every source has a successor object. No inherited segment is deleted before that.
func (g *Gate) takeOver(ctx context.Context) error {
	g.takingOver.Lock()
	defer g.takingOver.Unlock()
	if g.tookOver {
		return nil
	}
	err := g.Confirm(ctx)
	restored := g.restored()
	if err == nil && !restored { // On a new broker, only the plan shows a restore by release 0.9.0.
		votes, listErr := g.objects(g.cfg.Cluster).List(ctx, format.PlanVoteDir)
		restored, err = len(votes) > 0, listErr
	}
	if err == nil && restored { // Otherwise the segments outside the prefix come from Apache Kafka, which reads no successor object.
		err = g.markSources(ctx)
	}
	if g.tookOver = err == nil; g.tookOver {
		g.takeoverErr.Store(nil)
		return nil
	}
	if ctx.Err() == nil && g.takeoverErr.Swap(&err) == nil {
		g.cfg.Logger.Warn("cannot finalize the restore, retrying", "error", err)
	}
	return err
}

func (g *Gate) markSources(ctx context.Context) error {
	own := g.objects(g.cfg.Cluster)
	// The operator eventually removes the prefixes of the sources, and they must not reappear.
	if _, err := own.Get(ctx, format.FinalizedName, 0); !errors.Is(err, bucket.ErrNotFound) {
		return err
	}
	sources, err := g.sources(ctx)
	if err != nil {
		return err
	}
	var unmarked []format.Cluster
	for _, source := range sources {
		other, found, err := successorOf(ctx, g.objects(source))
		switch {
		case err != nil:
			return err
		case !found:
			unmarked = append(unmarked, source)
		case other.ID != g.cfg.Cluster.ID && !slices.Contains(sources, format.Cluster(other)):
			return &bucket.OwnerError{
				Reason: fmt.Sprintf("%s has already taken over the segments of cluster %s", other, source.ID),
				Remedy: "if that cluster is permanently gone, delete the object " + g.objects(source).Root + format.SuccessorName,
			}
		}
	}
	for _, source := range unmarked {
		if err := g.objects(source).PutDocument(ctx, format.SuccessorName, &g.cfg.Cluster); err != nil {
			return err
		}
		g.cfg.Logger.Info("took over the segments of a source cluster", "source_cluster_id", source.ID, "source_prefix", source.Prefix)
	}
	return own.Put(ctx, format.FinalizedName, nil, 0)
}

// planSource is the part of a restore plan that identifies the source.
type planSource struct {
	Source format.Cluster `json:"source"`
}

func (*planSource) Limit() int        { return format.MaxPlanBytes }
func (p *planSource) Validate() error { return p.Source.Validate() }

// sources returns the cluster from which this cluster was restored, the source of that cluster, and so on. This cluster may have segments of each.
func (g *Gate) sources(ctx context.Context) (all []format.Cluster, _ error) {
	for c := g.cfg.Cluster; len(all) < maxSources; {
		objects := g.objects(c)
		votes, err := objects.List(ctx, format.PlanVoteDir)
		switch {
		case err != nil:
			return nil, err
		case len(votes) == 0 && len(all) == 0:
			return nil, fmt.Errorf("the restore plan, which identifies the source, is missing: restore the objects under %srestore/", objects.Root)
		case len(votes) == 0:
			return all, nil
		}
		var p planSource
		_, digest, _ := strings.Cut(votes[0].Key, "-")
		if err := objects.GetDocument(ctx, format.PlanDir+digest, &p); err != nil {
			return nil, err
		}
		c, all = p.Source, append(all, p.Source)
	}
	return nil, fmt.Errorf("the restore plans name a chain of more than %d clusters", maxSources)
}

// Problems reports a finalized restore whose sources cannot be taken over. It does not block.
func (g *Gate) Problems() []problem.Problem {
	failed := g.takeoverErr.Load()
	if failed == nil {
		return nil
	}
	p := problem.Problem{
		Kind: problem.RemoteDeletionFailing, Summary: fmt.Sprintf("the restore cannot be finalized: %v", *failed),
		Impact: "inherited segments are not deleted, and a source cluster that still runs continues to delete them",
		Remedy: "allow the brokers to read, write and list the objects under kvorum/ in the source's prefix; the brokers keep retrying",
	}
	if rejected, ok := errors.AsType[*bucket.OwnerError](*failed); ok {
		p.Remedy = rejected.Remedy
	}
	return []problem.Problem{p}
}
