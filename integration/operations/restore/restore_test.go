//go:build processes

package restore

import (
	"context"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"kvorum/broker/remote/restore/plan"
	"kvorum/integration/kit/cluster"
)

const (
	// events is tiered, and settings is compacted. The README's topic is neither.
	events, settings = "events", "settings"
	// tiered gives a topic segments of about seven records.
	tiered = " -c remote.storage.enable=true -c internal.segment.bytes=8192"
	// deletedBefore is the offset up to which the records of events are deleted. It is inside a segment.
	deletedBefore = 10
	// resumeAt is the committed offset of a group that is behind the recovery point.
	resumeAt = 25
	password = "secret-of-billing"
)

var readCommitted = kgo.FetchIsolationLevel(kgo.ReadCommitted())

// story follows the records of events and settings through several clusters.
type story struct {
	*operator
	// committed holds the records of events that a read_committed consumer receives, and undecided the records that the restore aborts.
	committed, undecided, settings []entry
}

func TestAllDisksAreDestroyed(t *testing.T) {
	t.Parallel()
	s := &story{operator: newOperator(t)}
	source := s.format("prod")
	source.Start(t.Context())
	s.fill(source)
	destroy(t, source.Nodes...)

	restored := s.format("prod-2")
	end := s.restore(restored)
	s.verify(restored, end)

	s.restoreAgain(restored)
}

// fill writes to the source cluster, and waits until the backup has everything but the active segment of events.
func (s *story) fill(d *cluster.Deployment) {
	t, ctx := s.t, s.t.Context()
	d.Must(ctx, "kvorum topic create "+events+" --partitions 1 --replicas 3"+tiered)
	d.Must(ctx, "kvorum topic create "+settings+" --partitions 1 --replicas 3 -c cleanup.policy=compact")
	d.Must(ctx, "PASSWORD="+password+" kvorum user create billing --password=env:PASSWORD --mechanism SCRAM-SHA-512")
	d.Must(ctx, "kvorum acl create --allow User:billing --consume topic:"+events+" group:billing")
	client := d.NewClient(uncompressed)
	produce(t, client, cluster.Topic, "untiered", 3)
	s.settings = produce(t, client, settings, "setting", 5)
	s.committed = produce(t, client, events, "first", 40)
	d.Must(ctx, fmt.Sprint("kvorum topic trim ", events, " --offset ", deletedBefore))
	s.committed = between(s.committed, deletedBefore, math.MaxInt64)

	// The transaction spans segments, and its commit marker stays in the active segment.
	transactional := d.NewClient(uncompressed, kgo.TransactionalID("payments"))
	check(t, transactional.BeginTransaction())
	s.undecided = produce(t, transactional, events, "undecided", 17)
	check(t, transactional.EndTransaction(ctx, kgo.TryCommit))
	last := s.undecided[len(s.undecided)-1].offset
	commit(t, client, "billing", events, resumeAt)
	commit(t, client, "ahead", events, last+2)

	written := time.Now().UnixMilli()
	s.awaitPlan(s.commands("Restore plan", 0)[0], func(p plan.Summary) bool {
		e := topic(p, events).Partitions[0]
		return e.Start == deletedBefore && int64(e.End) > last-7 && e.LostOffsets > 0 && p.MetadataAtMs > 0 &&
			topic(p, "__consumer_offsets").TimeMs > written && topic(p, settings).TimeMs > written && topic(p, cluster.Topic).LostOffsets == 3
	})
}

