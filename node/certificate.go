package node

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"kvorum/internal/kafka"
	"kvorum/internal/problem"
	"kvorum/security/expiry"
)

// expiryMetric returns a metric for the expiry of the current Raft certificates.
func (f *raftFiles) expiryMetric() prometheus.Collector {
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "kvorum_raft_certificate_expiration_timestamp_seconds",
		Help: "Expiry time of the Raft listener's certificate or its CA, whichever is earlier, in seconds since the Unix epoch.",
	}, func() float64 { return float64(f.Get().certificates.ValidUntil().Unix()) })
}

// check returns the health check of the Raft certificates, which also reloads them.
//
// It includes a renewed certificate that the Raft CA file does not trust. Open connections keep working, so the mistake would otherwise show only at the
// next restart. A CA file that already lacked the controller's own CA at startup may list only the peers' CAs, so it is not reported.
func (f *raftFiles) check(id kafka.NodeID) check {
	untrusted := func(c *tls.Config) bool { return errors.As(verifyOwn(c), new(x509.UnknownAuthorityError)) }
	first := f.current()
	trustedAtStartup := !untrusted(first)
	return func() []problem.Problem {
		failure := f.refresh()
		all := append(f.Get().certificates.Problems(id, expiry.Raft, time.Now()), expiry.ReloadProblems(id, failure)...)
		if current := f.current(); !trustedAtStartup || current == first || !untrusted(current) {
			return all
		}
		return append(all, problem.Problem{
			Kind:    problem.RaftCertificateUntrusted,
			Summary: fmt.Sprintf("the Raft certificate of controller %d is not signed by a CA in kvorum.raft.tls.ca.file", id),
			Impact:  "new connections between controllers fail, so a restarted controller cannot rejoin the quorum",
			Remedy:  "append the certificate's CA to that file on every controller before you restart any of them",
		})
	}
}

// verifyOwn verifies the presented certificate against the trusted CAs.
func verifyOwn(c *tls.Config) error {
	presented := c.Certificates[0]
	o := x509.VerifyOptions{Roots: c.RootCAs, Intermediates: x509.NewCertPool(), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}}
	for _, raw := range presented.Certificate[1:] {
		if intermediate, err := x509.ParseCertificate(raw); err == nil {
			o.Intermediates.AddCert(intermediate)
		}
	}
	_, err := presented.Leaf.Verify(o)
	return err
}
