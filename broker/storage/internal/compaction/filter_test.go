package compaction

import (
	"math"
	"testing"

	"kvorum/protocol/batch"
)

func TestLargestDeleteRetentionDoesNotOverflow(t *testing.T) {
	const nowMs = 1_800_000_000_000
	b := batch.NewBuilder(batch.Compression{})
	b.Add(nowMs, []byte("key"), nil)
	data := b.AppendTo(nil, 0, 0)
	for cleaning := range 2 {
		f := &Filter{Offsets: NewOffsetMap(1<<10, 0.9), Transactions: NewTransactions(), NowMs: nowMs, DeleteRetentionMs: math.MaxInt64, PurgeLimit: 1}
		for v, err := range batch.All(data) {
			if horizon, has := v.DeleteHorizon(); err != nil || cleaning > 0 && (!has || horizon < nowMs) {
				t.Fatalf("got the horizon %d (set: %t), error %v", horizon, has, err)
			}
			if data, err = f.Append(nil, v); err != nil || len(data) == 0 {
				t.Fatalf("cleaning %d has removed the tombstone (error: %v)", cleaning, err)
			}
		}
	}
}
