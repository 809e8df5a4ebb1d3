package health

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"kvorum/admin/advice"
	"kvorum/admin/cluster"
	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/rawconfigs"
	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/internal/problem"
	"kvorum/security/expiry"
)

// checkCertificates reports the expired certificates that nodes present, and those that expire soon.
func (h *Report) checkCertificates(ctx context.Context, c *conn.Cluster, nodes []cluster.BrokerInfo) {
	if c.Access.Security.TLS("") == nil {
		return // without TLS, the client sees no certificates
	}
	shown := make([]time.Time, len(nodes))
	conn.EachBroker(nodes, func(i int, b *cluster.BrokerInfo) { shown[i] = certificateExpiry(ctx, c, b.Address()) })
	for i, ends := range shown {
		if !ends.IsZero() {
			h.addCertificate(certificate{Node: kafka.NodeID(nodes[i].ID), Ends: ends}, time.Now())
		}
	}
}

// certificateExpiry returns the earliest expiry time in the certificate chain that a node presents, or the zero time if it presents none.
func certificateExpiry(ctx context.Context, c *conn.Cluster, address string) (ends time.Time) {
	conn, err := c.Access.Dial(ctx, "tcp", address)
	var invalid x509.CertificateInvalidError
	if errors.As(err, &invalid) && invalid.Reason == x509.Expired && invalid.Cert.NotAfter.Before(time.Now()) {
		return invalid.Cert.NotAfter
	}
	if err != nil {
		return ends // other checks report unreachable nodes
	}
	defer func() { _ = conn.Close() }()
	if over, ok := conn.(*tls.Conn); ok {
		return verifiedChainExpiry(over.ConnectionState().PeerCertificates, time.Now())
	}
	return ends
}

// verifiedChainExpiry returns the earliest expiry time in a chain that this client has verified. It skips expired CAs, which the client did not need.
func verifiedChainExpiry(chain []*x509.Certificate, now time.Time) (ends time.Time) {
	for i, c := range chain {
		if i == 0 || c.NotAfter.After(now) && c.NotAfter.Before(ends) {
			ends = c.NotAfter
		}
	}
	return ends
}

// certificate identifies a node's certificate and its expiry time.
type certificate struct {
	Node kafka.NodeID
	Port string // the listener that presents it; empty if this client observed it directly
	Ends time.Time
}

// addCertificate checks a certificate that this client has observed. That covers the nodes that cannot report their own certificates: Apache Kafka,
// earlier releases, and nodes that an expiry has made unreachable. A certificate that two listeners share is reported once.
func (h *Report) addCertificate(c certificate, now time.Time) {
	known := func(f Finding) bool {
		return f.certificate.Node == c.Node && f.certificate.Ends.Equal(c.Ends) && c.Port != raftPort
	}
	if slices.ContainsFunc(h.Findings, known) || slices.ContainsFunc(h.Warnings, known) {
		return
	}
	of := fmt.Sprintf("node %d", c.Node)
	if c.Port != "" {
		of = c.Port + " on " + of
	}
	role, use := OfBroker, expiry.Listeners
	if c.Port == raftPort {
		role, use = OfControllers, expiry.Raft
	}
	p, due := expiry.Check("the certificate of "+of, c.Ends, use, now)
	f := Finding{
		Of: role, Partitions: []string{}, certificate: c, Problem: p.Summary, Meaning: p.Impact,
		Remedy: "renew the certificate and replace it; " + use.Reload, Advice: []advice.Advice{{Step: advice.RenewCertificate, Broker: int32(c.Node)}},
		Kind: string(p.Kind),
	}
	if due {
		h.add(f)
	}
}

// explainCertificates prefers a node's own report of a certificate to this client's observation. If a certificate is invalid, it moves that finding to
// the front, and directs the operator there from the findings about the quorum.
func (h *Report) explainCertificates() {
	h.Findings, h.Warnings = mergeCertificates(h.Findings), mergeCertificates(h.Warnings)
	var invalid, others []Finding
	for _, f := range h.Findings {
		if f.Kind == string(problem.CertificateInvalid) {
			invalid = append(invalid, f)
		} else {
			others = append(others, f)
		}
	}
	if len(invalid) == 0 {
		return
	}
	for i, f := range others {
		if slices.ContainsFunc(f.Advice, func(a advice.Advice) bool { return a.Step == advice.ShowControllers || a.Step == advice.ShowQuorum }) {
			others[i].Remedy = "replace the invalid certificates in this report first, because nodes cannot connect with them; then start any stopped controller"
			others[i].Advice, others[i].Runbook = nil, problem.CertificateInvalid.Runbook()
		}
	}
	h.Findings = append(invalid, others...)
}

