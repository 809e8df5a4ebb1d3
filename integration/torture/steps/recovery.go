//go:build linux

package steps

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"kvorum/integration/kit/history"
	"kvorum/integration/torture/age"
	"kvorum/integration/torture/plan"
	"kvorum/integration/torture/site"
	"kvorum/integration/torture/workload"
	"kvorum/internal/clock"
)

var recoveries = []kind{
	{plan.Kind{Name: "lost-metadata", Class: plan.Exclusive, Weight: 5, Longest: 45, Needs: unmirrored}, inTurn(step.loseMetadata)},
	{plan.Kind{Name: "lost-majority", Class: plan.Exclusive, Weight: 3, Longest: 1, Needs: unmirrored}, inTurn(step.loseMajority)},
}

// unmirrored is needed because a recovery can undo a promotion, which the model of the mirror does not follow.
func unmirrored(l plan.Layout) bool { return !l.Mirror }

// disaster is what a quorum recovery has to work with.
type disaster struct {
	// The stopped nodes include those that lose their metadata, which include those that lose their disks.
	stopped, withoutMetadata, withoutDisks []*site.Node
	backup                                 string
}

// loseMetadata follows "All nodes have lost their metadata" in docs/operate/repair.md, with a backup that has become outdated.
func (s step) loseMetadata(ctx context.Context) error {
	d := disaster{stopped: s.Main.Nodes(), withoutMetadata: s.Main.Nodes()}
	err := site.Retry(ctx, func() error {
		d.backup = s.newDir("backup")
		return s.Main.Run(ctx, "quorum backup %s", d.backup).Err()
	})
	if err != nil {
		return err
	}
	retention, recreate := onTopic(deletes, step.changeRetention), onTopic(disposable, step.recreate)
	for range 4 {
		if err := plan.Pick(s.rand, retention, retention, retention, recreate)(s, ctx); err != nil && !errors.Is(err, errSkipped) {
			return err
		}
	}
	return cmp.Or(s.hold(ctx, "the backup ages"), s.recoverFrom(ctx, d))
}

// loseMajority follows "Loss of the controller majority", or "Recover the quorum from separate brokers" if no controller remains. Only one broker
// loses its partitions too, so that each acknowledged record retains a copy.
func (s step) loseMajority(ctx context.Context) error {
	controllers := s.Main.Controllers()
	s.rand.Shuffle(len(controllers), func(i, j int) { controllers[i], controllers[j] = controllers[j], controllers[i] })
	d := disaster{stopped: controllers, withoutMetadata: controllers[:len(controllers)/2+1], withoutDisks: controllers[:1]}
	if s.Main.Layout.SeparateControllers {
		d.withoutMetadata = plan.Pick(s.rand, d.withoutMetadata, controllers)
		d.withoutDisks = d.withoutMetadata
	}
	return s.recoverFrom(ctx, d)
}

// newDir returns the name of an empty directory on the workstation.
func (s step) newDir(prefix string) string {
	dir, err := os.MkdirTemp(s.Main.Dir, prefix+"-")
	s.Must(err)
	return filepath.Base(dir)
}

func (s step) recoverFrom(ctx context.Context, d disaster) error {
	s.Main.Recovery.Lock()
	defer s.Main.Recovery.Unlock()
	// After the recovery, the name of such a topic can belong to an earlier one.
	disposables := s.Topics.Where(disposable)
	for _, t := range disposables {
		s.Topics.Remove(t)
	}
	s.Main.MetadataReverted.Store(true)
	err := s.replaceQuorum(ctx, d)
	for _, t := range disposables {
		err = cmp.Or(err, s.adopt(ctx, t))
	}
	if err != nil {
		return err
	}
	clock.Sleep(ctx, age.Day/3) // Without the retention hold, the outdated configs would take effect now.
	for _, t := range s.Topics.All() {
		err = cmp.Or(err, site.Retry(ctx, func() error { return s.correctConfigs(ctx, t) }))
	}
	return cmp.Or(err, site.Retry(ctx, func() error { return s.correctTopics(ctx) }), releaseHolds(ctx, s.Main, false))
}

func releaseHolds(ctx context.Context, c *site.Cluster, force bool) error {
	return site.Retry(ctx, func() error {
		if result := c.Run(ctx, "topic retention-hold release --all --force=%t --yes", force); !c.Site.Predates(result) {
			return result.Err()
		}
		return nil
	})
}

type recoveryPlan struct {
	Missing   []string `json:"partitions_missing"`
	Relocated []string `json:"partitions_relocated"`
	Stray     []string `json:"partitions_stray"`
	InDoubt   []string `json:"partitions_in_doubt"`
}

func (s step) replaceQuorum(ctx context.Context, d disaster) error {
	releases := []func(){takeOffline(d.stopped, s.signal())}
	defer func() {
		for _, release := range releases {
			release()
		}
	}()
	s.strike(d)
	const responseTimeout = 20 * time.Second
	to, began := s.newDir("new"), time.Now()
	err := site.Retry(ctx, func() error {
		// A broker that has restarted during the outage can be waiting for a controller, so it may never respond.
		if time.Since(began) > responseTimeout {
			silent := slices.DeleteFunc(s.Main.Brokers(), func(n *site.Node) bool { return slices.Contains(d.stopped, n) || n.Responds(ctx) })
			releases = append(releases, takeOffline(silent, syscall.SIGTERM))
			d.stopped = slices.Concat(d.stopped, silent)
		}
		return s.executeRecovery(ctx, d, to)
	})
	imports := ""
	for _, n := range s.Main.Controllers() {
		imports += fmt.Sprintf(" --import ../%s/%d", to, n.ID)
	}
	for _, n := range s.Main.Controllers() {
		err = cmp.Or(err, n.Run(ctx, "storage format -c server.properties%s", imports).Err())
	}
	return err
}

