package node

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/internal/problem"
)

// tlsRefreshInterval is how long health checks and metrics may lag behind the Raft TLS files.
const tlsRefreshInterval = 2 * time.Second

// cacheTLS keeps health checks and metrics from calling load, which accesses files that may be on a stalled disk. cached returns the latest result
// of load and never blocks. It is nil if load is nil. refresh updates the result until ctx is done.
func cacheTLS(load func() *tls.Config) (cached func() *tls.Config, refresh func(context.Context)) {
	if load == nil {
		return nil, func(context.Context) {}
	}
	var latest atomic.Pointer[tls.Config]
	latest.Store(load())
	return latest.Load, func(ctx context.Context) {
		for clock.Sleep(ctx, tlsRefreshInterval) {
			latest.Store(load())
		}
	}
}

// certificateExpiry returns a metric for the expiry of the current Raft certificates, or nil if Raft does not use TLS.
func certificateExpiry(now func() *tls.Config) prometheus.Collector {
	if now == nil {
		return nil
	}
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "kvorum_raft_certificate_expiration_timestamp_seconds",
		Help: "Expiry time of the Raft listener's certificate or its CA, whichever is earlier, in seconds since the Unix epoch.",
	}, func() float64 { return float64(validUntil(now()).Unix()) })
}

// raftTrustProblems returns a health check for a renewed Raft certificate that the Raft CA file does not trust. Open connections keep working, so the
// mistake would otherwise show only at the next restart. A CA file that already lacked the controller's own CA at startup may list only the peers' CAs, so
// it is not reported.
func raftTrustProblems(id kafka.NodeID, now func() *tls.Config) func() []problem.Problem {
	untrusted := func() bool {
		_, err := verifyOwn(now())
		return errors.As(err, new(x509.UnknownAuthorityError))
	}
	enabled := now != nil && !untrusted()
	return func() []problem.Problem {
		if !enabled || !untrusted() {
			return nil
		}
		return []problem.Problem{{
			Kind:    problem.RaftCertificateUntrusted,
			Summary: fmt.Sprintf("the Raft certificate of controller %d is not signed by a CA in kvorum.raft.tls.ca.file", id),
			Impact:  "new connections between controllers fail, so a restarted controller cannot rejoin the quorum",
			Remedy:  "append the certificate's CA to that file on every controller before you restart any of them",
		}}
	}
}

// verifyOwn returns the valid chains from the presented certificate to the trusted CAs.
func verifyOwn(c *tls.Config) ([][]*x509.Certificate, error) {
	presented := c.Certificates[0]
	o := x509.VerifyOptions{Roots: c.RootCAs, Intermediates: x509.NewCertPool(), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}}
	for _, raw := range presented.Certificate[1:] {
		if intermediate, err := x509.ParseCertificate(raw); err == nil {
			o.Intermediates.AddCert(intermediate)
		}
	}
	return presented.Leaf.Verify(o)
}

// validUntil returns the time at which the last valid chain from the presented certificate to a CA expires. There can be several chains, because the
// CA file may hold both the expiring CA and its replacement.
func validUntil(c *tls.Config) time.Time {
	chains, err := verifyOwn(c)
	if err != nil {
		return c.Certificates[0].Leaf.NotAfter
	}
	var last time.Time
	for _, chain := range chains {
		expiry := chain[0].NotAfter
		for _, cert := range chain {
			if cert.NotAfter.Before(expiry) {
				expiry = cert.NotAfter
			}
		}
		if expiry.After(last) {
			last = expiry
		}
	}
	return last
}