// restore restores and starts a formatted cluster, and returns the printed recovery point of events.
func (s *story) restore(d *cluster.Deployment) (end int64) {
	t, ctx := s.t, s.t.Context()
	line := s.commands("Restore procedure", 0)[0]
	first := d.On(d.Nodes[0])
	rejects(t, first, strings.Replace(line, "prefix=prod", "prefix=prod-2", 1), "configure a new prefix")
	existingLog := filepath.Join(first.Dir, logDirs[len(logDirs)-1], "orders-0")
	check(t, os.Mkdir(existingLog, 0o755))
	rejects(t, first, line, "holds data")
	check(t, os.Remove(existingLog))
	printed, err := summary(ctx, first, line)
	check(t, err)
	missing := len(printed.MissingSecrets.Users) + len(printed.MissingSecrets.Configs) + printed.MissingSecrets.Tokens
	if !topic(printed, events).Partitions[0].OpenTransactions || missing != 0 || topic(printed, cluster.Topic).Origin != plan.FromNothing {
		t.Errorf("the plan is %+v, want an open transaction, no missing secrets and an empty topic", printed)
	}
	if e := topic(printed, events).Partitions[0]; e.AbortedRecords != int64(len(between(s.undecided, 0, int64(e.End)))) || e.LostOffsets <= e.AbortedRecords {
		t.Errorf("the plan does not count the aborted records of %s: %+v", events, e)
	}

	// The bucket changes between the runs, and the second node's first run fails after it has begun to write.
	check(t, os.RemoveAll(filepath.Join(s.bucket, "prod", "kvorum", printed.Source.ID, "brokers")))
	logs := filepath.Join(s.bucket, "prod", "kvorum", printed.Source.ID, "logs")
	second := d.On(d.Nodes[1])
	check(t, os.Rename(logs, logs+".hidden"))
	rejects(t, second, line, "does not exist")
	rejects(t, second, "kvorum server --config server.properties", "is incomplete")
	check(t, os.Rename(logs+".hidden", logs))
	for _, n := range d.Nodes[1:] {
		if same, err := summary(ctx, d.On(n), line); err != nil || !reflect.DeepEqual(same, printed) {
			t.Fatalf("%s: got %v and the plan %+v, want the plan of the first node, %+v", n, err, same, printed)
		}
	}
	out := first.Must(ctx, line)
	if !strings.Contains(out, "Node 1 was already restored") {
		t.Errorf("a repeated restore printed:\n%s", out)
	}
	t.Log(out)

	var placements []map[string]string
	for _, n := range d.Nodes {
		placements = append(placements, placement(t, n))
		n.Start(t)
	}
	for _, n := range d.Nodes {
		n.WaitReady(d.Context(ctx), t)
	}
	d.Must(ctx, s.commands("Restore procedure", 1)[0])
	d.AwaitHealthy(ctx)
	hold := s.commands("Restore procedure", 2)
	d.Await(ctx, hold[0]+" "+events+" -o json", `"unmeasured_partitions": 0`) // The leader first loads the catalog of remote segments.
	d.Must(ctx, hold[1]+" --yes")
	for i, n := range d.Nodes {
		current := placement(t, n)
		for replica, dir := range placements[i] {
			if current[replica] != dir {
				t.Errorf("%s has %s in %q, but it was restored to %s", n, replica, current[replica], dir)
			}
		}
	}
	return int64(topic(printed, events).Partitions[0].End)
}

