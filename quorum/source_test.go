package quorum

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
	"kvorum/quorum/core"
)

// TestIsCaughtUp checks that only a response from the active controller can confirm that a state is caught up.
func TestIsCaughtUp(t *testing.T) {
	respond := func(high int64, change func(*kmsg.FetchResponse)) *kmsg.FetchResponse {
		p := kmsg.NewFetchResponseTopicPartition()
		p.HighWatermark = high
		resp := kmsg.NewPtrFetchResponse()
		resp.Topics = []kmsg.FetchResponseTopic{{Partitions: []kmsg.FetchResponseTopicPartition{p}}}
		if change != nil {
			change(resp)
		}
		return resp
	}
	for _, c := range []struct {
		name   string
		active bool
		resp   *kmsg.FetchResponse
		end    kafka.Offset
		want   bool
	}{
		{"no response yet", false, nil, 100, false},
		{"active controller", true, nil, 0, true},
		{"same log end as the active controller", false, respond(100, nil), 100, true},
		{"longer", false, respond(100, nil), 101, true},
		{"shorter", false, respond(100, nil), 99, false},
		{"not the active controller", false, respond(100, func(r *kmsg.FetchResponse) {
			r.Topics[0].Partitions[0].ErrorCode = int16(errcode.NotLeaderOrFollower)
		}), 100, false},
		{"wrong cluster ID", false, respond(100, func(r *kmsg.FetchResponse) { r.ErrorCode = int16(errcode.InconsistentClusterID) }), 100, false},
		{"no high watermark", false, respond(-1, nil), 100, false},
		{"diverging epoch", false, respond(100, func(r *kmsg.FetchResponse) { r.Topics[0].Partitions[0].DivergingEpoch.EndOffset = 7 }), 100,
			false},
		{"empty response", false, kmsg.NewPtrFetchResponse(), 100, false},
	} {
		ctl := &Controller{activeEndKnown: make(chan struct{})}
		if c.resp != nil {
			ctl.ObserveContact(func(time.Time, kafka.Offset) {})
			ctl.recordActiveEnd(time.Now(), c.resp)
		}
		if got := ctl.isCaughtUp(&core.State{Active: c.active, End: c.end}); got != c.want {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
}
