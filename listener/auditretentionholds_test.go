package listener

import (
	"strings"
	"testing"

	"kvorum/protocol"
)

func TestAuditNamesReleasedTopics(t *testing.T) {
	document := []byte(`{"release":[{"name":"orders"},{"name":"prices"}]}`)
	for subject, logged := range map[string]bool{"release": true, "": false} { // A dry run has no subject.
		req := protocol.NewDocumentRequest(protocol.KeyAlterRetentionHolds, subject, document)
		out, record := audited(false)
		record(req, req.ResponseKind())
		if got := out.String(); strings.Contains(got, "topic:orders (release the retention hold),topic:prices") != logged {
			t.Errorf("with the subject %q, got %q", subject, got)
		}
	}
}
