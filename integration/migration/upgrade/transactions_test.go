package upgrade

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/peer"
)

// TestTransactionsWhileBrokersRoll upgrades three brokers from the last release with a rolling restart, during which transactions must keep
// working. If that release does not support transactions, they must become available with the last broker. Until then no broker may return a
// transaction coordinator, because the old brokers would reject its records.
func TestTransactionsWhileBrokersRoll(t *testing.T) {
	before, commit := previous(t)
	after := cluster.Binary(t)
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	q := cluster.StartKvorum(ctx, t, cluster.Options{Size: 1, Binary: before})
	brokers := q.StartKvorumBrokers(ctx, t, 3, nil)
	c := q.Controllers[0].(*cluster.Node)
	c.Stop(t)
	c.Binary = after
	cluster.StartReady(ctx, t, c)

	served := supportsAPI(ctx, t, brokers[0].Client, kmsg.EndTxn)
	t.Logf("%s serves transactions: %t", commit, served)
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
	for i, b := range brokers {
		if served {
			write()
		}
		b.Stop(t)
		b.Binary = after
		q.RunKvorumBrokers(ctx, t, []*cluster.Node{b})
		cluster.WaitUntil(t, b.String()+" knows all brokers", func() bool {
			known, err := peer.Brokers(ctx, b.Client)
			return err == nil && len(known) >= len(brokers)
		})
		if !served && i < len(brokers)-1 {
			if code := findCoordinator(ctx, t, b.Client); code != kerr.CoordinatorNotAvailable.Code {
				t.Errorf("%v returned a coordinator before all brokers support transactions: error code %d", b, code)
			}
		}
	}
	for !served && findCoordinator(ctx, t, brokers[0].Client) != 0 {
		if ctx.Err() != nil {
			t.Fatal("transactions are unavailable after the last broker was upgraded")
		}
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

// supportsAPI reports whether a broker advertises an API.
func supportsAPI(ctx context.Context, t *testing.T, address string, api kmsg.Key) (served bool) {
	t.Helper()
	err := peer.Request(ctx, address, func(ctx context.Context, b *kgo.Broker) error {
		req := kmsg.NewPtrApiVersionsRequest()
		req.ClientSoftwareName, req.ClientSoftwareVersion = "upgrade", "1"
		res, err := req.RequestWith(ctx, b)
		if err == nil {
			served = slices.ContainsFunc(res.ApiKeys, func(k kmsg.ApiVersionsResponseApiKey) bool { return k.ApiKey == api.Int16() })
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return served
}

// findCoordinator returns the error code of a FindCoordinator request for a transactional ID.
func findCoordinator(ctx context.Context, t *testing.T, address string) (code int16) {
	t.Helper()
	err := peer.Request(ctx, address, func(ctx context.Context, b *kgo.Broker) error {
		req := kmsg.NewPtrFindCoordinatorRequest()
		req.CoordinatorType, req.CoordinatorKey, req.CoordinatorKeys = 1, "x", []string{"x"}
		res, err := req.RequestWith(ctx, b)
		if err == nil {
			code = res.Coordinators[0].ErrorCode
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return code
}
