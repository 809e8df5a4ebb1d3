package listener

import (
	"log/slog"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/internal/loglimit"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
)

// Audit records who did what, in the log and in an optional audit trail. The API table has the rule for each API. The log receives changes to the
// cluster, exports of the metadata log and denied requests. A trail also receives authentications, and can opt in to reads and writes of records.
//
// Lines about a request that may have changed something are exempt from the log's rate limit, because a flood could otherwise hide the change. Lines
// about other requests are limited, because any client can trigger them.
//
// A nil Audit writes nothing. An Audit is safe for concurrent use.
type Audit struct {
	log     *slog.Logger
	denials bool
	exports logDedup // An export takes many requests, and the console repeats them for as long as it runs.
	codes   sync.Map // response reflect.Type to *protocol.Codes; bounded by the API table

	trail AuditTrail // nil if no trail is configured
	topic func(kafka.UUID) string
}

// NewAudit returns an Audit that writes to log. If denials is true, it inspects the response to every request, not only to requests that change the
// cluster. A node without an authorizer denies nothing and can pass false.
func NewAudit(log *slog.Logger, denials bool) *Audit {
	return &Audit{log: log, denials: denials, topic: kafka.UUID.String}
}

// AuditTrail is a destination for audit events in addition to the log.
type AuditTrail interface {
	// Wants reports whether the trail records allowed operations of this kind. Denied operations are always recorded.
	Wants(AuditKind) bool
	// Record records an event. The request blocks until Record returns.
	Record(AuditEvent)
}

// WithTrail makes the Audit also send events to trail, which may be nil. The topic function resolves a topic ID to its name, because recent clients identify
// topics by ID. WithTrail must be called before the first event is audited.
func (a *Audit) WithTrail(trail AuditTrail, topic func(kafka.UUID) string) *Audit {
	a.trail = trail
	if topic != nil {
		a.topic = topic
	}
	return a
}

func (a *Audit) wants(kind AuditKind) bool { return a.trail != nil && a.trail.Wants(kind) }

// Requester identifies the sender of a request.
type Requester struct {
	Principal protocol.Principal
	Client    netip.Addr
	Listener  string
	// Forwarder is the address of the broker that forwarded the request in an Envelope. It is the zero Addr if the client sent the request directly.
	Forwarder netip.Addr
}

// AuditKind is the category of an audited operation.
type AuditKind uint8

// These are the kinds of audit events.
const (
	AuditOthers  AuditKind = iota // operations that are audited only if denied
	AuditLogins                   // SASL or client certificate authentication
	AuditChanges                  // operations that change the cluster or export its metadata log
	AuditWrites
	AuditReads
)

// AuditEvent describes an operation that a client performed or attempted. Two events are equal if they differ only in when they occurred.
type AuditEvent struct {
	Kind      AuditKind
	Outcome   string // ok, denied or failed; denied or failed if that applies to at least one resource
	Operation string // API name, or authentication mechanism (empty if the client had not chosen one)
	Requester
	ClientID  string
	Resources AuditResources
	Detail    string // errors of a denied or failed operation
	// NoEffect is true if the operation is known to have had no effect on any of its resources.
	NoEffect bool
}

// Refused reports whether the event is an authentication failure or an authorization denial.
func (e *AuditEvent) Refused() bool {
	return e.Outcome == "denied" || e.Kind == AuditLogins && e.Outcome != "ok"
}

// Record audits a completed request if it qualifies. resp is nil if there is no response or its content is unknown. In that case only Produce
// requests are audited, because with acks=0 they have no response.
func (a *Audit) Record(sender Requester, r *protocol.Request, resp kmsg.Response) {
	a.record(sender, r, resp, auditSubject{})
}

// record is like Record. A subject that is not zero replaces the rule in the API table.
func (a *Audit) record(sender Requester, r *protocol.Request, resp kmsg.Response, subject auditSubject) {
	if a == nil {
		return
	}
	if subject.rule == 0 {
		subject = auditSubjectOf(r)
	}
	kind := auditKinds[subject.rule]
	wanted := kind == AuditChanges || a.wants(kind)
	if !wanted && !a.denials || resp == nil && kind != AuditWrites {
		return
	}
	o := outcome{effect: true}
	if resp != nil {
		o = a.outcome(resp)
	}
	if !wanted && !o.denied || !o.effect && slices.Contains(o.errors, errcode.NotController) {
		return // The client retries NOT_CONTROLLER on the active controller, which audits the request.
	}
	if subject.rule == protocol.AuditExport && !o.denied && (!o.effect || a.exportedRecently(sender, r.Key)) {
		return
	}
	o.effect = o.effect && (kind == AuditChanges || !o.denied)
	a.write(sender, r, kind, a.resources(r.Body, resp, subject, &o), &o)
	if wanted && o.denied && kind != AuditChanges { // A denied topic must not hide the reads or writes of the other topics.
		allowed := resourceList{limit: maxAuditNames}
		if a.collect(&allowed, resp, allowedNames); len(allowed.named) > 0 {
			a.write(sender, r, kind, &allowed, &outcome{effect: true})
		}
	}
}

