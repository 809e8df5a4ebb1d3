//go:build linux

package steps

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"kvorum/integration/kit/history"
	"kvorum/integration/torture/age"
	"kvorum/integration/torture/plan"
	"kvorum/integration/torture/site"
	"kvorum/integration/torture/workload"
)

var topicActions = []kind{
	{plan.Kind{Name: "retention", Weight: 8, Longest: 1}, step.changeRetentions},
	{plan.Kind{Name: "topic-config", Weight: 3, Longest: 1}, onTopic(anyTopic, step.changeConfig)},
	{plan.Kind{Name: "trim", Weight: 4, Longest: 1}, onTopic(deletes, step.trim)},
	{plan.Kind{Name: "add-partition", Weight: 1, Longest: 1}, onTopic(disposable, step.addPartition)},
	{plan.Kind{Name: "recreate", Weight: 3, Longest: 1}, onTopic(disposable, step.recreate)},
	{plan.Kind{Name: "undelete", Weight: 3, Longest: 10}, onTopic(disposable, step.undelete)},
}

const disposablePrefix = "scratch-"

var (
	oneDay  = history.Retention{Ms: age.Day.Milliseconds(), Bytes: history.Unlimited}
	oneWeek = history.Retention{Ms: age.Week.Milliseconds(), Bytes: history.Unlimited}
)

// CreateTopics creates the topics with which a run starts.
func (sys *System) CreateTopics(ctx context.Context) error {
	tiered := sys.Main.Layout.Tiered
	specs := []workload.Spec{
		{Name: "events", Partitions: 2, Retention: oneDay},
		{Name: "history", Partitions: 2, Retention: history.Forever, Tiered: tiered},
		{Name: "table", Partitions: 2, Retention: history.Forever, Compacted: true},
		{Name: "cache", Partitions: 1, Retention: oneWeek, Compacted: true},
		sys.nextDisposable(),
		sys.nextDisposable(),
	}
	if sys.Main.Layout.Crowded {
		specs = append(specs, workload.Spec{Name: workload.BulkTopic, Partitions: 1, Retention: history.Forever, Compacted: true})
	}
	for _, spec := range specs {
		if _, err := sys.Topics.Create(ctx, spec); err != nil {
			return err
		}
	}
	if !tiered {
		return nil
	}
	// Nothing deletes the catalog's segments. If they rolled as often as the others, their open files would look like a leak.
	return site.RetryFor(ctx, workload.ProgressTimeout, func(ctx context.Context) error {
		return sys.Main.Run(ctx, "topic alter-config %s --set segment.ms=300000 --set segment.index.bytes=65536 --yes", site.CatalogTopic).Err()
	})
}

func (sys *System) newTopicName() string { return fmt.Sprint(disposablePrefix, sys.lastTopic.Add(1)) }

// nextDisposable alternates between two kinds of topics, because steps can replace or alter every topic that gives a periodic task work. The sweep of
// the bucket needs a deleted tiered topic. Retention needs one that is neither tiered nor compacted, as the cleaner merges segments before they expire.
func (sys *System) nextDisposable() workload.Spec {
	spec := workload.Spec{Name: sys.newTopicName(), Partitions: 1, Retention: oneDay, Disposable: true}
	if sys.disposables.Add(1)%2 == 1 {
		spec.Retention, spec.Tiered = history.Forever, sys.Main.Layout.Tiered
	}
	return spec
}

// TidyTopics runs after an audit. It trims old records, so that the disk usage can level off, and deletes the topics that delayed requests have
// created or restored. It also replaces a disposable topic, so that retention and the tasks for deleted topics keep getting work.
func (sys *System) TidyTopics(ctx context.Context) {
	if old := sys.Topics.Where(disposable); len(old) > 0 {
		if _, err := sys.Topics.Create(ctx, sys.nextDisposable()); err == nil {
			sys.Topics.Remove(old[0])
		}
	}
	var trims sync.WaitGroup
	defer trims.Wait()
	topics := sys.Topics.All()
	for _, t := range topics {
		t.Model.Drained()
		for _, p := range t.Model.Partitions() {
			if before := p.EndAt(time.Now().Add(-2 * age.Week)); before > 0 && t.Deletes() {
				trims.Go(func() { t.Trim(ctx, p, before) })
			}
		}
	}
	client := sys.Main.NewClient()
	defer client.Close()
	existing, err := kadm.NewClient(client).ListTopics(ctx)
	if err != nil {
		return // The next round tries again.
	}
	for name := range existing {
		if strings.HasPrefix(name, disposablePrefix) && !slices.ContainsFunc(topics, func(t *workload.Topic) bool { return t.Name == name }) {
			sys.Main.Run(ctx, "topic delete %s --yes", name)
		}
	}
}

func anyTopic(*workload.Topic) bool     { return true }
func deletes(t *workload.Topic) bool    { return t.Deletes() }
func disposable(t *workload.Topic) bool { return t.Disposable }

