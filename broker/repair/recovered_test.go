package repair

import (
	"math"
	"testing"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"

	"kvorum/broker/storage/checkpoint"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/protocol/batch"
)

// TestSkipRebuildsTheProducerState loses a commit marker and an abort marker that recovery needs for the producer state.
func TestSkipRebuildsTheProducerState(t *testing.T) {
	for _, c := range []struct{ compact, indexDeleted bool }{{}, {compact: true}, {indexDeleted: true}} {
		p := newPartition(t, 1, c.compact)
		r := p[0]
		for i, commit := range []bool{true, false, true} {
			b := batch.NewBuilder(batch.Compression{})
			b.SetProducer(7, 0, int32(i), true)
			b.Add(testNow, []byte("key"), []byte("payment"))
			p.append(b.AppendTo(nil, 0, 0))
			p.append(batch.AppendEndTxn(nil, 0, 0, testNow, batch.EndTxn{ProducerID: 7, Commit: commit}))
		}
		r.corrupt(3)
		r.corrupt(1)
		must(t, r.log.Flush())
		crashed := r.options.FS.(*pebblevfs.MemFS).CrashClone(pebblevfs.CrashCloneCfg{})
		must(t, vfs.Replace(crashed, "/logs/"+checkpoint.RecoveryPoint, checkpoint.Offsets{orders: 6}.Append(nil)))
		if c.indexDeleted {
			must(t, crashed.Remove("/logs/orders-0/00000000000000000000.txnindex"))
		}
		r.stop()
		r.options.FS = crashed
		r.start()
		if p.heal(); r.log.Producers().Check() == nil {
			t.Fatal("the producer state is served although two markers are corrupt")
		}
		_, err := r.Skip(t.Context(), orders, 0, math.MaxInt64, SkipOptions{})
		if c.indexDeleted {
			if err == nil {
				t.Error("the skip has guessed the outcome of a transaction without --force")
			}
			_, err = r.Skip(t.Context(), orders, 0, math.MaxInt64, SkipOptions{Force: true})
			must(t, err)
			continue
		}
		must(t, err)
		must(t, r.log.Producers().Check())
		aborted, err := r.log.AbortedTransactions(0, 6)
		if err != nil || len(aborted) != 1 || aborted[0].First != 2 || r.log.LastStable() != kafka.Offset(6) {
			t.Errorf("got aborted transactions %v, %v and last stable offset %d", aborted, err, r.log.LastStable())
		}
	}
}
