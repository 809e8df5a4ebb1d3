//go:build linux

package steps

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/history"
	"kvorum/integration/torture/age"
	"kvorum/integration/torture/plan"
	"kvorum/integration/torture/site"
	"kvorum/integration/torture/workload"
	"kvorum/internal/clock"
)

var drills = []kind{
	{plan.Kind{Name: "restore-drill", Class: plan.Exclusive, Weight: 4, Longest: 1, Needs: tiered}, step.restoreDrill},
}

// restoreDrill follows "Restore drill" in docs/operate/cluster-restore.md. The audit of the main cluster then shows whether the drill has harmed it.
func (s step) restoreDrill(ctx context.Context) error {
	topics := s.Topics.Where(func(t *workload.Topic) bool { return !t.Disposable && (t.Tiered || t.Compacted) })
	ends := map[*history.Partition]history.Offset{}
	for _, t := range topics {
		for _, p := range t.Model.Partitions() {
			ends[p] = p.End()
		}
	}
	if err := site.Retry(ctx, func() error { return s.backupReaches(ctx, ends) }); err != nil {
		return err
	}
	drill, err := s.restoreCluster(ctx)
	if err != nil {
		return err
	}
	defer func() {
		for _, n := range drill.Nodes() {
			n.Retire()
		}
	}()
	for _, t := range topics {
		for _, p := range t.Model.Partitions() {
			if err := s.checkRestored(ctx, drill, t, p, ends[p]); err != nil {
				return fmt.Errorf("%v of %s: %w", p, drill.Name, err)
			}
		}
	}
	if s.oneIn(2) {
		s.note("%s gets the location of its source by mistake", drill.Name)
		for _, n := range drill.Nodes() {
			n.Configure(map[string]string{"kvorum.remote.storage.url": s.Main.BucketURL()})
		}
		stopTogether(drill.Nodes(), s.signal())()
	}
	err = releaseHolds(ctx, drill, true)
	for _, t := range topics {
		err = cmp.Or(err, drill.Persist(ctx, "topic delete %s --purge --if-exists --yes", t.Name))
	}
	clock.Sleep(ctx, age.Day/2) // An owner of the segments would delete them now.
	return err
}

// backupReaches returns nil if a restore would include the given offsets.
func (s step) backupReaches(ctx context.Context, ends map[*history.Partition]history.Offset) error {
	var planned struct {
		Topics []struct {
			Name       string
			Partitions []struct {
				End history.Offset `json:"end_offset"`
			}
		}
	}
	if err := s.Main.Query(ctx, "cluster restore --from %s --dry-run -o json", s.Main.BucketURL()).Decode(&planned); err != nil {
		return err
	}
	restorable := map[string]history.Offset{}
	for _, t := range planned.Topics {
		for i, p := range t.Partitions {
			restorable[fmt.Sprint(t.Name, "-", i)] = p.End
		}
	}
	for p, end := range ends {
		if restorable[p.String()] < end {
			return fmt.Errorf("the bucket has %v only up to offset %d of %d", p, restorable[p.String()], end)
		}
	}
	return nil
}

// restoreCluster starts over with a new prefix if a node fails, because the source can delete the backup that the stored plan refers to.
func (s step) restoreCluster(ctx context.Context) (drill *site.Cluster, err error) {
	err = site.Retry(ctx, func() error {
		if err := s.backupReaches(ctx, nil); err != nil {
			return err
		}
		var nodes []*site.Node
		drill, nodes = s.FormatCluster(s.T.Context(), fmt.Sprintf("drill%.0f", s.Timeline.Elapsed().Seconds()), plan.Layout{Tiered: true})
		drill.Recovery.Lock() // The operator does not attend to a drill.
		for _, n := range nodes {
			const command = "cluster restore --from %s --config server.properties --broker-ids 1,2,3 --key %s"
			if err := n.Run(ctx, command, s.Main.BucketURL(), s.BackupKey("private")).Err(); err != nil {
				for _, n := range nodes {
					n.Retire()
				}
				return err
			}
		}
		for _, n := range nodes {
			n.Enable()
		}
		drill.CreateProfile(s.T.Context())
		return nil
	})
	return drill, err
}

// checkRestored appends a record, and reads up to it.
func (s step) checkRestored(ctx context.Context, drill *site.Cluster, t *workload.Topic, p *history.Partition, atLeast history.Offset) error {
	producer, source := drill.NewClient(kgo.RecordPartitioner(kgo.ManualPartitioner())), s.Main.NewClient()
	defer producer.Close()
	defer source.Close()
	return site.Retry(ctx, func() error {
		ctx, cancel := context.WithTimeout(ctx, age.Day/2)
		defer cancel()
		last, err := producer.ProduceSync(ctx, &kgo.Record{Topic: t.Name, Partition: p.Index, Key: []byte(drill.Name), Value: []byte("end")}).First()
		if err != nil {
			return err
		}
		// The source keeps deleting its expired segments.
		starts, err := kadm.NewClient(source).ListStartOffsets(ctx, t.Name)
		start, _ := starts.Lookup(t.Name, p.Index)
		if err := cmp.Or(err, start.Err); err != nil {
			return err
		}
		from := min(start.Offset, last.Offset)
		all, err := readUpTo(ctx, drill, last, from, kgo.ReadUncommitted())
		if err != nil {
			return err
		}
		// The restore aborts transactions that the source commits later, so only read_uncommitted must be complete.
		next := history.Offset(from)
		for _, r := range all {
			p.Stored(drill.Name, r)
			p.Skipped(drill.Name, next, r.Offset, time.Now())
			next = r.Offset + 1
		}
		p.Skipped(drill.Name, next, atLeast, time.Now())
		committed, err := readUpTo(ctx, drill, last, from, kgo.ReadCommitted())
		for _, r := range committed {
			p.Consumed(drill.Name, r)
		}
		s.note("%v has %d records from offset %d, of which %d are committed", p, len(all), from, len(committed))
		return err
	})
}

func readUpTo(ctx context.Context, c *site.Cluster, last *kgo.Record, from int64, level kgo.IsolationLevel) (records []history.Record, err error) {
	client := c.NewClient(kgo.FetchIsolationLevel(level),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{last.Topic: {last.Partition: kgo.NewOffset().At(from)}}))
	defer client.Close()
	for err == nil {
		fetches := client.PollFetches(ctx)
		for r := range fetches.RecordsAll() {
			if slices.Equal(r.Key, last.Key) {
				return records, nil
			}
			records = append(records, workload.RecordOf(r))
		}
		err = fetches.Err()
	}
	return nil, fmt.Errorf("read offsets %d to %d, after %d records: %w", from, last.Offset, len(records), err)
}
