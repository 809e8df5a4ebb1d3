package admin

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	stderrors "errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"kvorum/config"
	"kvorum/internal/kafka"
)

// notice is how long before its end a certificate is told of, as nodes do in their logs.
const notice = 30 * 24 * time.Hour

// lookAtSecurity finds certificates that have ended, and warns of those that will soon and of
// open ports that an authorizer should have closed.
func (h *Health) lookAtSecurity(ctx context.Context, c *Cluster, brokers, controllers []BrokerInfo) {
	h.Warnings = append(h.Warnings, c.lookAtOpenPorts(ctx, brokers)...)
	if c.access.Security.TLS("") == nil {
		return // nobody shows a certificate to who does not want one
	}
	nodes := slices.Concat(brokers, controllers)
	shown := make([]time.Time, len(nodes))
	eachBroker(nodes, func(i int, b *BrokerInfo) { shown[i] = c.certificateEnd(ctx, b.address()) })
	for i, ends := range shown {
		if !ends.IsZero() {
			h.addCertificate(certificate{Node: kafka.NodeID(nodes[i].ID), Ends: ends}, time.Now())
		}
	}
}

// certificateEnd is when the certificate ends that a node shows to this client; zero where none
// is shown.
func (c *Cluster) certificateEnd(ctx context.Context, address string) (ends time.Time) {
	conn, err := c.access.dialer.dial(ctx, "tcp", address)
	var invalid x509.CertificateInvalidError
	if stderrors.As(err, &invalid) && invalid.Reason == x509.Expired && invalid.Cert.NotAfter.Before(time.Now()) {
		return invalid.Cert.NotAfter
	}
	if err != nil {
		return ends // which is a finding itself, where it matters
	}
	defer func() { _ = conn.Close() }()
	if over, ok := conn.(*tls.Conn); ok {
		for _, one := range over.ConnectionState().PeerCertificates {
			if ends.IsZero() || one.NotAfter.Before(ends) {
				ends = one.NotAfter
			}
		}
	}
	return ends
}

// certificate is one of a node, and when it ends.
type certificate struct {
	Node kafka.NodeID
	Port string // that shows it; empty where this client has seen it for itself
	Ends time.Time
}

// addCertificate tells of a certificate that has ended, or will soon; once, where two ports have
// the same.
func (h *Health) addCertificate(c certificate, now time.Time) {
	known := func(f Finding) bool {
		return f.certificate.Node == c.Node && f.certificate.Ends.Equal(c.Ends) && c.Port != raftPort
	}
	if c.Ends.After(now.Add(notice)) || slices.ContainsFunc(h.Findings, known) || slices.ContainsFunc(h.Warnings, known) {
		return
	}
	of := fmt.Sprintf("node %d", c.Node)
	if c.Port != "" {
		of = c.Port + " of " + of
	}
	f := Finding{
		Of: OfBroker, Partitions: []string{}, certificate: c,
		Problem: fmt.Sprintf("the certificate of %s ends on %s", of, c.Ends.Format(time.DateOnly)),
		Meaning: "from then on nobody can connect there, neither clients nor other nodes",
		Remedy:  "renew it, and put the new one into its file, which listeners read again by themselves",
		Advice:  []Advice{{Step: RenewCertificate, Broker: int32(c.Node)}},
	}
	if c.Port == raftPort {
		f.Of, f.Meaning = OfControllers, "from then on it cannot connect to the other controllers"
		f.Remedy = "renew it, and put the new one into its file, which the controller reads again by itself"
	}
	if c.Ends.After(now) {
		h.Warnings = append(h.Warnings, f)
		return
	}
	f.Problem = strings.Replace(f.Problem, " ends on ", " has ended on ", 1)
	f.Meaning = strings.Replace(f.Meaning, "from then on ", "", 1)
	h.Findings, h.Healthy = append(h.Findings, f), false
}

// The metrics that say when certificates end, and what is told of the one that is no listener's.
const (
	listenerEnds = "kvorum_listener_certificate_expiration_timestamp_seconds"
	raftEnds     = "kvorum_raft_certificate_expiration_timestamp_seconds"
	raftPort     = "the Raft port"
)

// readCertificate takes a certificate's end from a metric, if it is one that says that.
func (n *NodeState) readCertificate(metric, text string) {
	name, labels, _ := strings.Cut(metric, "{")
	if name != listenerEnds && name != raftEnds {
		return
	}
	seconds, err := strconv.ParseFloat(text, 64)
	if err != nil {
		return
	}
	port := raftPort
	if name == listenerEnds {
		_, after, _ := strings.Cut(labels, `listener="`)
		listener, _, _ := strings.Cut(after, `"`)
		port = "the listener " + listener
	}
	n.certificates = append(n.certificates, certificate{Node: n.ID, Port: port, Ends: time.Unix(int64(seconds), 0)})
}

// AddNodes adds what nodes tell of ports that no client sees: the ends of their certificates.
func (h *Health) AddNodes(nodes []NodeState) {
	for _, n := range nodes {
		for _, c := range n.certificates {
			h.addCertificate(c, time.Now())
		}
	}
}

// lookAtOpenPorts warns of brokers whose authorizer lets everybody do everything who comes by a
// port that asks for neither a certificate nor a password. Nothing is said of a broker that does
// not tell.
func (c *Cluster) lookAtOpenPorts(ctx context.Context, brokers []BrokerInfo) []Finding {
	open := make([]string, len(brokers))
	eachBroker(brokers, func(i int, b *BrokerInfo) {
		if b.State == BrokerUp {
			open[i] = openPorts(c.configsOf(ctx, b, "authorizer.class.name", "allow.everyone.if.no.acl.found", "super.users",
				"listeners", "listener.security.protocol.map"))
		}
	})
	var warnings []Finding
	for i, ports := range open {
		if ports == "" {
			continue
		}
		warnings = append(warnings, Finding{
			Of: OfBroker, Partitions: []string{},
			Problem: fmt.Sprintf("broker %d has an authorizer and an open port: %s", brokers[i].ID, ports),
			Meaning: "whoever reaches it can act as a node of the cluster, and so in the name of any user",
			Remedy:  "move clients and nodes to closed listeners, and take this one away: docs/operate/security.md#close-a-cluster-that-runs has the steps",
		})
	}
	return warnings
}

// openPorts are the PLAINTEXT listeners of a broker whose authorizer allows everything to those
// who come there; empty if there are none.
func openPorts(values map[string]string) string {
	anonymous := slices.Contains(principals(values["super.users"]), "User:ANONYMOUS")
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
