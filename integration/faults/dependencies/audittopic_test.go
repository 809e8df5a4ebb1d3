//go:build processes

package dependencies

import (
	"testing"

	"kvorum/internal/testkit/testtier"
)

// TestAuditTopicOutage has no separate hang, because a partition whose leader hangs gets a new leader.
func TestAuditTopicOutage(t *testing.T) {
	testtier.Soak(t)
	d := startReference(t, map[string]string{"kvorum.audit.topic": "audit"})
	d.Must(t.Context(), "kvorum topic create audit")
	limit := func(bytes string) func() {
		return func() { d.Must(t.Context(), "kvorum topic alter-config audit --set max.message.bytes="+bytes) }
	}
	runOutages(t, d, dependency{fail: limit("1"), restore: limit("1000000"), named: "cannot write to the audit topic"})
}
