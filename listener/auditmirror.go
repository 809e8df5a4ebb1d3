package listener

import (
	"encoding/json"
	"strings"

	"kvorum/protocol"
)

// mirrorDetail describes the document of an AlterMirror or SyncMirror request. It lists only fields that are known to hold no secrets. They are not
// decoded, so that a request that was denied needs no more memory than its own size.
func mirrorDetail(r *protocol.DocumentRequest) string {
	var c struct {
		Settings, Topics, Sources, Truncate, Paused, Credentials json.RawMessage
		AcceptGaps                                               json.RawMessage `json:"accept_gaps"`
		Preflight                                                struct{ Settings json.RawMessage }
	}
	if r.Decode(&c) != nil {
		return ""
	}
	var details []string
	if len(c.Credentials) > 0 && string(c.Credentials) != "null" {
		details = append(details, "set credentials")
	}
	// The changes that lose records come first, because a long detail is truncated.
	for _, field := range []struct {
		name  string
		value json.RawMessage
	}{
		{"truncate", c.Truncate}, {"accept_gaps", c.AcceptGaps}, {"paused", c.Paused}, {"settings", c.Settings}, {"topics", c.Topics}, {"sources", c.Sources},
		{"settings", c.Preflight.Settings},
	} {
		if len(field.value) > 0 {
			details = append(details, field.name+" "+string(field.value[:min(len(field.value), maxAuditText)]))
		}
	}
	return strings.Join(details, "; ")
}
