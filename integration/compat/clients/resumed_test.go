//go:build processes

package clients

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"kvorum/integration/kit/cluster"
	"kvorum/internal/testkit/testtier"
)

// TestCommitResumedTransaction commits a transaction twice from a client other than the client that began it, as Flink does after a restart. The
// second client knows only the producer ID and epoch of the transaction. Both transaction protocol versions support this.
func TestCommitResumedTransaction(t *testing.T) {
	testtier.Peers(t)
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	node := single(ctx, t)
	for name, protocol := range map[string]*kversion.Versions{"transaction.version 1": kversion.V3_8_0(), "transaction.version 2": nil} {
		t.Run(name, func(t *testing.T) {
			j := job{node.Bootstrap, "resumed-" + name[len(name)-1:], "", nil}
			options := []kgo.Opt{kgo.SeedBrokers(j.bootstrap), kgo.MaxVersions(protocol)}
			begins := cluster.NewClient(t, append(options, kgo.TransactionalID(j.topic), kgo.DefaultProduceTopic(j.topic))...)
			defer begins.Close()
			if err := errors.Join(create(ctx, j), begins.BeginTransaction(), begins.ProduceSync(ctx, kgo.StringRecord("prepared")).FirstErr()); err != nil {
				t.Fatal(err)
			}
			id, epoch, err := begins.ProducerID(ctx)
			if err != nil {
				t.Fatal(err)
			}
			resumes := cluster.NewClient(t, options...)
			defer resumes.Close()
			commit := kmsg.NewPtrEndTxnRequest()
			commit.TransactionalID, commit.ProducerID, commit.ProducerEpoch, commit.Commit = j.topic, id, epoch, true
			for range 2 {
				if err := end(ctx, resumes, commit); err != nil {
					t.Fatal(err)
				}
			}
			if values, err := readCommitted(ctx, j, 1); err != nil || !slices.Equal(values, []string{"prepared"}) {
				t.Errorf("committed values are %q, error %v", values, err)
			}
		})
	}
}

// end sends EndTxn and retries on CONCURRENT_TRANSACTIONS, because the coordinator may still be completing the previous EndTxn.
func end(ctx context.Context, client *kgo.Client, req *kmsg.EndTxnRequest) error {
	for {
		res, err := req.RequestWith(ctx, client)
		if err == nil {
			err = kerr.ErrorForCode(res.ErrorCode)
		}
		if !errors.Is(err, kerr.ConcurrentTransactions) {
			return err
		}
		time.Sleep(10 * time.Millisecond)
	}
}
