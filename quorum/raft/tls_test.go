package raft

import (
	"crypto/tls"
	"crypto/x509/pkix"
	"strings"
	"testing"
	"time"

	"kvorum/internal/testkit/testcert"
	"kvorum/quorum/raft/internal/membership"
	"kvorum/quorum/raft/internal/transport"
)

// Without certificates, only loopback addresses are allowed. Certificates must come from a dedicated CA.
func TestLoopbackOrTLS(t *testing.T) {
	ca := testcert.New(t, "controllers")
	tests := []struct {
		name   string
		change func(*Config)
		words  string
	}{
		{"wildcard listen address", func(c *Config) { c.ListenAddress = "0.0.0.0:9" }, "listen address 0.0.0.0:9 is not loopback"},
		{"empty listen host", func(c *Config) { c.ListenAddress = ":9" }, "not loopback"},
		{"remote peer address", func(c *Config) { c.Peers[1].RaftAddress = "10.1.2.3:9" }, "node 2 is not loopback"},
		{"peer host name", func(c *Config) { c.Peers[1].RaftAddress = "controller-2:9" }, "node 2 is not loopback"},
		{"localhost", func(c *Config) { c.Peers[1].RaftAddress = "localhost:9" }, ""},
		{"with TLS", func(c *Config) { c.ListenAddress, c.TLS = "0.0.0.0:9", mutualTLS(t, ca) }, ""},
		{"TLS without client certificates", func(c *Config) { c.TLS = mutualTLS(t, ca); c.TLS.ClientAuth = tls.NoClientCert }, "does not verify"},
		{"TLS with the system's CAs", func(c *Config) { c.TLS = mutualTLS(t, ca); c.TLS.RootCAs = nil }, "no dedicated CA"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			cfg := newCluster(t, 2).nodes[0].cfg
			test.change(&cfg)
			err := cfg.validate()
			if test.words == "" && err != nil || test.words != "" && (err == nil || !strings.Contains(err.Error(), test.words)) {
				t.Errorf("got %v", err)
			}
		})
	}
}

// Controllers with certificates from the same CA form a quorum. Peers with no certificate, or one from another CA, are rejected.
func TestMutualTLS(t *testing.T) {
	t.Parallel()
	ca, foreign := testcert.New(t, "controllers"), testcert.New(t, "controllers")
	c := newCluster(t, 3)
	for _, n := range c.nodes {
		n.cfg.TLS = mutualTLS(t, ca)
	}
	c.start()
	leader, claim := c.lead()
	_, claim = c.write(leader, claim, 5, 100)
	c.caughtUp(claim.End)
	outsider := newCluster(t, 3).nodes[1].cfg
	for _, config := range []*tls.Config{nil, mutualTLS(t, foreign)} {
		n := transport.New(transport.Config{ClusterID: testClusterID, Self: outsider.replica(), TLS: config, Addresses: c.nodes[0].host.addresses}, nil)
		ctx, cancel := testContext(t)
		if e, err := n.Exchange(ctx, 1, membership.Exchange{Self: outsider.replica()}); err == nil {
			t.Errorf("an unauthenticated peer got a response: %+v", e)
		}
		cancel()
	}
}

// mutualTLS returns the TLS config for one controller.
func mutualTLS(t *testing.T, ca *testcert.Authority) *tls.Config {
	return &tls.Config{
		Certificates: []tls.Certificate{ca.Issue(t, pkix.Name{CommonName: "controller"}, time.Hour)},
		RootCAs:      ca.Pool(), ClientCAs: ca.Pool(), ClientAuth: tls.RequireAndVerifyClientCert,
	}
}
