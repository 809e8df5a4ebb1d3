package robustness

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/peer"
)

// renewals are part of the plans of closed clusters.
var renewals = share{10, (*testbed).renew}

// closedRounds are those of closed clusters: KVORUM_CLOSED_ROUNDS, by default a tenth of the others'.
func closedRounds(t *testing.T) int {
	t.Helper()
	return number(t, "KVORUM_CLOSED_ROUNDS", max(1, number(t, "KVORUM_ROUNDS", 2)/10))
}

// TestSixClosed is TestSix where every connection has TLS and a login that ends every few seconds,
// and where all certificates are renewed now and then. 35 s for one round.
func TestSixClosed(t *testing.T) {
	startTestbed(t, makeup{closed: true}).play(closedRounds(t), renewals)
}

// TestSixMixed is TestSixClosed with one or two brokers of Apache's, as the seed says. 60 s for one
// round.
func TestSixMixed(t *testing.T) {
	kit := peer.Require(t, peer.V43)
	apache := []*peer.Kit{kit, kit}
	more := rand.New(rand.NewPCG(uint64(number(t, "KVORUM_SEED", 1)), 5)).IntN(2)
	startTestbed(t, makeup{closed: true, apache: apache[:1+more]}).play(closedRounds(t), renewals)
}

// renew gives all nodes another certificate. No write fails until each of them shows it.
func (s *testbed) renew() {
	s.tell("renew", "all certificates", func() {
		before := s.load.refused.count()
		next := s.closed.Renew(s.t, "first") // Apache's brokers take none of another name
		s.haveApacheRead()
		for host, address := range s.addresses {
			for deadline := time.Now().Add(recovery); !s.shows(address, next); time.Sleep(100 * time.Millisecond) { // between two looks
				if time.Now().After(deadline) {
					s.t.Fatalf("%s does not show its new certificate after %v", s.nodes[host], recovery)
				}
			}
		}
		if after := s.load.refused.count(); after > before {
			s.t.Errorf("%d writes failed while certificates were renewed\n%s", after-before, s.report())
		}
	})
}

// shows reports whether a node has a certificate in use.
func (s *testbed) shows(address string, want *x509.Certificate) bool {
	s.t.Helper()
	conn, err := (&tls.Dialer{Config: s.closed.TLS}).DialContext(s.ctx, "tcp", address)
	if err != nil {
		s.t.Fatal(err)
	}
	defer conn.Close()
	return conn.(*tls.Conn).ConnectionState().PeerCertificates[0].Equal(want)
}

// haveApacheRead tells Apache's brokers that their key store has changed, as kafka-configs does:
// they do not look by themselves. One that is slow to find the controller after the last fault
// is fenced for a moment, and in nobody's metadata: so each is asked at its address, and again.
func (s *testbed) haveApacheRead() {
	s.t.Helper()
	for _, n := range s.nodes {
		apache, ok := n.(*peer.Node)
		if !ok {
			continue
		}
		if err := cluster.Until(s.ctx, recovery, func(ctx context.Context) error { return s.nameKeyStore(ctx, apache) }); err != nil {
			s.t.Fatalf("renew the certificate of %s: %v", n, err)
		}
	}
}

// nameKeyStore sets a broker's key store to the file that it has.
func (s *testbed) nameKeyStore(ctx context.Context, apache *peer.Node) error {
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: fmt.Sprint(apache.ID),
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
			{Name: "listener.name.plaintext.ssl.keystore.location", Value: &s.closed.Keys},
		},
	}}
	return peer.Ask(ctx, apache.Listener, func(ctx context.Context, b *kgo.Broker) error {
		resp, err := req.RequestWith(ctx, b)
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.Resources[0].ErrorCode)
	})
}
