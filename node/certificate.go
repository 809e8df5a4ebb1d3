package node

import (
	"errors"
	"fmt"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"kvorum/internal/kafka"
	"kvorum/internal/problem"
	"kvorum/security/expiry"
	"kvorum/security/stores"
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
// Files in which the CA does not match the certificate are more than a warning. A controller that restarts loads them without an error, because its CA file
// may list only the peers' CAs, and then cannot rejoin the quorum.
func (f *raftFiles) check(id kafka.NodeID) check {
	return func() []problem.Problem {
		failure := f.refresh()
		all := f.Get().certificates.Problems(id, expiry.Raft, time.Now())
		if !errors.As(failure, new(*stores.OwnCertificateError)) {
			return append(all, expiry.ReloadProblems(id, failure)...)
		}
		return append(all, problem.Problem{
			Kind:    problem.RaftCertificateUntrusted,
			Summary: fmt.Sprintf("the Raft certificate of controller %d is not signed by a CA in kvorum.raft.tls.ca.file", id),
			Impact:  "the controller has rejected the changed files and uses the previous ones, but cannot rejoin the quorum if it restarts",
			Remedy:  "append the certificate's CA to that file on every controller before you restart any of them, and check that the CA has not expired",
		})
	}
}
