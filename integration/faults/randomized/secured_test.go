package randomized

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/peer"
	"kvorum/internal/testtier"
)

// renewals adds certificate renewals to the fault plan of a secured cluster.
var renewals = weightedFault{10, (*testbed).renew}

// securedRounds returns the number of rounds for a secured cluster: KVORUM_SECURED_ROUNDS, which defaults to a tenth of KVORUM_ROUNDS.
func securedRounds(t *testing.T) int {
	t.Helper()
	return number(t, "KVORUM_SECURED_ROUNDS", max(1, number(t, "KVORUM_ROUNDS", 2)/10))
}

// TestRandomFaultsSecured is TestRandomFaults with TLS and SASL on every connection, reauthentication every few seconds, and occasional renewal of
// all certificates. One round takes 35 s.
func TestRandomFaultsSecured(t *testing.T) {
	testtier.Soak(t, "KVORUM_ROUNDS", "KVORUM_SECURED_ROUNDS") // TestRandomFaultsWithApacheBrokers runs for every change.
	startTestbed(t, testbedOptions{secured: true}).play(securedRounds(t), renewals)
}

// TestRandomFaultsWithApacheBrokers is TestRandomFaultsSecured with one or two Apache Kafka brokers, depending on the seed. One round takes 60 s.
func TestRandomFaultsWithApacheBrokers(t *testing.T) {
	kit := peer.Require(t, peer.V43)
	apache := []*peer.Kit{kit, kit}
	more := rand.New(rand.NewPCG(uint64(number(t, "KVORUM_SEED", 1)), 5)).IntN(2)
	startTestbed(t, testbedOptions{secured: true, apache: apache[:1+more]}).play(securedRounds(t), renewals)
}

// renew gives all nodes a new certificate and waits until each node presents it. No write may fail during the renewal.
func (s *testbed) renew() {
	s.inject("renew", "all certificates", func() {
		before := s.load.writes.count()
		next := s.secured.Renew(s.t, "first") // Apache Kafka brokers reject a new certificate with a different subject.
		s.reloadApacheKeyStores()
		for host, address := range s.addresses {
			cluster.WaitUntil(s.t, s.nodes[host].String()+" presents its new certificate", func() bool { return s.presents(address, next) })
		}
		if after := s.load.writes.count(); after > before {
			s.t.Errorf("%d writes failed while certificates were renewed\n%s", after-before, s.report())
		}
	})
}

// presents reports whether the node at address presents the certificate want.
func (s *testbed) presents(address string, want *x509.Certificate) bool {
	s.t.Helper()
	conn, err := (&tls.Dialer{Config: s.secured.TLS}).DialContext(s.ctx, "tcp", address)
	if err != nil {
		s.t.Fatal(err)
	}
	defer conn.Close()
	return conn.(*tls.Conn).ConnectionState().PeerCertificates[0].Equal(want)
}

// reloadApacheKeyStores makes the Apache Kafka brokers reload their key store, as kafka-configs does, because they do not watch the file. A broker
// that is slow to find the controller after a fault is briefly fenced and missing from the metadata, so each request goes directly to the broker's
// address and is retried.
func (s *testbed) reloadApacheKeyStores() {
	s.t.Helper()
	for _, n := range s.nodes {
		apache, ok := n.(*peer.Node)
		if !ok {
			continue
		}
		cluster.Eventually(s.ctx, s.t, "renew the certificate of "+n.String(), func(ctx context.Context) error { return s.setKeyStore(ctx, apache) })
	}
}

// setKeyStore sets a broker's key store location to its current value, which triggers a reload.
func (s *testbed) setKeyStore(ctx context.Context, apache *peer.Node) error {
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: fmt.Sprint(apache.ID),
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
			{Name: "listener.name.plaintext.ssl.keystore.location", Value: &s.secured.Keys},
		},
	}}
	return peer.Request(ctx, apache.Listener, func(ctx context.Context, b *kgo.Broker) error {
		resp, err := req.RequestWith(ctx, b)
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.Resources[0].ErrorCode)
	})
}
