package link

import (
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/internal/problem"
	"kvorum/internal/resolver"
	"kvorum/internal/testkit/testdns"
	"kvorum/internal/testkit/testkdc"
	"kvorum/internal/testkit/testwait"
)

func insideDialer(t *testing.T, properties map[string]string) *Dialer {
	t.Helper()
	d, err := NewDialer(map[string]map[string]string{"INSIDE": properties}, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	return d
}

// watch runs Watch as node 1, with a name server that knows only node.test.
func watch(t *testing.T, d *Dialer, peers ...Peer) *testdns.Server {
	dns := testdns.Start(t, "127.0.0.1:0")
	dns.Set("node.test", "127.0.0.1")
	d.names = resolver.New(dns.Resolver(t))
	var watching sync.WaitGroup
	watching.Go(func() { d.Watch(t.Context(), Cluster{Self: 1, Peers: func() []Peer { return peers }}) })
	t.Cleanup(watching.Wait)
	return dns
}

func runningPeer(id kafka.NodeID, host string) Peer {
	return Peer{Endpoint: kafka.Endpoint{Listener: "INSIDE", Host: host}, Node: id, Required: true}
}

func hasKind(all []problem.Problem, kind problem.Kind) bool {
	return slices.ContainsFunc(all, func(p problem.Problem) bool { return p.Kind == kind })
}

func kerberosDialer(t *testing.T) (*Dialer, *testkdc.KDC) {
	kdc := testkdc.New(t, time.Hour)
	t.Setenv("KAFKA_OPTS", "")
	t.Setenv("KRB5_CONFIG", kdc.Config)
	return insideDialer(t, map[string]string{
		"security.protocol": "SASL_PLAINTEXT",
		"sasl.jaas.config":  fmt.Sprintf(`%s required keyTab=%q principal="node";`, config.KerberosModule, kdc.Keytab("node")),
	}), kdc
}

func TestSingleNodeNeedsNeitherItsOwnNameNorTheKDC(t *testing.T) {
	d, kdc := kerberosDialer(t)
	watch(t, d, runningPeer(1, "public.test"))
	testwait.Until(t, "the lookups fail", func() bool { return d.names.Status("public.test").Failures >= minLookupFailures })
	if got := d.Problems(); len(got) != 0 || kdc.Issued() != 0 {
		t.Errorf("got the problems %v and %d tickets, want none", got, kdc.Issued())
	}
}

func TestRejectedPeerPrincipalIsReported(t *testing.T) {
	d, _ := kerberosDialer(t)
	stopped := runningPeer(3, "node.test")
	stopped.Required = false
	watch(t, d, runningPeer(1, "node.test"), runningPeer(kafka.NoNode, "node.test"), runningPeer(2, "node.test"), stopped)
	testwait.Until(t, "the rejection is reported", func() bool { return hasKind(d.Problems(), problem.KerberosLoginFailed) })
	if got := d.Problems(); len(got) != 2 || !got[0].Fails() || got[1].Fails() || !strings.Contains(got[0].Summary, "kafka/node.test") {
		t.Errorf("got %+v, want a failure for node 2 and a warning for node 3", got)
	}
}

func TestProviderOutageIsReportedWithoutADial(t *testing.T) {
	provider := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(provider.Close)
	d := insideDialer(t, map[string]string{
		"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": config.OAuthBearer, "sasl.oauthbearer.token.endpoint.url": provider.URL,
		"sasl.jaas.config": `M required clientId="node" clientSecret="secret";`,
	})
	watch(t, d, runningPeer(2, "node.test"))
	testwait.Until(t, "the outage is reported", func() bool { return hasKind(d.CheckCredentials(1), problem.OAuthProviderUnavailable) })
}

func TestRememberedAddressReceivesNoSecret(t *testing.T) {
	for mechanism, connects := range map[string]bool{config.Plain: false, config.OAuthBearer: false, "SCRAM-SHA-256": true} {
		d := insideDialer(t, map[string]string{
			"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": mechanism,
			"sasl.jaas.config": `M required username="node" password="secret" unsecuredLoginStringClaim_sub="node";`,
		})
		to := serve(t, func(net.Conn) {})
		to.Host = "node.test"
		dns := watch(t, d, Peer{Endpoint: to, Node: 2})
		testwait.Until(t, "the name is resolved", func() bool { return d.names.Status(to.Host).Address.IsValid() })
		dns.Fail()
		conn, err := d.Dial(t.Context(), to)
		if err == nil {
			conn.Close()
		}
		if (err == nil) != connects {
			t.Errorf("%s: got the error %v, want a connection: %t", mechanism, err, connects)
		}
	}
}
