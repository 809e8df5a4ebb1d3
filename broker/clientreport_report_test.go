package broker_test

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"kvorum/broker/clientreport"
	"kvorum/broker/telemetry/core"
	"kvorum/broker/telemetry/payload"
	"kvorum/internal/kafka"
	"kvorum/listener"
	"kvorum/protocol"
	"kvorum/protocol/clients"
)

// maxMetricsBytes is the value that package clientreport must use.
const maxMetricsBytes = 4 << 20

var (
	now  = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	host = netip.MustParseAddr("10.0.0.7")
)

// pushes is a Telemetry whose instances have all pushed the same data points.
type pushes struct {
	instances []core.Instance
	points    []payload.Point
	bytes     int
}

func (p pushes) Instances() []core.Instance { return p.instances }

func (p pushes) Metrics(core.Key) (payload.Metrics, bool) {
	return payload.Metrics{Points: p.points, Bytes: p.bytes}, true
}

func pushed(clientID string, id byte) core.Instance {
	return core.Instance{
		Key:    core.Key{Principal: protocol.Anonymous.String(), ID: kafka.UUID{id}},
		Client: core.Client{ClientID: clientID, Address: netip.AddrPortFrom(host, 1)}, LastPush: now.Add(time.Duration(id) * time.Second),
	}
}

// sourceOf returns a broker with n connections that have sent one request each. Only the request of the last connection has failed.
func sourceOf(n int, clientID func(int) string) *clientreport.Source {
	connections := make([]*listener.Connection, n)
	for i := range connections {
		c := &listener.Connection{
			Peer:   listener.Peer{ClientID: clientID(i), Principal: protocol.Anonymous, Addr: netip.AddrPortFrom(host, uint16(i)), Listener: "CLIENTS"},
			Opened: now,
		}
		c.Stats.AddRequest(0, protocol.KeyProduce, 9, clients.Activity{Requests: 1, Failed: int64((i + 1) / n)})
		connections[i] = c
	}
	return &clientreport.Source{
		Broker: 1, Now: now, Connections: slices.Values(connections), Telemetry: pushes{},
		MayBeNode: func(p listener.Peer) bool { return p.Addr.Port() == 0 }, MayDescribeTopic: func(topic string) bool { return topic != "secret" },
	}
}

func named(name string) func(int) string { return func(int) string { return name } }

func numbered(i int) string { return fmt.Sprintf("client-%05d", i) }

func respond(t *testing.T, s *clientreport.Source, q clients.Query) (resp clients.Response) {
	t.Helper()
	document, err := s.Document(&q)
	if err == nil {
		err = json.Unmarshal(document, &resp)
	}
	if err != nil {
		t.Fatal(err)
	}
	return resp
}

func TestOnlyPrivilegedConnectionsAreHiddenAsNodes(t *testing.T) {
	s := sourceOf(3, named("broker-2-fetcher"))
	if got := respond(t, s, clients.Query{}); got.InternalConnections != 1 || len(got.Clients) != 1 || got.Clients[0].Connections != 2 || got.Clients[0].Internal {
		t.Errorf("got %+v, want the 2 unprivileged connections", got)
	}
	if got := respond(t, s, clients.Query{Filter: clients.Filter{Internal: true}}); got.InternalConnections != 0 || got.Clients[0].Connections != 3 {
		t.Errorf("with Internal: got %+v, want all 3 connections", got)
	}
}

func TestOversizedResponseKeepsTheFailingClient(t *testing.T) {
	const n = 5000 // JSON needs 6 bytes for each <, so this is enough to exceed the limit
	name := func(i int) string { return numbered(i) + strings.Repeat("<", clients.MaxTextBytes-len(numbered(i))) }
	got := respond(t, sourceOf(n, name), clients.Query{})
	if got.Omitted == 0 || len(got.Clients)+got.Omitted != n || got.Clients[0].ClientID != name(n-1) {
		t.Errorf("got %d clients and %d omitted, starting with %.12s", len(got.Clients), got.Omitted, got.Clients[0].ClientID)
	}
}

