package broker_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/peerlog"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

func batchAt(base kafka.Offset, epoch kafka.LeaderEpoch) []byte {
	return batch.AppendData(nil, base, epoch, 1, [][]byte{[]byte("one"), []byte("two")})
}

func response(high int64, batches ...[]byte) *kmsg.FetchResponse {
	part := kmsg.NewFetchResponseTopicPartition()
	part.HighWatermark = high
	for _, b := range batches {
		part.RecordBatches = append(part.RecordBatches, b...)
	}
	topic := kmsg.NewFetchResponseTopic()
	topic.Partitions = append(topic.Partitions, part)
	resp := kmsg.NewPtrFetchResponse()
	resp.Topics = append(resp.Topics, topic)
	return resp
}

// TestOnlyCommittedBatchesAreAccepted checks that Accept accepts only batches that are committed and continue the log.
func TestOnlyCommittedBatchesAreAccepted(t *testing.T) {
	flipped := batchAt(12, 3)
	flipped[len(flipped)-2] ^= 1
	with := func(change func(*kmsg.FetchResponse, *kmsg.FetchResponseTopicPartition)) *kmsg.FetchResponse {
		resp := response(14, batchAt(10, 2))
		change(resp, &resp.Topics[0].Partitions[0])
		return resp
	}
	for _, c := range []struct {
		name  string
		resp  *kmsg.FetchResponse
		after kafka.EpochOffset
	}{
		{"all", response(14, batchAt(10, 2), batchAt(12, 3)), kafka.EpochOffset{Offset: 14, Epoch: 3}},
		{"nothing", response(14), kafka.EpochOffset{Offset: 10, Epoch: 2}},
		{"above the high watermark", response(13, batchAt(10, 2), batchAt(12, 3)), kafka.EpochOffset{Offset: 12, Epoch: 2}},
		{"a gap", response(14, batchAt(10, 2), batchAt(13, 2)), kafka.EpochOffset{Offset: 12, Epoch: 2}},
		{"a gap at the start", response(14, batchAt(11, 2)), kafka.EpochOffset{Offset: 10, Epoch: 2}},
		{"an older epoch", response(14, batchAt(10, 1)), kafka.EpochOffset{Offset: 10, Epoch: 2}},
		{"decreasing epoch", response(16, batchAt(10, 2), batchAt(12, 3), batchAt(14, 2)), kafka.EpochOffset{Offset: 14, Epoch: 3}},
		{"corrupt", response(14, batchAt(10, 2), flipped), kafka.EpochOffset{Offset: 12, Epoch: 2}},
		{"truncated", response(14, batchAt(10, 2), batchAt(12, 3)[:70]), kafka.EpochOffset{Offset: 12, Epoch: 2}},
		{"diverging epoch", with(func(_ *kmsg.FetchResponse, p *kmsg.FetchResponseTopicPartition) { p.DivergingEpoch.EndOffset = 8 }),
			kafka.EpochOffset{Offset: 10, Epoch: 2}},
		{"top-level error", with(func(r *kmsg.FetchResponse, _ *kmsg.FetchResponseTopicPartition) {
			r.ErrorCode = int16(errcode.InconsistentClusterID)
		}), kafka.EpochOffset{Offset: 10, Epoch: 2}},
		{"partition error", with(func(_ *kmsg.FetchResponse, p *kmsg.FetchResponseTopicPartition) {
			p.ErrorCode = int16(errcode.OffsetOutOfRange)
		}), kafka.EpochOffset{Offset: 10, Epoch: 2}},
		{"no topic", with(func(r *kmsg.FetchResponse, _ *kmsg.FetchResponseTopicPartition) { r.Topics = nil }), kafka.EpochOffset{Offset: 10, Epoch: 2}},
	} {
		data, after := peerlog.Accept(c.resp, kafka.EpochOffset{Offset: 10, Epoch: 2})
		if after != c.after || (len(data) > 0) != (after.Offset > 10) {
			t.Errorf("%s: got log end %+v with %d bytes, want %+v", c.name, after, len(data), c.after)
		}
	}
}

// broken is a log whose reads fail with an I/O error.
type broken struct{}

func (broken) LogStart() kafka.Offset  { return 0 }
func (broken) EndOffset() kafka.Offset { return 20 }
func (broken) EpochEnd(e kafka.LeaderEpoch) kafka.EpochOffset {
	return kafka.EpochOffset{Offset: 20, Epoch: e}
}
func (broken) Read(kafka.Offset, int) ([]byte, error) {
	return nil, errors.New("input/output error")
}

// TestGiveReportsReadError checks that the peer receives an error code and the caller receives the cause.
func TestGiveReportsReadError(t *testing.T) {
	req, cluster := kmsg.NewPtrFetchRequest(), "a cluster"
	req.Version, req.ClusterID = 17, &cluster
	part := kmsg.NewFetchRequestTopicPartition()
	part.FetchOffset, part.LastFetchedEpoch = 10, 2
	topic := kmsg.NewFetchRequestTopic()
	topic.Partitions = append(topic.Partitions, part)
	req.Topics = append(req.Topics, topic)
	resp, err := peerlog.Serve(broken{}, cluster, req)
	if err == nil || !strings.Contains(err.Error(), "offset 10") || !strings.Contains(err.Error(), "input/output error") {
		t.Errorf("got error %v, want the offset and the I/O error", err)
	}
	if code := errcode.Code(resp.Topics[0].Partitions[0].ErrorCode); code != errcode.UnknownServerError {
		t.Errorf("got error code %v, want UNKNOWN_SERVER_ERROR", code)
	}
	if data, after := peerlog.Accept(resp, kafka.EpochOffset{Offset: 10, Epoch: 2}); data != nil || after.Offset != 10 {
		t.Errorf("accepted %d bytes up to %+v, want none", len(data), after)
	}
}

// FuzzTake checks that, for any input from a peer, the accepted batches are complete, contiguous, in order, intact and below the peer's high
// watermark.
func FuzzTake(f *testing.F) {
	f.Add(append(batchAt(10, 2), batchAt(12, 3)...), int64(14))
	f.Add(append(batchAt(10, 2), batchAt(12, 1)...), int64(14))
	f.Add(batchAt(10, 2)[:40], int64(1<<62))
	f.Fuzz(func(t *testing.T, records []byte, high int64) {
		end := kafka.EpochOffset{Offset: 10, Epoch: 2}
		data, after := peerlog.Accept(response(high, records), end)
		for v, err := range batch.All(data) {
			if err != nil || v.CheckCRC() != nil || v.BaseOffset() != end.Offset || v.Epoch() < end.Epoch || int64(v.EndOffset()) > high {
				t.Fatalf("accepted a batch at offset %d, epoch %d after %+v with high watermark %d: %v", v.BaseOffset(), v.Epoch(), end, high, err)
			}
			end = kafka.EpochOffset{Offset: v.EndOffset(), Epoch: v.Epoch()}
		}
		if end != after {
			t.Fatalf("Take reported log end %+v, but the batches end at %+v", after, end)
		}
	})
}