func (a *Audit) exportedRecently(sender Requester, api protocol.Key) bool {
	_, due := a.exports.keyDue(dedupKey{from: sender.Client, text: api.String() + " " + sender.Principal.String()}, time.Now())
	return !due
}

// auditWithoutResponse is like Record for a request that closes its connection instead of getting a response, such as an unauthorized Produce with
// acks=0.
func (a *Audit) auditWithoutResponse(sender Requester, r *protocol.Request, err error) {
	code := errcode.CodeOf(err)
	if a == nil || !a.denials || !denials[code] {
		return
	}
	o := &outcome{denied: true, errors: []errcode.Code{code}}
	a.write(sender, r, AuditOthers, a.resources(r.Body, nil, auditSubject{}, o), o)
}

func (a *Audit) write(sender Requester, r *protocol.Request, kind AuditKind, resources *resourceList, o *outcome) {
	e := AuditEvent{Kind: kind, Outcome: o.String(), Operation: r.Key.String(), Requester: sender, Detail: o.codes(), NoEffect: !o.effect}
	if r.ClientID != nil {
		e.ClientID = truncateName(*r.ClientID)
	}
	for e.Resources = range resources.events {
		if a.trail != nil && (o.denied || a.trail.Wants(kind)) {
			a.trail.Record(e)
		}
		if kind == AuditChanges || o.denied {
			a.logEvent(&e)
		}
	}
}

func (a *Audit) logEvent(e *AuditEvent) {
	args := []any{"outcome", e.Outcome, "api", e.Operation, "principal", truncate(e.Principal.String(), maxAuditText), "client", e.Client,
		"client_id", e.ClientID, "listener", e.Listener, "forwarded", e.Forwarder.IsValid()}
	if e.Forwarder.IsValid() {
		args = append(args, "forwarder", e.Forwarder)
	}
	args = append(args, "resources", e.Resources.String())
	if e.Detail != "" {
		args = append(args, "errors", e.Detail)
	}
	log := loglimit.Exempt(a.log)
	if e.NoEffect {
		log = loglimit.Separate(a.log, e.Outcome+" "+e.Operation)
	}
	log.Info("audit", args...)
}

// maxAuditErrors is the maximum number of distinct errors in one audit line.
const maxAuditErrors = 5

// outcome summarizes the error codes in a response.
type outcome struct {
	denied bool
	effect bool           // at least one part of the request succeeded, or has an unknown result
	errors []errcode.Code // the first distinct codes
}

func (a *Audit) outcome(resp kmsg.Response) (o outcome) {
	t := reflect.TypeOf(resp).Elem()
	codes, ok := a.codes.Load(t)
	if !ok {
		codes, _ = a.codes.LoadOrStore(t, protocol.CodesOf(t))
	}
	message := reflect.ValueOf(resp).Elem()
	summary := codes.(*protocol.Codes).StartsWithSummary(message)
	codes.(*protocol.Codes).Each(message, func(code int64) {
		c := errcode.Code(code)
		o.effect = o.effect || c == errcode.None && !summary || c == errcode.RequestTimedOut || c == errcode.UnknownServerError
		summary = false
		o.denied = o.denied || denials[c]
		if c != errcode.None && len(o.errors) < maxAuditErrors && !slices.Contains(o.errors, c) {
			o.errors = append(o.errors, c)
		}
	})
	return o
}

// denials is the set of error codes that mean that the principal is not authorized.
var denials = map[errcode.Code]bool{
	errcode.TopicAuthorizationFailed: true, errcode.GroupAuthorizationFailed: true, errcode.ClusterAuthorizationFailed: true,
	errcode.TransactionalIDAuthorizationFailed: true, errcode.DelegationTokenAuthorizationFailed: true, errcode.DelegationTokenOwnerMismatch: true,
}

// String returns "ok", "denied" or "failed". The last two apply if any part of the request was denied or failed.
func (o *outcome) String() string {
	switch {
	case o.denied:
		return "denied"
	case len(o.errors) > 0:
		return "failed"
	}
	return "ok"
}

func (o *outcome) codes() string {
	names := make([]string, len(o.errors))
	for i, c := range o.errors {
		names[i] = c.String()
	}
	return strings.Join(names, ",")
}