func TestDetailsAreLimited(t *testing.T) {
	got := respond(t, sourceOf(clients.MaxDetailedClients+3, numbered), clients.Query{Details: true})
	if len(got.Clients) != clients.MaxDetailedClients || got.Omitted != 3 {
		t.Errorf("got %d clients and %d omitted", len(got.Clients), got.Omitted)
	}

	const n = clients.MaxConnections + 5
	s := sourceOf(n, named("orders"))
	var telemetry pushes
	for id := range byte(clients.MaxInstances + 2) {
		telemetry.instances = append(telemetry.instances, pushed("orders", id+1))
	}
	s.Telemetry = telemetry
	c := respond(t, s, clients.Query{Details: true}).Clients[0]
	if d := c.Details; c.Connections != n || len(d.Connections) != clients.MaxConnections || d.OmittedConnections != 5 || d.APIs[0].Activity.Requests != n {
		t.Errorf("got %d of %d connections, %d omitted, and %+v", len(d.Connections), c.Connections, d.OmittedConnections, d.APIs)
	}
	if d := c.Details; len(d.Instances) != clients.MaxInstances || d.OmittedInstances != 2 || d.Instances[0].ID != (kafka.UUID{clients.MaxInstances + 2}) {
		t.Errorf("got %+v and %d omitted instances, want those with the latest pushes", d.Instances, d.OmittedInstances)
	}
}

func TestMetricsAreLimitedBySizeAndByTopicACLs(t *testing.T) {
	s := sourceOf(1, named("orders"))
	large := payload.Point{Name: strings.Repeat("n", maxMetricsBytes/2)}
	s.Telemetry = pushes{
		instances: []core.Instance{pushed("orders", 1), pushed("orders", 2)},
		points: []payload.Point{
			{Name: "hidden", Attributes: map[string]string{"topic": "secret"}}, {Name: "shown", Attributes: map[string]string{"topic": "orders"}}, large, large,
		},
	}
	d := respond(t, s, clients.Query{Details: true}).Clients[0].Details
	if len(d.Instances) != 1 || d.OmittedInstances != 1 {
		t.Fatalf("got %d instances and %d omitted, want 1 of each", len(d.Instances), d.OmittedInstances)
	}
	if i := d.Instances[0]; len(i.Metrics) != 2 || i.Metrics[0].Name != "shown" || i.OmittedMetrics != 2 {
		t.Errorf("got %d data points and %d omitted, want 2 of each", len(i.Metrics), i.OmittedMetrics)
	}
}

func TestDecodingIsLimitedForPushesWithoutDataPoints(t *testing.T) {
	s := sourceOf(1, named("orders"))
	s.Telemetry = pushes{instances: []core.Instance{pushed("orders", 1), pushed("orders", 2), pushed("orders", 3)}, bytes: maxMetricsBytes / 2}
	if d := respond(t, s, clients.Query{Details: true}).Clients[0].Details; len(d.Instances) != 2 || d.OmittedInstances != 1 {
		t.Errorf("got %d instances and %d omitted, want 2 and 1", len(d.Instances), d.OmittedInstances)
	}
}

func TestDisconnectedClientIsListedOnlyIfItHasPushed(t *testing.T) {
	s := sourceOf(0, nil)
	silent := pushed("silent", 2)
	silent.LastPush = time.Time{}
	s.Telemetry = pushes{instances: []core.Instance{pushed("batch", 1), silent}}
	if got := respond(t, s, clients.Query{}).Clients; len(got) != 1 || got[0].ClientID != "batch" || got[0].Connections != 0 || got[0].LastPushAt.IsZero() {
		t.Errorf("got %+v, want only the client that has pushed", got)
	}
}

func BenchmarkListOf10000Clients(b *testing.B) {
	s := sourceOf(10_000, numbered)
	b.ReportAllocs()
	for b.Loop() {
		document, err := s.Document(&clients.Query{})
		if err != nil {
			b.Fatal(err)
		}
		b.ReportMetric(float64(len(document)), "response-bytes")
	}
}
