package health

import (
	"crypto/x509"
	"fmt"
	"strings"
	"testing"
	"time"

	"kvorum/admin/advice"
	"kvorum/internal/problem"
	"kvorum/security/expiry"
)

// TestCertificateExpiryFindings checks that a certificate that expires within 30 days is a warning and an expired one is a finding. A certificate
// that two listeners share is reported once, but the Raft port is reported separately.
func TestCertificateExpiryFindings(t *testing.T) {
	now := time.Date(2026, 12, 22, 0, 0, 0, 0, time.UTC)
	in := func(days int) time.Time { return now.AddDate(0, 0, days) }
	h := &Report{Healthy: true}
	for _, c := range []certificate{
		{Node: 1, Ends: in(31)}, {Node: 2, Ends: in(29)}, {Node: 2, Port: "listener CLIENTS", Ends: in(29)},
		{Node: 2, Port: "listener INSIDE", Ends: in(5)}, {Node: 2, Port: raftPort, Ends: in(29)},
	} {
		h.addCertificate(c, now)
	}
	want := "the certificate of node 2 expires on 2027-01-20\nthe certificate of listener INSIDE on node 2 expires on 2026-12-27\n" +
		"the certificate of the Raft port on node 2 expires on 2027-01-20"
	if got := problemsOf(h.Warnings); got != want || !h.Healthy || len(h.Findings) != 0 {
		t.Errorf("%+v: got warnings\n%s\nwant\n%s", h, got, want)
	}
	h.addCertificate(certificate{Node: 3, Ends: in(-1)}, now)
	if got := problemsOf(h.Findings); got != "the certificate of node 3 expired on 2026-12-21" || h.Healthy {
		t.Errorf("%+v: got findings %q", h, got)
	}
}

func TestExpiredCertificateIsReportedOnceAndExplainsTheQuorum(t *testing.T) {
	const summary = "the certificate of node 1 expired on 2020-01-02 (CN=node-1 in raft.pem)"
	ends := time.Date(2020, 1, 2, 0, 0, 0, 0, time.UTC)
	h := &Report{Findings: []Finding{{Problem: "no controller is active", Advice: []advice.Advice{{Step: advice.ShowControllers}}}}}
	h.addReports([]nodeReport{{node: 1, problems: []problem.Problem{{Kind: problem.CertificateInvalid, Summary: summary, Impact: expiry.Raft.Connections}}}})
	h.AddNodes([]NodeState{{certificates: []certificate{{1, raftPort, ends}, {11, raftPort, ends}}}})
	want := summary + "\nthe certificate of the Raft port on node 11 expired on 2020-01-02\nno controller is active"
	if got := problemsOf(h.Findings); got != want || !strings.Contains(h.Findings[2].Remedy, "replace the invalid certificates") {
		t.Errorf("got %+v, want\n%s", h.Findings, want)
	}
}

func TestRaftCertificateConcernsTheControllers(t *testing.T) {
	now := time.Now()
	for _, ends := range []time.Time{now.Add(-time.Hour), now.Add(time.Hour)} {
		for reported, want := range map[expiry.Use]string{expiry.Raft: "[controllers]", expiry.Listeners: "[broker controllers]"} {
			p, _ := expiry.Check("the certificate of node 1", ends, reported, now)
			h := &Report{}
			h.addReports([]nodeReport{{node: 1, problems: []problem.Problem{p}}})
			h.AddNodes([]NodeState{{certificates: []certificate{{1, raftPort, ends}}}})
			var got []any
			for _, f := range append(h.Findings, h.Warnings...) {
				got = append(got, f.Of)
			}
			if fmt.Sprint(got) != want {
				t.Errorf("%s: got findings of %v, want %s", p.Impact, got, want)
			}
		}
	}
}

func TestExpiredCAInAVerifiedChainIsIgnored(t *testing.T) {
	now := time.Now()
	chain := []*x509.Certificate{{NotAfter: now.Add(2 * time.Hour)}, {NotAfter: now.Add(time.Hour)}, {NotAfter: now.Add(-time.Hour)}}
	if got := verifiedChainExpiry(chain, now); !got.Equal(chain[1].NotAfter) {
		t.Errorf("got %v, want %v", got, chain[1].NotAfter)
	}
}

func problemsOf(findings []Finding) string {
	var all []string
	for _, f := range findings {
		all = append(all, f.Problem)
	}
	return strings.Join(all, "\n")
}

// TestCertificatesInMetrics reads certificate expiry times from a node's metrics.
func TestCertificatesInMetrics(t *testing.T) {
	n := &NodeState{ID: 7}
	metrics := "# HELP kvorum_raft_certificate_expiration_timestamp_seconds When\n" +
		"kvorum_listener_certificate_expiration_timestamp_seconds{listener=\"CLIENTS\"} 1.8e+09\n" +
		"kvorum_raft_certificate_expiration_timestamp_seconds 1.7e+09\nkafka_server_broker_state 3\nprocess_open_fds 12\n"
	if err := n.readProcess(strings.NewReader(metrics)); err != nil || n.OpenFiles != 12 {
		t.Errorf("%+v, %v", n, err)
	}
	want := []certificate{{7, "listener CLIENTS", time.Unix(1.8e9, 0)}, {7, raftPort, time.Unix(1.7e9, 0)}}
	if len(n.certificates) != 2 || n.certificates[0] != want[0] || n.certificates[1] != want[1] {
		t.Errorf("got certificates %+v, want %+v", n.certificates, want)
	}
}

// TestOpenPorts checks that PLAINTEXT listeners are reported if the authorizer allows anonymous access.
func TestOpenPorts(t *testing.T) {
	const authorizer, everyone, users, listeners, protocols = "authorizer.class.name", "allow.everyone.if.no.acl.found", "super.users",
		"listeners", "listener.security.protocol.map"
	both := "INSIDE://:9091, CLIENTS://:9092,Controller://:9093"
	for _, c := range []struct {
		what   string
		values map[string]string
		want   string
	}{
		{"no authorizer", map[string]string{everyone: "true", listeners: both}, ""},
		{"access only through ACLs", map[string]string{authorizer: "Standard", listeners: both, users: "User:admin"}, ""},
		{"allow.everyone.if.no.acl.found", map[string]string{authorizer: "Standard", everyone: "true", listeners: both,
			protocols: "INSIDE:PLAINTEXT,CLIENTS:SASL_SSL,CONTROLLER:PLAINTEXT"}, "INSIDE, Controller"},
		{"ANONYMOUS is a super user", map[string]string{authorizer: "Standard", users: "User:admin; User:ANONYMOUS", listeners: "PLAINTEXT://:9092"},
			"PLAINTEXT"},
		{"all listeners are secured",
			map[string]string{authorizer: "Standard", everyone: "true", listeners: both, protocols: "INSIDE:SSL,CLIENTS:SASL_SSL,CONTROLLER:SSL"}, ""},
		{"no configs reported", nil, ""},
	} {
		if got := openPorts(c.values); got != c.want {
			t.Errorf("%s: got %q, want %q", c.what, got, c.want)
		}
	}
}