// onTopic runs an action on an eligible topic that no other step is changing.
func onTopic(eligible func(*workload.Topic) bool, action func(step, context.Context, *workload.Topic) error) func(step, context.Context) error {
	return func(s step, ctx context.Context) error {
		if !s.Main.Recovery.TryRLock() {
			return errSkipped
		}
		defer s.Main.Recovery.RUnlock()
		topics := s.Topics.Where(eligible)
		if len(topics) == 0 {
			return errSkipped
		}
		t := plan.Pick(s.rand, topics...)
		if !t.Changing.TryLock() {
			return errSkipped
		}
		defer t.Changing.Unlock()
		if !slices.Contains(s.Topics.All(), t) {
			return errSkipped
		}
		return action(s, ctx, t)
	}
}

// checkRecurrence keeps the name of a topic from being used again if a request for it may still arrive.
func checkRecurrence(t *workload.Topic, result site.Result) error {
	t.RequestsInFlight = t.RequestsInFlight || result.MayRecur()
	return try(result)
}

func (s step) changeRetentions(ctx context.Context) error {
	result := errSkipped
	for range 3 {
		if err := onTopic(deletes, step.changeRetention)(s, ctx); result != nil {
			result = err
		}
	}
	return result
}

// changeRetention alternates between limited and unlimited retention, so that a node with an outdated config always acts wrongly.
func (s step) changeRetention(ctx context.Context, t *workload.Topic) error {
	to := plan.Pick(s.rand, oneDay, oneDay, oneWeek, history.Retention{Ms: history.Unlimited, Bytes: 64 << 10})
	if t.Model.Retention() != history.Forever {
		to = history.Forever
	}
	change := t.Model.ChangingRetention(to)
	result := s.Main.Run(ctx, "topic alter-config %s --set retention.ms=%d --set retention.bytes=%d --yes", t.Name, to.Ms, to.Bytes)
	if result.Status == 0 {
		t.Model.ChangedRetention(change, result.MayRecur(), time.Now())
	}
	return checkRecurrence(t, result)
}

// changeConfig makes changes that must not delete any record.
func (s step) changeConfig(ctx context.Context, t *workload.Topic) error {
	changes := []string{"--set compression.type=zstd", "--delete compression.type", "--set index.interval.bytes=256", "--set min.cleanable.dirty.ratio=0.01"}
	if s.Main.Layout.Unflushed { // In the other layouts, a blackout must find only defaults.
		changes = append(changes, "--set flush.messages=1", "--delete flush.messages")
	}
	if s.Main.Layout.Tiered && !t.Compacted {
		changes = append(changes, "--set remote.storage.enable=true")
	}
	return checkRecurrence(t, s.Main.Run(ctx, "topic alter-config %s %s --yes", t.Name, plan.Pick(s.rand, changes...)))
}

func (s step) trim(ctx context.Context, t *workload.Topic) error {
	p := plan.Pick(s.rand, t.Model.Partitions()...)
	return checkRecurrence(t, t.Trim(ctx, p, p.EndAt(time.Now().Add(-plan.Pick(s.rand, 0, age.Day/3, age.Day, age.Week)))))
}

func (s step) addPartition(ctx context.Context, t *workload.Topic) error {
	count := len(t.Model.Partitions()) + 1
	if err := checkRecurrence(t, s.Main.Run(ctx, "topic add-partitions %s --total %d", t.Name, count)); err != nil {
		return err
	}
	t.Model.Grow(count)
	return nil
}

// recreate replaces a topic with one of a random kind, often under the same name.
func (s step) recreate(ctx context.Context, t *workload.Topic) error {
	s.Topics.Remove(t)
	name := t.Name
	deletion := s.Main.Run(ctx, "topic delete %s --yes %s", t.Name, plan.Pick(s.rand, "", "--purge"))
	if deletion.MayRecur() || t.RequestsInFlight || s.oneIn(2) {
		name = s.newTopicName()
	}
	return s.createDisposable(ctx, name)
}

func (s step) createDisposable(ctx context.Context, name string) error {
	spec := workload.Spec{Name: name, Partitions: 1, Retention: plan.Pick(s.rand, history.Forever, oneDay), Disposable: true, Compacted: s.oneIn(3)}
	spec.Tiered = s.Main.Layout.Tiered && !spec.Compacted
	return site.Retry(ctx, func() error {
		_, err := s.Topics.Create(ctx, spec)
		if err != nil {
			spec.Name = s.newTopicName()
		}
		return err
	})
}

// undelete gives the topic up if a fault interferes, because the restore window is short. A topic that is restored must be complete.
func (s step) undelete(ctx context.Context, t *workload.Topic) error {
	s.Topics.Remove(t)
	err := errSkipped
	if !s.Main.Run(ctx, "topic delete %s --yes", t.Name).MayRecur() && s.hold(ctx, t.Name) == nil {
		err = checkRecurrence(t, s.Main.Run(ctx, "topic restore --yes -- %v", t.ID))
	}
	if err == nil {
		s.Topics.Add(t)
		return nil
	}
	return cmp.Or(s.createDisposable(ctx, s.newTopicName()), err)
}
