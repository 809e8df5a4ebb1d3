//go:build processes

package upgrade

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/peer"
)

// TestTransactionsWhileBrokersRoll upgrades three brokers from the last release with a rolling restart, during which transactions must keep
// working.
func TestTransactionsWhileBrokersRoll(t *testing.T) {
	before, _ := previous(t)
	after := cluster.Binary(t)
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	q := cluster.StartKvorum(ctx, t, cluster.Options{Size: 1, Binary: before})
	brokers := q.StartKvorumBrokers(ctx, t, 3, nil)
	c := q.Controllers[0].(*cluster.Node)
	c.Stop(t)
	c.Binary = after
	cluster.StartReady(ctx, t, c)

	seeds := cluster.Bootstrap(brokers)
	client := cluster.NewClient(t, kgo.SeedBrokers(seeds...), kgo.TransactionalID("x"), kgo.DefaultProduceTopic("t"), kgo.AlwaysRetryEOF(),
		kgo.MetadataMinAge(50*time.Millisecond), kgo.ConsumeTopics("t"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	defer client.Close()
	if _, err := kadm.NewClient(client).CreateTopic(ctx, 3, 3, nil, "t"); err != nil {
		t.Fatal(err)
	}
	var want []string
	write := func() {
		t.Helper()
		for _, how := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit} {
			value := fmt.Sprint(len(want), how)
			if err := client.BeginTransaction(); err != nil {
				t.Fatal(err)
			}
			failed := client.ProduceSync(ctx, kgo.StringRecord(value)).FirstErr()
			if err := errors.Join(failed, client.EndTransaction(ctx, how)); err != nil {
				t.Fatal(err)
			}
			if how == kgo.TryCommit {
				want = append(want, value)
			}
		}
	}
	for _, b := range brokers {
		write()
		b.Stop(t)
		b.Binary = after
		q.RunKvorumBrokers(ctx, t, []*cluster.Node{b})
		cluster.WaitUntil(t, b.String()+" knows all brokers", func() bool {
			known, err := peer.Brokers(ctx, b.Client)
			return err == nil && len(known) >= len(brokers)
		})
	}
	write()
	var got []string
	for len(got) < len(want) {
		fetches := client.PollFetches(ctx)
		if ctx.Err() != nil {
			t.Fatalf("timed out: want committed records %v, got %v", want, got)
		}
		fetches.EachRecord(func(r *kgo.Record) { got = append(got, string(r.Value)) })
	}
	slices.Sort(got)
	if slices.Sort(want); !slices.Equal(got, want) {
		t.Errorf("the committed records are %v, want %v", got, want)
	}
}
