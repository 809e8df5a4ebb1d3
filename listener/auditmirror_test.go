package listener

import (
	"strings"
	"testing"

	"kvorum/protocol"
)

func TestAuditOfMirrorRequests(t *testing.T) {
	const truncation = `{"topics":["a"],"truncate":[{"offset":5}],"credentials":null}`
	for _, c := range []struct {
		key                     protocol.Key
		subject, document, want string
	}{
		{protocol.KeyAlterMirror, "update m", `{"credentials":{"a":"hidden"},"password":"hidden"}`, "mirror:update m (set credentials)"},
		{protocol.KeyAlterMirror, "resume m", truncation, `mirror:resume m (truncate [{\"offset\":5}]; topics [\"a\"])`},
		{protocol.KeyAlterMirror, "create m", `{"settings":{"hidden"`, "mirror:create m"},
		{protocol.KeyAlterMirror, "", truncation, ""},
		{protocol.KeySyncMirror, "preflight m", `{"preflight":{"settings":{"source":["a:1"]},"credentials":{"a":"hidden"}}}`, `{\"source\":[\"a:1\"]}`},
	} {
		out, record := audited(false)
		req := protocol.NewDocumentRequest(c.key, c.subject, []byte(c.document))
		record(req, req.ResponseKind())
		if got := out.String(); !strings.Contains(got, c.want) || (got == "") != (c.want == "") || strings.Contains(got, "hidden") {
			t.Errorf("%s: got %q, want %q", c.document, got, c.want)
		}
	}
}
