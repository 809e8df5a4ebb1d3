package link

import (
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/internal/resolver"
	"kvorum/internal/testkit/testdns"
	"kvorum/internal/testkit/testwait"
	"kvorum/protocol"
)

func TestRememberedAddressLeadsOnlyToTheExpectedNode(t *testing.T) {
	for name, c := range map[string]struct {
		expected []kafka.NodeID
		actual   protocol.Features
		want     string
	}{
		"expected node":               {[]kafka.NodeID{2}, protocol.Features{ClusterID: "ours", NodeID: 2}, "<nil>"},
		"bootstrap address":           {[]kafka.NodeID{kafka.NoNode}, protocol.Features{ClusterID: "ours", NodeID: 3}, "<nil>"},
		"other node":                  {[]kafka.NodeID{kafka.NoNode, 2}, protocol.Features{ClusterID: "ours", NodeID: 3}, "belongs to node 3"},
		"other cluster":               {[]kafka.NodeID{2}, protocol.Features{ClusterID: "theirs", NodeID: 2}, `of cluster "theirs"`},
		"node that sends no identity": {[]kafka.NodeID{2}, protocol.Features{}, "lookup node.test"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			to := serve(t, func(conn net.Conn) {
				for r := receive(conn); r != nil; r = receive(conn) {
					resp := new(protocol.Handlers[func()]).APIVersions(r.Body.(*kmsg.ApiVersionsRequest), c.actual)
					_, _ = conn.Write(protocol.AppendResponse(nil, r.CorrelationID, resp))
				}
			})
			dns := testdns.Start(t, "127.0.0.1:0")
			dns.Set("node.test", to.Host)
			to.Host = "node.test"
			var peers []Peer
			for _, id := range c.expected {
				peers = append(peers, Peer{Endpoint: to, Node: id})
			}
			d := &Dialer{names: resolver.New(dns.Resolver(t))}
			var watching sync.WaitGroup
			watching.Go(func() { d.Watch(t.Context(), Cluster{ID: "ours", Peers: func() []Peer { return peers }}) })
			t.Cleanup(watching.Wait)
			testwait.Until(t, "the name resolves", func() bool { return d.names.Status(to.Host).Address.IsValid() })
			dns.Fail()
			conn, err := Open(t.Context(), to, Options{Dial: d.Dial, Peer: "broker", MaxResponse: 1 << 20})
			if err == nil {
				conn.Close()
			}
			if !strings.Contains(fmt.Sprint(err), c.want) {
				t.Errorf("got %v, want %s", err, c.want)
			}
		})
	}
}
