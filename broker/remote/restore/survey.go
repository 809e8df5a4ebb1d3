package restore

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"kvorum/broker/remote/backup"
	"kvorum/broker/remote/backup/format"
	"kvorum/broker/remote/restore/plan"
	"kvorum/internal/kafka"
)

const (
	// concurrentReads is the number of small objects that are downloaded at a time.
	concurrentReads = 32
	// maxSkipped limits the number of skipped objects that a plan lists.
	maxSkipped = 1000
)

// survey reads what the bucket holds of the source cluster. It skips a corrupt object and lists it in the plan. Any other error is fatal, because a
// plan that is based on an incomplete reading would silently lose data.
type survey struct {
	source  *Source
	objects backup.Objects

	// mu guards the collections of the result while objects are read concurrently.
	mu sync.Mutex
	plan.Survey
}

// Plan reads the bucket and returns the plan for restoring it as target. If target has no brokers, it gets the source's brokers. Plan writes nothing.
func (s *Source) Plan(ctx context.Context, target plan.Target) (*plan.Plan, error) {
	cluster, err := s.cluster(ctx)
	if err != nil {
		return nil, err
	}
	v := &survey{source: s, objects: s.objects(cluster)}
	v.Source, v.Generations, v.Histories = cluster, map[format.Key]*format.Generation{}, map[format.Key]plan.History{}
	for _, step := range []func(context.Context) error{v.readMetadata, v.readReports, v.readGenerations, v.readSegments} {
		if err := step(ctx); err != nil {
			return nil, err
		}
	}
	slices.Sort(v.Skipped)
	v.Skipped = v.Skipped[:min(len(v.Skipped), maxSkipped)]
	if len(target.Brokers) == 0 {
		target.Brokers = v.Metadata.Brokers
	}
	p, err := plan.Build(&v.Survey, target)
	if err != nil {
		return nil, err
	}
	return p, v.countAborted(ctx, p)
}

func (v *survey) skip(key string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.Skipped = append(v.Skipped, key)
}

// each calls f for all items, several at a time, until one call fails.
func each[T any](ctx context.Context, limit int, items []T, f func(context.Context, T) error) error {
	group, running := errgroup.WithContext(ctx)
	group.SetLimit(limit)
	for _, item := range items {
		if running.Err() != nil {
			break
		}
		group.Go(func() error { return f(running, item) })
	}
	if err := group.Wait(); err != nil {
		return err
	}
	return ctx.Err()
}

// readMetadata reads the latest intact metadata backup.
func (v *survey) readMetadata(ctx context.Context) error {
	names, err := backup.MetadataNames(ctx, v.objects)
	if err != nil {
		return err
	}
	for _, name := range names {
		m := new(format.Metadata)
		if err := v.objects.GetDocument(ctx, name, m); backup.Unusable(err) {
			v.skip(v.objects.Root + name)
			continue
		} else if err != nil {
			return err
		}
		if v.Image, err = plan.Fold(m.Records); err != nil {
			return fmt.Errorf("read %s%s: %w", v.objects.Root, name, err)
		}
		v.MetadataName, v.Metadata = name, m
		if len(m.Secrets) == 0 {
			return nil
		}
		_, err := secrets(v.objects, m)
		if v.WithSecrets = err == nil; errors.Is(err, backup.ErrKey) && len(v.source.Keys) == 0 {
			return nil // The plan lists what is missing. A wrong key, in contrast, is a mistake that the operator can correct.
		}
		if err != nil {
			return fmt.Errorf("read the secrets in %s%s: %w", v.objects.Root, name, err)
		}
		return nil
	}
	return fmt.Errorf("the bucket has no intact metadata backup under %s%s", v.objects.Root, format.MetadataDir)
}

func (v *survey) readReports(ctx context.Context) error {
	listed, err := v.objects.List(ctx, format.ReportDir)
	if err != nil {
		return err
	}
	var names []string
	for _, o := range listed {
		names = append(names, o.Key)
	}
	slices.Sort(names)
	for _, name := range names {
		var r format.Report
		if err := v.objects.GetDocument(ctx, name, &r); backup.Unusable(err) {
			v.skip(v.objects.Root + name)
		} else if err != nil {
			return err
		} else {
			v.Positions = append(v.Positions, r.Positions...)
		}
	}
	return nil
}

// origin returns the source of a partition's records, or "" if the metadata backup lacks the partition.
func (v *survey) origin(k format.Key) plan.Origin {
	if v.Image.Partition(k.TopicID, k.Partition) == nil {
		return ""
	}
	return plan.OriginOf(v.Image, v.Metadata, v.Image.Topic(k.TopicID).Name)
}

// readGenerations finds the latest complete generation of each partition that has one. The partition's topic may no longer be compacted.
func (v *survey) readGenerations(ctx context.Context) error {
	listing, err := v.objects.List(ctx, format.LogDir)
	if err != nil {
		return err
	}
	byPartition := map[format.Key][]format.LogObject{}
	for _, o := range listing {
		if parsed, ok := format.ParseLogObject(o.Key); ok && v.origin(parsed.Key) != "" {
			byPartition[parsed.Key] = append(byPartition[parsed.Key], parsed)
		}
	}
	return each(ctx, concurrentReads, slices.Collect(maps.Values(byPartition)), v.readGeneration)
}

func (v *survey) readGeneration(ctx context.Context, listed []format.LogObject) error {
	g, skipped, err := backup.LatestGeneration(ctx, v.objects, listed)
	for _, o := range skipped {
		v.skip(v.objects.Root + o.Name())
		// A generation that lacks a chunk still shows how far the partition went.
		if incomplete := new(format.Generation); v.objects.GetDocument(ctx, o.Name(), incomplete) == nil && incomplete.Object() == o {
			v.observe(o.Key, incomplete.Epoch, incomplete.End)
		}
	}
	if g != nil {
		v.mu.Lock()
		defer v.mu.Unlock()
		v.Generations[g.Key] = g
	}
	return err
}

// observe records that a partition had the offsets up to end, in an object that the restore cannot use.
func (v *survey) observe(k format.Key, epoch kafka.LeaderEpoch, end kafka.Offset) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.Unusable = append(v.Unusable, format.Position{Key: k, Epoch: epoch, End: end})
}