// mergeCertificates removes the observed certificates that their nodes have reported too, and adds the advice to the reports.
func mergeCertificates(findings []Finding) []Finding {
	var reported []Finding
	for i, f := range findings {
		if !problem.Kind(f.Kind).ConcernsValidity() || f.certificate != (certificate{}) {
			continue
		}
		reported = append(reported, f)
		var node int32
		if _, err := fmt.Sscanf(f.Problem, "the certificate of node %d", &node); err == nil && strings.HasSuffix(f.Remedy, expiry.Automatic) {
			findings[i].Advice = []advice.Advice{{Step: advice.RenewCertificate, Broker: node}}
		}
	}
	return slices.DeleteFunc(findings, func(f Finding) bool {
		c := f.certificate
		return c != (certificate{}) && slices.ContainsFunc(reported, func(r Finding) bool {
			return r.Of == f.Of && strings.Contains(r.Problem, fmt.Sprintf("of node %d ", c.Node)) &&
				strings.Contains(r.Problem, c.Ends.UTC().Format(time.DateOnly))
		})
	})
}

// The metrics that hold certificate expiry times, and the display name of the Raft port, which has no listener name.
const (
	listenerExpiryMetric = "kvorum_listener_certificate_expiration_timestamp_seconds"
	raftExpiryMetric     = "kvorum_raft_certificate_expiration_timestamp_seconds"
	raftPort             = "the Raft port"
)

// readCertificate records a certificate's expiry time if metric is one of the expiry metrics.
func (n *NodeState) readCertificate(metric, text string) {
	name, labels, _ := strings.Cut(metric, "{")
	if name != listenerExpiryMetric && name != raftExpiryMetric {
		return
	}
	seconds, err := strconv.ParseFloat(text, 64)
	if err != nil {
		return
	}
	port := raftPort
	if name == listenerExpiryMetric {
		_, after, _ := strings.Cut(labels, `listener="`)
		listener, _, _ := strings.Cut(after, `"`)
		port = "listener " + listener
	}
	n.certificates = append(n.certificates, certificate{Node: n.ID, Port: port, Ends: time.Unix(int64(seconds), 0)})
}

// AddNodes adds findings for the certificate expiry times in the nodes' metrics. These include nodes that clients cannot reach.
func (h *Report) AddNodes(nodes []NodeState) {
	for _, n := range nodes {
		for _, c := range n.certificates {
			h.addCertificate(c, time.Now())
		}
	}
	for _, n := range nodes {
		if n.Error != "" && len(h.Findings) == 0 {
			h.addUnknownWarnings(OfBroker, "the metrics listener at "+n.Address+" did not respond", "a certificate of that node expires soon", errors.New(n.Error))
		}
	}
	h.explainCertificates()
}

// checkOpenPorts warns about brokers that have an authorizer but grant access to unauthenticated clients on a PLAINTEXT listener.
func (h *Report) checkOpenPorts(brokers []cluster.BrokerInfo, configs []map[string]string) {
	for i, values := range configs {
		ports := openPorts(values)
		if ports == "" {
			continue
		}
		h.add(Finding{
			Of: OfBroker, Partitions: []string{},
			Problem: fmt.Sprintf("broker %d has an authorizer and an unauthenticated listener: %s", brokers[i].ID, ports),
			Meaning: "any client that can reach the listener can act as a cluster node, and therefore as any user",
			Remedy:  "move clients and nodes to secured listeners, then remove this listener",
			Kind:    string(problem.UnauthenticatedListener),
		})
	}
}

// openPorts returns the PLAINTEXT listeners of a broker whose authorizer allows anonymous access, through super.users or
// allow.everyone.if.no.acl.found. It returns "" if there are none.
func openPorts(values map[string]string) string {
	anonymous := slices.Contains(rawconfigs.Principals(values["super.users"]), "User:ANONYMOUS")
	if values["authorizer.class.name"] == "" || values["allow.everyone.if.no.acl.found"] != "true" && !anonymous {
		return ""
	}
	var open []string
	for entry := range strings.SplitSeq(values["listeners"], ",") {
		name, _, _ := strings.Cut(strings.TrimSpace(entry), "://")
		if protocol := config.MappedProtocol(values["listener.security.protocol.map"], name); name != "" && (protocol == "" || protocol == kafka.Plaintext.String()) {
			open = append(open, name)
		}
	}
	return strings.Join(open, ", ")
}
