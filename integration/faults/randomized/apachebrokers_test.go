//go:build processes

package randomized

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/network"
	"kvorum/integration/kit/peer"
)

// faultLength exceeds the testbed's broker session timeout.
const faultLength = 3 * time.Second

// TestFaultsWithApacheBrokers injects each fault once into a secured cluster with one Apache Kafka broker, or two if the seed is even. No acknowledged
// record, commit or topic may be lost, and the replicas must end up identical. Further rounds direct the faults at the other nodes.
func TestFaultsWithApacheBrokers(t *testing.T) {
	apache := slices.Repeat([]*peer.Kit{peer.Require(t, peer.V43)}, 2-number(t, "KVORUM_SEED", 1)%2)
	s := startTestbed(t, testbedOptions{secured: true, apache: apache})
	var topics []string
	for round := range number(t, "KVORUM_ROUNDS", 1) {
		first, last := (s.firstBroker()+round)%numNodes, (numNodes-1+round)%numNodes
		for _, fault := range []func(){
			func() { s.kill(s.nodes[s.quorum.Active(s.ctx, t)]) },
			func() { s.kill(s.nodes[:numControllers]...) },
			func() { s.isolate(first) },
			func() { s.pause(s.nodes[last]) },
			func() { s.kill(s.nodes[first], s.nodes[last]) },
			s.renew,
		} {
			s.awaitInSync()
			topics = append(topics, s.createTopicThroughApacheBroker())
			fault()
		}
	}
	s.validate()
	for _, address := range s.load.bootstrap {
		cluster.WaitUntil(t, fmt.Sprint(address, " lists the topics ", topics), func() bool {
			exists := topicsAt(s.ctx, t, address)
			return !slices.ContainsFunc(topics, func(name string) bool { return !exists[name] })
		})
	}
}

func (s *testbed) createTopicThroughApacheBroker() (name string) {
	s.t.Helper()
	cluster.Eventually(s.ctx, s.t, "a topic is created", func(ctx context.Context) error {
		name = fmt.Sprint("topic-", s.random.Uint32()) // An attempt that fails may still create its topic.
		req := kmsg.NewPtrCreateTopicsRequest()
		req.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: name, NumPartitions: 1, ReplicationFactor: 1}}
		return peer.Request(ctx, s.addresses[numNodes-1], func(ctx context.Context, b *kgo.Broker) error {
			resp, err := req.RequestWith(ctx, b)
			if err != nil {
				return err
			}
			return kerr.ErrorForCode(resp.Topics[0].ErrorCode)
		})
	})
	return name
}

func (s *testbed) kill(nodes ...cluster.Server) {
	s.inject("kill", fmt.Sprint(nodes), func() {
		cluster.Kill(nodes...)
		cluster.StartReady(s.ctx, s.t, nodes...)
	})
}

func (s *testbed) pause(n cluster.Server) {
	s.inject("pause", n.String(), func() {
		n.Pause()
		time.Sleep(faultLength)
		n.Resume()
	})
}

// isolate cuts a node off from all other nodes and from the clients.
func (s *testbed) isolate(host int) {
	s.inject("isolate", s.nodes[host].String(), func() {
		for other := network.Outside; other < len(s.nodes); other++ {
			if other != host {
				s.network.Cut(host, other)
				s.network.Cut(other, host)
			}
		}
		time.Sleep(faultLength)
		s.network.Heal()
	})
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
