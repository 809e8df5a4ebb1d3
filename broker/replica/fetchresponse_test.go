package replica

import (
	"context"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/repair"
	"kvorum/broker/replica/follower"
	"kvorum/internal/kafka"
)

// zeroCopyPeer stands in for sendfile(2), which the in-memory file system lacks. It calls transfer for the records of each ordinary fetch, and
// reported after a range read.
type zeroCopyPeer struct {
	directPeer
	transfer func(records []byte)
	reported func()
}

func (z zeroCopyPeer) Dial(context.Context, kafka.Endpoint) (follower.Link, error) { return z, nil }

func (z zeroCopyPeer) DoInterruptible(ctx, _ context.Context, req kmsg.Request) (kmsg.Response, error) {
	return z.Do(ctx, req)
}

func (z zeroCopyPeer) Do(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	resp, err := z.directPeer.Do(ctx, req)
	if fetch, ok := sent(req).(*kmsg.FetchRequest); ok && repair.IsRangeRead(fetch) {
		z.reported()
	} else if ok {
		z.transfer(resp.(*kmsg.FetchResponse).Topics[0].Partitions[0].RecordBatches)
	}
	return resp, err
}

func TestFollowerReportsACorruptBatchToTheLeader(t *testing.T) {
	for name, flip := range map[string]struct {
		position int64
		bit      byte
	}{
		"records": {70, 1}, "CRC": {18, 1}, "magic": {16, 1}, "negative length": {8, 0x80}, "excessive length": {9, 1}, "lower base offset": {7, 4},
		"later leader epoch": {14, 1},
	} {
		t.Run(name, func(t *testing.T) {
			w := newPair(t)
			p, log := w.replica(t), w.leader.led("orders").Log()
			at := log.LogEnd()
			w.leader.mustProduce("orders", 10)
			where, err := log.Locate(at)
			if err != nil {
				t.Fatal(err)
			}
			ctx, stop := context.WithTimeout(t.Context(), testTimeout)
			defer stop()
			transfers := 0
			w.follower.ps.client.Peers = zeroCopyPeer{directPeer{w.leader}, func(records []byte) {
				records[flip.position] ^= flip.bit
				w.overwriteIn(t, w.leader, where.File, where.Position, records...)
				if transfers++; transfers > 1 {
					t.Error("the follower fetched again without a report")
					stop()
				}
			}, stop}
			w.follower.ps.fetchers.Run(ctx)
			if end := p.Log().LogEnd(); end != at {
				t.Errorf("the follower's log ends at offset %d, want %d", end, at)
			}
			if _, known := log.Corruptions().At(at); !known {
				t.Error("the leader does not know of the corruption")
			}
		})
	}
}
