package node

import (
	"crypto/tls"
	"crypto/x509"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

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

// validUntil returns the time at which the last valid chain from the presented certificate to a CA expires. There can be several chains, because the
// CA file may hold both the expiring CA and its replacement.
func validUntil(c *tls.Config) time.Time {
	presented := c.Certificates[0]
	o := x509.VerifyOptions{Roots: c.RootCAs, Intermediates: x509.NewCertPool(), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}}
	for _, raw := range presented.Certificate[1:] {
		if intermediate, err := x509.ParseCertificate(raw); err == nil {
			o.Intermediates.AddCert(intermediate)
		}
	}
	chains, err := presented.Leaf.Verify(o)
	if err != nil {
		return presented.Leaf.NotAfter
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
