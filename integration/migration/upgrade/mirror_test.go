package upgrade

import (
	"context"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/broker/kvorumtest"
	"kvorum/integration/kit/cluster"
	"kvorum/internal/testkit/testtier"
)

// TestMirrorDuringAnUpgrade promotes one topic of a mirror after each step of a rolling upgrade from 0.9.0. Only the last one gets no producer barrier.
func TestMirrorDuringAnUpgrade(t *testing.T) {
	testtier.Peers(t)
	previous, current := cluster.ReleaseBinary(t, "741bd2d3"), cluster.Binary(t)
	t.Parallel() // The builds must not overlap.
	ctx, cancel := context.WithTimeout(t.Context(), 2*waitTimeout)
	defer cancel()
	r := &releaseCluster{Deployment: cluster.FormatReference(ctx, t, previous, nil), t: t, ctx: ctx}
	r.Options = reconnecting
	r.Start(ctx)
	topics, source := []string{"first", "second", "third"}, kvorumtest.Start(t)
	atSource, err := kgo.NewClient(kgo.SeedBrokers(source), kgo.AllowAutoTopicCreation())
	r.NoError(err)
	defer atSource.Close()
	for _, topic := range topics {
		r.NoError(atSource.ProduceSync(ctx, &kgo.Record{Topic: topic}).FirstErr())
	}
	r.Must(ctx, "kvorum mirror create old --replicas 3 --topics '.*' --source "+source)
	r.Install(current)
	producer := r.NewClient() // Each cluster's first producer has the same ID.
	for i, wantOffset := range []int64{2, 2, 1} {
		r.consume(topics[i], 1)
		n := r.Nodes[i]
		n.Stop(t)
		n.Binary = current
		cluster.StartReady(r.Context(ctx), t, n)
		r.AwaitHealthy(ctx)
		r.Must(ctx, "kvorum cluster features check-downgrade 0.9.0")
		r.Must(ctx, "kvorum mirror promote old --yes --topics "+topics[i])
		written, err := producer.ProduceSync(ctx, &kgo.Record{Topic: topics[i]}).First()
		if err != nil || written.Offset != wantOffset {
			t.Errorf("with %d upgraded nodes, the first new record has offset %d (%v), want %d", i+1, written.Offset, err, wantOffset)
		}
	}
	if out, err := r.Run(ctx, "kvorum cluster features check-downgrade 0.9.0"); err == nil || !strings.Contains(out, "topic third was promoted") {
		t.Errorf("the check of a downgrade ended with %v:\n%s", err, out)
	}
}
