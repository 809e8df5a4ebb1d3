//go:build processes

package quorum

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"kvorum/admin/retentionholds"
	"kvorum/integration/kit/cluster"
	"kvorum/metadatalog/nodedir"
)

// fill writes 300 records with ten different keys in small batches.
func (d *disaster) fill(topic string) {
	d.t.Helper()
	d.Must(d.ctx, fmt.Sprintf(`for n in 1 2 3; do seq 100 | sed 's/.*\(.\)$/\1 &/' | kvorum topic produce %s -f '%%k %%v\n' || exit; done`, topic))
}

// awaitRecords waits until a topic has a number of readable records.
func (d *disaster) awaitRecords(topic string, n int) {
	d.t.Helper()
	d.Await(d.ctx, fmt.Sprintf(`echo "read $(kvorum topic consume %s -o :end -f '%%o\n' | wc -l) records"`, topic), fmt.Sprintf("read %d records", n))
}

// awaitRetention creates a topic with a leader on each broker, and waits until retention has emptied it.
func (d *disaster) awaitRetention(topic string) {
	d.t.Helper()
	d.Must(d.ctx, fmt.Sprintf("kvorum topic create %s --partitions 3 -c retention.ms=1", topic))
	d.Must(d.ctx, fmt.Sprintf(`seq 50 | kvorum topic produce %s -f '%%k\n'`, topic))
	d.awaitRecords(topic, 0)
}

func (d *disaster) heldTopics() map[string]retentionholds.Topic {
	d.t.Helper()
	var list []retentionholds.Topic
	if err := json.Unmarshal([]byte(d.Must(d.ctx, "kvorum topic retention-hold list -o json")), &list); err != nil {
		d.t.Fatal(err)
	}
	held := map[string]retentionholds.Topic{}
	for _, t := range list {
		held[t.Name] = t
	}
	return held
}

// TestRecoveryHoldsRetentionAndCompaction recovers from a backup whose configs would remove the records that were written after it.
func TestRecoveryHoldsRetentionAndCompaction(t *testing.T) {
	d := formatDisaster(t)
	ctx := d.ctx
	for _, n := range d.Nodes {
		n.AddProperties(t, map[string]string{"log.retention.check.interval.ms": "200", "log.initial.task.delay.ms": "0", "log.cleaner.backoff.ms": "200"})
	}
	d.Start(ctx)
	d.Must(ctx, "kvorum topic create short --partitions 1 -c retention.ms=1")
	d.Must(ctx, "kvorum topic create keyed --partitions 1 -c cleanup.policy=compact -c internal.segment.bytes=2000 -c min.cleanable.dirty.ratio=0")
	d.Must(ctx, "kvorum quorum backup backup")
	d.Must(ctx, "kvorum topic alter-config short --set retention.ms=-1 && kvorum topic alter-config keyed --set cleanup.policy=delete")
	d.fill("short")
	d.fill("keyed")
	for _, n := range d.Nodes {
		n.Kill()
		cluster.RemoveInUse(d.t, n.DataDir(), nodedir.MetadataDir)
	}
	if plan := d.recover("backup node-1/data node-2/data node-3/data"); !strings.Contains(plan, "retention and compaction of 3 topics are suspended") {
		t.Errorf("the plan does not announce the hold:\n%s", plan)
	}
	d.AwaitHealthy(ctx)
	d.awaitRetention("created-after-recovery")
	cluster.Kill(d.Nodes...)
	for _, n := range d.Nodes {
		n.Start(t)
	}
	d.AwaitHealthy(ctx)
	d.awaitRetention("created-after-restart")
	d.awaitRecords("short", 300)
	d.awaitRecords("keyed", 300)
	d.Await(ctx, "kvorum cluster health", "retention and compaction are suspended")

	d.Must(ctx, "kvorum topic trim short --offset 100 && kvorum topic delete "+cluster.Topic)
	d.Must(ctx, "kvorum topic retention-hold release --all --dry-run")
	held := d.heldTopics()
	if short, keyed := held["short"], held["keyed"]; len(held) != 2 || short.RetentionMs != 1 || short.ExpiredRecords != 200 || short.ExpiredBytes == 0 ||
		keyed.CleanupPolicy != "compact" || keyed.ExpiredRecords != 0 || keyed.CompactableRecords != 300 {
		t.Errorf("got %+v, want 200 records of short to expire and 300 records of keyed to be compacted", held)
	}

	d.Must(ctx, "kvorum topic retention-hold release short --yes")
	d.awaitRecords("short", 0)
	d.Must(ctx, "kvorum topic alter-config keyed --set cleanup.policy=delete && echo yes | kvorum topic retention-hold release --all")
	d.awaitRecords("keyed", 300)
	if health := d.Must(ctx, "kvorum cluster health"); strings.Contains(health, "suspended") {
		t.Errorf("after the release, the health check prints:\n%s", health)
	}
}
