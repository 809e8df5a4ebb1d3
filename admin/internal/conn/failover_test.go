package conn

import (
	"context"
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/internal/conntest"
	"kvorum/listener"
	"kvorum/protocol"
)

// TestAwaitFailoverOutlastsAFencedCoordinator covers a coordinator that is fenced between two requests, so that FindCoordinator names a broker that
// Metadata no longer lists.
func TestAwaitFailoverOutlastsAFencedCoordinator(t *testing.T) {
	const fenced, running = 1, 2
	var address atomic.Pointer[netip.AddrPort]
	var coordinator atomic.Int32
	coordinator.Store(fenced)
	h := protocol.NewHandlers[listener.Handler](protocol.Broker)
	h.Bind(protocol.Key(kmsg.Metadata), func(context.Context, *listener.Request) (listener.Response, error) {
		resp := kmsg.NewPtrMetadataResponse()
		resp.Brokers = []kmsg.MetadataResponseBroker{{NodeID: running, Host: address.Load().Addr().String(), Port: int32(address.Load().Port())}}
		return listener.Reply(resp), nil
	})
	h.Bind(protocol.Key(kmsg.FindCoordinator), func(context.Context, *listener.Request) (listener.Response, error) {
		resp := kmsg.NewPtrFindCoordinatorResponse()
		resp.Coordinators = []kmsg.FindCoordinatorResponseCoordinator{{Key: "orders", NodeID: coordinator.Load()}}
		return listener.Reply(resp), nil
	})
	h.Bind(protocol.Key(kmsg.DescribeGroups), func(context.Context, *listener.Request) (listener.Response, error) {
		resp := kmsg.NewPtrDescribeGroupsResponse()
		resp.Groups = []kmsg.DescribeGroupsResponseGroup{{Group: "orders"}}
		return listener.Reply(resp), nil
	})
	address.Store(new(netip.MustParseAddrPort(conntest.Serve(t, h))))
	client, err := kgo.NewClient(kgo.SeedBrokers(address.Load().String()), kgo.RequestRetries(0))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()

	attempts := 0
	_, err = AwaitFailover(t.Context(), Wrap(client, Access{Timeout: time.Minute}), func(ctx context.Context) (*kmsg.DescribeGroupsResponse, error) {
		attempts++
		defer coordinator.Store(running)
		return (&kmsg.DescribeGroupsRequest{Groups: []string{"orders"}}).RequestWith(ctx, client)
	})
	if err != nil || attempts < 2 {
		t.Errorf("got %v after %d attempts, want success after the first attempt has failed", err, attempts)
	}
}
