//go:build processes

package deletion

import (
	"context"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
)

// Node 3 has a record and the first half of a transaction. While it is down, the tombstone and the abort marker are written and removed again.
func TestLongAbsenceRevivesNoRecords(t *testing.T) {
	b := format(t, cluster.Binary(t)).start("-c cleanup.policy=compact -c delete.retention.ms=100 -c segment.ms=100 -c min.cleanable.dirty.ratio=0.001")
	record := func(key, value string) *kgo.Record { return kgo.KeyStringRecord(key, value) }
	plain, transactional := b.NewClient(), b.NewClient(kgo.TransactionalID("payments"), kgo.TransactionTimeout(patience()))
	b.produce(plain, record("customer", "deleted"))
	b.NoError(transactional.BeginTransaction())
	b.produce(transactional, record("payment", "aborted"))
	b.faulty.Stop(t)

	b.produce(plain, &kgo.Record{Key: []byte("customer")})
	b.NoError(transactional.EndTransaction(b.ctx, kgo.TryAbort))
	b.NoError(transactional.BeginTransaction()) // The producer's last batch would keep the abort marker in the log.
	b.produce(transactional, record("receipt", "committed"))
	b.NoError(transactional.EndTransaction(b.ctx, kgo.TryCommit))
	// The committed record and its marker are all that may remain, apart from the filler that makes the segments roll.
	remains := func(ctx context.Context) error {
		records, err := b.read(ctx)
		var found []string
		for _, r := range records {
			if string(r.Key) != "filler" {
				found = append(found, fmt.Sprintf("%q=%q", r.Key, r.Value))
			}
		}
		if err == nil && (len(found) != 2 || found[0] != `"receipt"="committed"`) {
			err = fmt.Errorf("a consumer receives %v", found)
		}
		return err
	}
	b.Eventually("the tombstone and the abort marker are gone", func(ctx context.Context) error {
		b.produce(plain, record("filler", "x"))
		return remains(ctx)
	})

	b.faulty.Start(t)
	b.electFaulty()
	b.Eventually("node 3 serves the same records", remains)
}
