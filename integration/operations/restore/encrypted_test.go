//go:build processes

package restore

import (
	"context"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/remote/restore/plan"
	"kvorum/integration/kit/cluster"
	"kvorum/internal/kafka"
)

// TestEncryptedClusterOntoSeparateNodes restores one node with encrypted segments as three controllers and three brokers with other IDs.
func TestEncryptedClusterOntoSeparateNodes(t *testing.T) {
	t.Parallel()
	o, ctx := newOperator(t), t.Context()
	properties := func(prefix string) map[string]string {
		p := o.properties(prefix)
		delete(p, "kvorum.remote.backup.public.key.file")
		p["rsm.config.encryption.enabled"], p["rsm.config.encryption.key.pair.id"], p["rsm.config.encryption.key.pairs"] = "true", "main", "main"
		p["rsm.config.encryption.key.pairs.main.public.key.file"] = filepath.Join(o.Dir, "backup-public.pem")
		p["rsm.config.encryption.key.pairs.main.private.key.file"] = filepath.Join(o.Dir, "backup-private.pem")
		p["share.coordinator.state.topic.replication.factor"], p["share.coordinator.state.topic.min.isr"] = "1", "1"
		return p
	}
	single := cluster.FormatSingleKvorum(ctx, t, properties("prod"))
	source := single.Server.(*cluster.Node)
	cluster.StartReady(ctx, t, source)
	o.Must(ctx, "kvorum topic create -b "+single.Bootstrap+" "+events+" --partitions 1 --replicas 1"+tiered)
	o.Must(ctx, "kvorum topic create -b "+single.Bootstrap+" "+settings+" --partitions 1 --replicas 1 -c cleanup.policy=compact")
	client := plaintext(t, single.Bootstrap)(uncompressed)
	records, compacted := produce(t, client, events, "first", 20), produce(t, client, settings, "setting", 3)
	workers := []kgo.Opt{kgo.ConsumeTopics(settings), kgo.ShareGroup("workers")}
	acceptFromStart(t, plaintext(t, single.Bootstrap), workers, len(compacted))

	d := cluster.FormatSixProcesses(ctx, t, cluster.Binary(t))
	for _, n := range d.Brokers {
		n.AddProperties(t, properties("prod-2"))
	}
	from := "kvorum cluster restore --from " + o.url("prod")
	line := func(n *cluster.Node) string { return from + " --broker-ids 4,5,6 --config " + n.PropertiesFile() }
	written := time.Now().UnixMilli()
	o.awaitPlan(line(d.Brokers[0])+" --dry-run", func(p plan.Summary) bool {
		return topic(p, events).Partitions[0].End >= 14 && topic(p, settings).TimeMs > written &&
			topic(p, kafka.OffsetsTopic).TimeMs > written && topic(p, kafka.ShareStateTopic).TimeMs > written
	})
	for _, flag := range []string{"--key backup-private.pem", "--config " + source.PropertiesFile()} {
		o.awaitPlan(from+" --dry-run "+flag, func(p plan.Summary) bool { return topic(p, events).Partitions[0].End >= 14 })
	}
	destroy(t, source)
	rejects(t, o.Shell, from+" --dry-run", "--key")

	var printed plan.Summary
	for _, n := range d.Brokers {
		var err error
		printed, err = summary(ctx, o.Shell, line(n))
		check(t, err)
	}
	for _, n := range d.Controllers {
		n.AddProperties(t, map[string]string{"kvorum.remote.storage.url": o.url("prod-2")})
		o.Must(ctx, line(n)+" --key backup-private.pem --to "+o.url("prod-2"))
	}
	d.Start(ctx)
	expect(t, d.NewClient(kgo.ConsumeTopics(events)), between(records, 0, int64(topic(printed, events).Partitions[0].End)))
	expect(t, d.NewClient(kgo.ConsumeTopics(settings)), compacted)
	produce(t, d.NewClient(), events, "second", 1)
	next := produce(t, d.NewClient(), settings, "later-setting", 1)
	expect(t, d.NewClient(workers...), next)
}

// acceptFromStart makes the share group "workers" accept the first n records of its topic.
func acceptFromStart(t *testing.T, connect func(...kgo.Opt) *kgo.Client, options []kgo.Opt, n int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	request := kmsg.NewPtrIncrementalAlterConfigsRequest()
	request.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "workers",
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "share.auto.offset.reset", Value: new("earliest")}},
	}}
	response, err := request.RequestWith(ctx, connect())
	check(t, err)
	check(t, kerr.ErrorForCode(response.Resources[0].ErrorCode))
	worker := connect(options...)
	defer worker.Close()
	for n > 0 {
		for r := range worker.PollFetches(ctx).RecordsAll() {
			r.Ack(kgo.AckAccept)
			n--
		}
		check(t, ctx.Err())
	}
	check(t, worker.FlushAcks(ctx))
}
