package listener

import (
	"reflect"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/protocol"
)

// auditSubject is the audit rule of one request. If resource is set, it replaces the resources in the request body.
type auditSubject struct {
	rule     protocol.AuditRule
	resource *AuditResource
}

// AuditAs replaces the rule in the API table for this request, and names its resource. It is for APIs with several actions, of which only the handler
// knows the one that was requested.
func (r *Request) AuditAs(rule protocol.AuditRule, resource AuditResource) {
	r.auditAs = auditSubject{rule, &resource}
}

// AuditOnlyIfDenied records that the request is routine or changes nothing, although other requests of its API are changes.
func (r *Request) AuditOnlyIfDenied() { r.auditAs = auditSubject{rule: protocol.AuditDenials} }

// MetadataLogResource is the resource of requests that export the metadata log.
var MetadataLogResource = AuditResource{Type: "topic", Name: kafka.MetadataTopic}

// auditKinds maps a rule to the kind of its events. Exports count as management events.
var auditKinds = [...]AuditKind{
	protocol.AuditDenials: AuditOthers, protocol.AuditChange: AuditChanges, protocol.AuditExport: AuditChanges,
	protocol.AuditWrite: AuditWrites, protocol.AuditRead: AuditReads,
}

// auditSubjectOf applies the rule in the API table to a request. Replication and dry runs are audited only if they are denied.
func auditSubjectOf(r *protocol.Request) auditSubject {
	api, _ := protocol.Lookup(r.Key)
	rule := api.Audit
	switch body := r.Body.(type) {
	case *kmsg.FetchRequest:
		// Before version 15, the handler ignores ReplicaState, but a consumer can still send that tagged field.
		if body.ReplicaID >= 0 || body.Version >= 15 && body.ReplicaState.ID >= 0 {
			rule = protocol.AuditDenials
		} else if fetchesOnlyMetadataLog(body) {
			rule = protocol.AuditExport
		}
	case *kmsg.FetchSnapshotRequest:
		if body.ReplicaID >= 0 {
			rule = protocol.AuditDenials
		}
	case *protocol.DocumentRequest:
		validates := r.Key == protocol.KeyAlterGuardrails || r.Key == protocol.KeyAlterBalancer || r.Key == protocol.KeyAlterMirror ||
			r.Key == protocol.KeyAlterRetentionHolds
		if validates && body.Subject == "" { // The request only validates a change.
			rule = protocol.AuditDenials
		}
		if r.Key == protocol.KeyRestoreUser && body.Subject == "" { // The request only compares credentials.
			rule = protocol.AuditDenials
		}
	}
	switch {
	case rule == protocol.AuditExport:
		return auditSubject{rule, &MetadataLogResource}
	case rule == protocol.AuditChange && isDryRun(r.Body):
		rule = protocol.AuditDenials
	}
	return auditSubject{rule: rule}
}

// fetchesOnlyMetadataLog is false for a request in a fetch session, whose response can include topics that the request does not name.
func fetchesOnlyMetadataLog(r *kmsg.FetchRequest) bool {
	return r.SessionID == 0 && len(r.Topics) == 1 && (r.Topics[0].TopicID == kafka.MetadataTopicID || r.Topics[0].Topic == kafka.MetadataTopic)
}

// isDryRun reports whether a request only validates a change. Every request type that supports this uses the same field name.
func isDryRun(body kmsg.Request) bool {
	field := reflect.ValueOf(body).Elem().FieldByName("ValidateOnly")
	return field.IsValid() && field.Bool()
}