// verify checks the records up to the recovery point, and that groups, users and producers continue.
func (s *story) verify(d *cluster.Deployment, end int64) {
	t, ctx := s.t, s.t.Context()
	expect(t, d.NewClient(kgo.ConsumeTopics(events)), between(slices.Concat(s.committed, s.undecided), 0, end))
	expect(t, d.NewClient(kgo.ConsumeTopics(settings)), s.settings)

	client := d.NewClient(uncompressed)
	s.settings = append(s.settings, produce(t, client, settings, "later-setting", 2)...)
	transactional := d.NewClient(uncompressed, kgo.TransactionalID("payments"))
	check(t, transactional.BeginTransaction())
	later := produce(t, transactional, events, "second", 3)
	check(t, transactional.EndTransaction(ctx, kgo.TryCommit))
	later = append(later, produce(t, client, events, "third", 20)...)
	if later[0].offset != end+1 {
		t.Errorf("the first new record has offset %d, want %d, after the abort marker", later[0].offset, end+1)
	}
	s.committed = append(s.committed, later...)
	expect(t, d.NewClient(kgo.ConsumeTopics(events), readCommitted), s.committed)

	// The restored user takes only the TLS dialer from the admin's options.
	billing, err := kgo.NewClient(kgo.SeedBrokers(d.Bootstrap()...), d.Security[1], kgo.SASL(scram.Auth{User: "billing", Pass: password}.AsSha512Mechanism()),
		kgo.ConsumerGroup("billing"), kgo.ConsumeTopics(events), readCommitted, kgo.DisableAutoCommit())
	check(t, err)
	defer billing.Close()
	expect(t, billing, between(s.committed, resumeAt, math.MaxInt64))
	offsets, err := kadm.NewClient(client).FetchOffsets(ctx, "ahead")
	if got, _ := offsets.Lookup(events, 0); err != nil || got.At != end {
		t.Errorf("the group that was ahead has offset %d (%v), want the recovery point %d", got.At, err, end)
	}
}

// restoreAgain destroys the restored cluster, and restores it as a single node. It then confirms that the sources are gone.
func (s *story) restoreAgain(d *cluster.Deployment) {
	t, ctx := s.t, s.t.Context()
	from := "kvorum cluster restore --from " + s.url("prod-2")
	written, last := time.Now().UnixMilli(), s.committed[len(s.committed)-1].offset
	s.awaitPlan(from+" --dry-run", func(p plan.Summary) bool {
		return int64(topic(p, events).Partitions[0].End) > last-7 && topic(p, settings).TimeMs > written
	})
	destroy(t, d.Nodes...)

	single := cluster.FormatSingleKvorum(ctx, t, s.properties("prod-3"))
	n := single.Server.(*cluster.Node)
	line := from + " --config " + n.PropertiesFile()
	rejects(t, s.Shell, line, "--broker-ids")
	keyless, err := summary(ctx, s.Shell, from+" --dry-run")
	check(t, err)
	if users := keyless.MissingSecrets.Users; !slices.Equal(users, []string{"admin", "billing"}) {
		t.Errorf("without the key, the plan lists the missing users %q", users)
	}
	rejects(t, s.Shell, line+" --broker-ids 1", "specify the private key with --key")
	printed, err := summary(ctx, s.Shell, line+" --broker-ids 1 --key backup-private.pem")
	check(t, err)
	cluster.StartReady(ctx, t, n)
	connect := plaintext(t, single.Bootstrap)
	end := int64(topic(printed, events).Partitions[0].End)
	expect(t, connect(kgo.ConsumeTopics(events), readCommitted), between(s.committed, 0, end))
	expect(t, connect(kgo.ConsumeTopics(settings)), s.settings)

	// The new cluster deletes its own segments immediately, and the inherited ones only after the confirmation.
	produce(t, connect(uncompressed), events, "fourth", 10)
	s.awaitSegments("prod-3", func(n int) bool { return n > 0 })
	inherited := s.segments("prod") + s.segments("prod-2")
	s.Must(ctx, "kvorum profile create single -b "+single.Bootstrap)
	s.Must(ctx, "kvorum topic trim "+events+" --offset end")
	s.awaitSegments("prod-3", func(n int) bool { return n == 0 })
	if left := s.segments("prod") + s.segments("prod-2"); left != inherited {
		t.Errorf("%d of %d inherited segments remain before the confirmation", left, inherited)
	}
	s.Must(ctx, s.commands("Finalize the restore", 0)[0])
	s.awaitSegments("prod-2", func(n int) bool { return n == 0 })
}

func (o *operator) awaitSegments(prefix string, met func(int) bool) {
	o.t.Helper()
	await(o.t, func(context.Context) error {
		if n := o.segments(prefix); !met(n) {
			return fmt.Errorf("the prefix %s still has %d segments", prefix, n)
		}
		return nil
	})
}