func (s step) executeRecovery(ctx context.Context, d disaster, to string) error {
	sources, flags := s.remains(d), ""
	var planned recoveryPlan
	if err := s.Main.Query(ctx, "quorum recover plan %s -o json", sources).Decode(&planned); err != nil {
		return err
	}
	if s.note("%+v", planned); len(planned.Missing) > 0 {
		flags = "--accept-loss" // The audit reports the loss unless these topics were deleted.
	}
	return s.Main.Run(ctx, "quorum recover execute %s --to %s --yes %s", sources, to, flags).Err()
}

// takeOffline stops the nodes, and keeps other steps away from their disks.
func takeOffline(nodes []*site.Node, signal syscall.Signal) (release func()) {
	for _, n := range nodes {
		n.DiskAccess.Lock()
	}
	start := stopTogether(nodes, signal)
	return func() {
		start()
		for _, n := range nodes {
			n.DiskAccess.Unlock()
		}
	}
}

// strike destroys the files.
func (s step) strike(d disaster) {
	s.note("%v lose their metadata, and %v their disks", d.withoutMetadata, d.withoutDisks)
	for _, n := range d.withoutMetadata {
		s.Must(os.RemoveAll(filepath.Join(n.Disks[0].Dir, site.MetadataDir)))
	}
	for _, n := range d.withoutDisks {
		for _, disk := range n.Disks {
			s.Must(disk.Erase())
		}
	}
}

// remains returns the arguments that tell the recovery what has survived.
func (s step) remains(d disaster) string {
	sources := d.backup
	for _, n := range d.stopped {
		if !slices.Contains(d.withoutDisks, n) {
			for _, disk := range n.Disks {
				sources += " " + filepath.Join(filepath.Base(n.Dir), filepath.Base(disk.Dir))
			}
		} else if n.Roles != site.Controller {
			sources += fmt.Sprint(" --lost ", n.ID)
		}
	}
	if len(d.stopped) < len(s.Main.Nodes()) {
		sources += " --command-config admin.properties --brokers " + strings.Join(s.Main.Bootstrap(), ",")
	}
	return sources
}

// recoveredTopics fails until the new quorum is complete.
func (s step) recoveredTopics(ctx context.Context) (kadm.TopicDetails, error) {
	if err := s.Main.Query(ctx, "quorum status").Err(); err != nil {
		return nil, err
	}
	client := s.Main.NewClient()
	defer client.Close()
	return kadm.NewClient(client).ListTopicsWithInternal(ctx)
}

// adopt starts the clients of a topic again, after adopting it if the recovered metadata lacks it.
func (s step) adopt(ctx context.Context, t *workload.Topic) error {
	// A partition without records may have no log from which the recovery could know it.
	partitions := t.Model.Partitions()
	mayLackLog := slices.ContainsFunc(partitions, func(p *history.Partition) bool { return p.End() == 0 })
	return site.Retry(ctx, func() error {
		topics, err := s.recoveredTopics(ctx)
		if err != nil {
			return err
		}
		recovered := topics[t.Name].ID == kadm.TopicID(t.ID)
		if mayLackLog && (!recovered || len(topics[t.Name].Partitions) < len(partitions)) {
			return s.createDisposable(ctx, s.newTopicName())
		}
		if recovered {
			s.Topics.Add(t)
			return nil
		}
		result := s.Main.Run(ctx, "topic adopt --replace=%t --replicas 3 --yes -- %v", topics.Has(t.Name), t.ID)
		if t.RequestsInFlight = true; s.Predates(result) {
			return s.createDisposable(ctx, s.newTopicName())
		}
		return cmp.Or(result.Err(), fmt.Errorf("the adopted topic %s is not listed", t.Name))
	})
}

// correctConfigs lifts the retention, so that nothing excuses a record that an outdated config has deleted. Other steps can have enabled tiering.
func (s step) correctConfigs(ctx context.Context, t *workload.Topic) error {
	configs, flags := t.Configs(), ""
	configs["retention.ms"], configs["retention.bytes"] = new("-1"), new("-1")
	objects, err := s.Main.SegmentObjects(ctx)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(objects, func(o site.SegmentObject) bool { return o.Partition.TopicID == t.ID }) {
		configs["remote.storage.enable"] = new("true")
	}
	for _, name := range slices.Sorted(maps.Keys(configs)) {
		flags += fmt.Sprintf(" --set %s=%s", name, *configs[name])
	}
	change := t.Model.ChangingRetention(history.Forever)
	result := s.Main.Run(ctx, "topic alter-config %s%s --yes", t.Name, flags)
	if checkRecurrence(t, result) == nil {
		t.Model.ChangedRetention(change, result.MayRecur(), time.Now())
	}
	return result.Err()
}

// correctTopics deletes the topics that the recovery has brought back, and restores the replication factor of relocated partitions.
func (s step) correctTopics(ctx context.Context) error {
	topics, err := s.recoveredTopics(ctx)
	for name, topic := range topics {
		switch {
		case strings.HasPrefix(name, disposablePrefix) && len(s.Topics.Where(func(t *workload.Topic) bool { return t.Name == name })) == 0:
			err = cmp.Or(err, s.Main.Run(ctx, "topic delete %s --yes", name).Err())
		case slices.ContainsFunc(topic.Partitions.Sorted(), func(p kadm.PartitionDetail) bool { return len(p.Replicas) != 3 }):
			err = cmp.Or(err, s.Main.Run(ctx, "partitions balance --topics %s --replicas 3", name).Err())
		}
	}
	return err
}
