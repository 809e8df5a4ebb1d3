package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"kvorum/broker/remote/backup"
	"kvorum/broker/remote/backup/format"
	"kvorum/broker/remote/bucket"
	"kvorum/broker/remote/restore/plan"
	"kvorum/internal/kafka"
)

const (
	// concurrentReads is the number of small objects that are downloaded at a time.
	concurrentReads = 32
	// maxSkipped limits the number of skipped objects and of unknown topics that a plan lists.
	maxSkipped = 1000
)

// survey reads what the bucket holds of the source cluster. It skips a corrupt object and lists it in the plan. Any other error is fatal, because a
// plan that is based on an incomplete reading would silently lose data.
type survey struct {
	source  *Source
	objects backup.Objects
	// downloads holds one element for each manifest that is being downloaded.
	downloads chan struct{}

	// mu guards the collections of the result while objects are read concurrently.
	mu sync.Mutex
	plan.Survey
}

// Plan reads the bucket and returns the plan for restoring it as target. If target has no brokers, it gets the source's brokers. Plan writes nothing.
func (s *Source) Plan(ctx context.Context, target plan.Target) (*plan.Plan, error) {
	v, err := s.readBackup(ctx)
	if err != nil {
		return nil, err
	}
	return v.complete(ctx, target, nil)
}

func (s *Source) newSurvey(cluster plan.Cluster) *survey {
	return &survey{source: s, objects: s.objects(cluster), downloads: make(chan struct{}, concurrentReads), Survey: plan.Survey{
		Source: cluster, Unusable: map[format.Key][]format.Position{}, Generations: map[format.Key]*format.Generation{}, Tiered: map[format.Key]plan.Partition{},
	}}
}

// readBackup returns a survey of everything but the remote segments.
func (s *Source) readBackup(ctx context.Context) (*survey, error) {
	cluster, err := s.cluster(ctx)
	if err != nil {
		return nil, err
	}
	v := s.newSurvey(cluster)
	for _, step := range []func(context.Context) error{v.readMetadata, v.readReports, v.readGenerations} {
		if err := step(ctx); err != nil {
			return nil, err
		}
	}
	return v, nil
}

// build returns the plan for what the survey has read so far.
func (v *survey) build(target plan.Target) (*plan.Plan, error) {
	if len(target.Brokers) == 0 {
		target.Brokers = v.Metadata.Brokers
	}
	return plan.Build(&v.Survey, target)
}

// complete reads the remote segments and returns the plan. It stores the plan's segment lists in lists, unless that is nil.
func (v *survey) complete(ctx context.Context, target plan.Target, lists *backup.Objects) (*plan.Plan, error) {
	if lists != nil {
		if err := v.checkRecordKey(ctx); err != nil {
			return nil, err
		}
	}
	if err := v.readSegments(ctx, lists); err != nil {
		return nil, err
	}
	p, err := v.build(target)
	if err != nil {
		return nil, err
	}
	return p, v.countAbortedInGenerations(ctx, p)
}

// checkRecordKey fails if the latest backup of a compacted partition cannot be decrypted. A plan that was stored without the key would lack the secrets for
// good, although no broker could complete it.
func (v *survey) checkRecordKey(ctx context.Context) error {
	var latest *format.Generation
	for _, g := range v.Generations {
		if len(g.Chunks) > 0 && (latest == nil || g.AtMs > latest.AtMs) {
			latest = g
		}
	}
	if latest == nil {
		return nil
	}
	c := latest.Chunks[len(latest.Chunks)-1]
	if _, err := v.objects.Get(ctx, latest.ChunkObject(c).Name(), c.Bytes); errors.Is(err, backup.ErrKey) {
		return err
	}
	return nil // The broker that needs the chunk reports any other error.
}

func (v *survey) skip(key string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.Skipped = addName(v.Skipped, key)
}

// addName adds a name to a sorted set, and retains the first maxSkipped names. The result does not depend on the order of the calls.
func addName(sorted []string, name string) []string {
	if i, found := slices.BinarySearch(sorted, name); !found {
		sorted = slices.Insert(sorted, i, name)
	}
	return sorted[:min(len(sorted), maxSkipped)]
}

// each calls f for all items, several at a time, until one call fails.
func each[T any](ctx context.Context, limit int, items []T, f func(context.Context, T) error) error {
	group, running := errgroup.WithContext(ctx)
	var next atomic.Int64
	for range min(limit, len(items)) { // A new goroutine for each of millions of manifests would have to grow its stack each time.
		group.Go(func() (err error) {
			for i := next.Add(1) - 1; i < int64(len(items)) && err == nil && running.Err() == nil; i = next.Add(1) - 1 {
				err = f(running, items[i])
			}
			return err
		})
	}
	return cmp.Or(group.Wait(), ctx.Err())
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
		if v.WithSecrets = err == nil; errors.Is(err, backup.ErrKey) {
			if has, err := v.source.hasKeyForSecrets(ctx, v.Source, name); !has {
				return err // Without a key, the plan lists what is missing. A wrong key, in contrast, is a mistake that the operator can correct.
			}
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
	slices.SortFunc(listed, func(a, b bucket.Object) int { return cmp.Compare(a.Key, b.Key) })
	v.Positions = map[format.Key]format.Position{}
	for _, o := range listed {
		var r format.Report
		if err := v.objects.GetDocument(ctx, o.Key, &r); backup.Unusable(err) {
			v.skip(v.objects.Root + o.Key)
		} else if err != nil {
			return err
		} else {
			format.MergePositions(v.Positions, r.Positions)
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
	found := map[format.Key]bool{}
	for o, err := range v.source.Store.List(ctx, v.objects.Root+format.LogDir) {
		if err != nil {
			return err
		}
		if parsed, ok := format.ParseLogObject(strings.TrimPrefix(o.Key, v.objects.Root)); ok && v.origin(parsed.Key) != "" {
			found[parsed.Key] = true
		}
	}
	return each(ctx, concurrentReads, slices.Collect(maps.Keys(found)), v.readGeneration)
}

func (v *survey) readGeneration(ctx context.Context, k format.Key) error {
	listed, err := v.objects.ListLog(ctx, k)
	if err != nil {
		return err
	}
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

// observe records that a partition had the offsets up to end, in a generation that the restore cannot use.
func (v *survey) observe(k format.Key, epoch kafka.LeaderEpoch, end kafka.Offset) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.Unusable[k] = append(v.Unusable[k], format.Position{Key: k, Epoch: epoch, End: end})
}
