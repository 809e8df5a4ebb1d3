package source

import (
	"errors"

	"kvorum/internal/kafka"
	"kvorum/internal/problem"
	"kvorum/security/expiry"
)

// CredentialProblems checks the credentials of the latest connection.
func (c *Cluster) CredentialProblems(node kafka.NodeID) []problem.Problem {
	c.mu.Lock()
	id := c.identity
	c.mu.Unlock()
	if id == nil {
		return nil
	}
	all := id.settings.CredentialProblems(node, expiry.Use{Connections: "connections to the source", Reload: "then update the mirror's credentials"})
	for i := range all {
		all[i].Case, all[i].Summary = problem.OfMirrorSource, "mirror "+c.cfg.Mirror+": "+id.redact(errors.New(all[i].Summary)).Error()
	}
	return all
}
