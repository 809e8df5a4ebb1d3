package admin_test

import (
	"context"
	"errors"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/conntest"
	"kvorum/admin/internal/rawoffsets"
	"kvorum/listener"
	"kvorum/protocol"
	"kvorum/protocol/listoffsets"
)

// TestOffsetsOfANewLeader checks that OFFSET_NOT_AVAILABLE is retried until the leader knows its end offset or the context ends.
func TestOffsetsOfANewLeader(t *testing.T) {
	for _, c := range []struct {
		failures int
		with     error
		attempts int
	}{{0, nil, 1}, {2, kerr.OffsetNotAvailable, 3}, {2, kerr.UnknownTopicOrPartition, 1}} {
		attempts := 0
		_, err := rawoffsets.ListWithRetry(t.Context(), func(context.Context, ...string) (kadm.ListedOffsets, error) {
			attempts++
			one := kadm.ListedOffset{Topic: "orders"}
			if attempts <= c.failures {
				one.Err = c.with
			}
			return kadm.ListedOffsets{"orders": {0: one}}, nil
		})
		if attempts != c.attempts || (err != nil) != (c.attempts <= c.failures) {
			t.Errorf("%d responses with %v: got %d attempts, error %v", c.failures, c.with, attempts, err)
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, err := rawoffsets.ListWithRetry(ctx, func(context.Context, ...string) (kadm.ListedOffsets, error) { return nil, kerr.OffsetNotAvailable })
	if !errors.Is(err, kerr.OffsetNotAvailable) {
		t.Errorf("canceled context: got %v", err)
	}
}

// A caller would read a partition that is missing from the result as offset 0.
func TestPartitionOmittedFromTheResponseIsAnError(t *testing.T) {
	var address atomic.Pointer[netip.AddrPort]
	h := protocol.NewHandlers[listener.Handler](protocol.Broker)
	h.Bind(protocol.Key(kmsg.Metadata), func(context.Context, *listener.Request) (listener.Response, error) {
		resp := kmsg.NewPtrMetadataResponse()
		resp.Brokers = []kmsg.MetadataResponseBroker{{NodeID: 1, Host: address.Load().Addr().String(), Port: int32(address.Load().Port())}}
		resp.Topics = []kmsg.MetadataResponseTopic{{Topic: new("orders"), Partitions: []kmsg.MetadataResponseTopicPartition{{Leader: 1}, {Partition: 1, Leader: 1}}}}
		return listener.Reply(resp), nil
	})
	h.Bind(protocol.Key(kmsg.ListOffsets), func(context.Context, *listener.Request) (listener.Response, error) {
		resp := kmsg.NewPtrListOffsetsResponse()
		resp.Topics = []kmsg.ListOffsetsResponseTopic{{Topic: "orders", Partitions: []kmsg.ListOffsetsResponseTopicPartition{{Offset: 7}}}}
		return listener.Reply(resp), nil
	})
	address.Store(new(netip.MustParseAddrPort(conntest.Serve(t, h))))
	c, err := conn.Connect(t.Context(), conn.Access{Brokers: []string{address.Load().String()}, Timeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if found, err := rawoffsets.List(t.Context(), c, kadm.TopicsSet{"orders": {0: {}}}, listoffsets.Latest); err != nil || found["orders"][0] != 7 {
		t.Errorf("the partition in the response: got %v, %v", found, err)
	}
	found, err := rawoffsets.List(t.Context(), c, kadm.TopicsSet{"orders": {0: {}, 1: {}}}, listoffsets.Latest)
	if err == nil || !strings.Contains(err.Error(), "orders-1") {
		t.Errorf("the omitted partition: got %v, %v", found, err)
	}
}
