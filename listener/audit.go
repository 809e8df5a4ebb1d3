package listener

import (
	"log/slog"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/protocol"
	"kvorum/protocol/errors"
)

// Audit records who did what, in the log and in an optional audit trail. The log has one line for every request that changes the cluster, whatever
// its outcome (dry runs change nothing), and one for every denied request. The line gives the principal, the client address, the operation and the
// outcome. A trail also receives authentications, and can opt in to produce and fetch requests. Only resource names are taken from a request body,
// because the rest may be secret.
//
// Log lines for denied requests are rate limited, like every line that an arbitrary peer can trigger. The other lines are not, because a flood could
// then hide a change. They come only from principals that may change the cluster, and the controller mutation quota limits their rate.
//
// A nil Audit writes nothing. An Audit is safe for concurrent use.
type Audit struct {
	log     *slog.Logger
	denials bool
	denied  logLimiter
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
	AuditChanges                  // operations that change the cluster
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
}

// Refused reports whether the event is an authentication failure or an authorization denial.
func (e *AuditEvent) Refused() bool {
	return e.Outcome == "denied" || e.Kind == AuditLogins && e.Outcome != "ok"
}

// Record audits a completed request if it qualifies. resp is nil if there is no response or its content is unknown. In that case only Produce
// requests are audited, because with acks=0 they have no response.
func (a *Audit) Record(sender Requester, r *protocol.Request, resp kmsg.Response) {
	if a == nil {
		return
	}
	var resources AuditResources
	changes, kind := false, auditKind(r.Body)
	if kind == AuditOthers {
		if resources, changes = changedResources(r.Body); changes && !isDryRun(r.Body) {
			kind = AuditChanges
		}
	}
	wanted := kind == AuditChanges || a.wants(kind)
	if !wanted && !a.denials || resp == nil && kind != AuditWrites {
		return
	}
	var o outcome
	if resp != nil {
		o = a.outcome(resp)
	}
	if !wanted && !o.denied || slices.Contains(o.errors, errors.NotController) {
		return // the client retries NOT_CONTROLLER on the active controller, which audits the request
	}
	if !changes {
		resources = a.accessedResources(r.Body, resp, o.denied)
	}
	a.write(sender, r, kind, resources, &o)
}

// auditWithoutResponse is like Record for a request that closes its connection instead of getting a response, such as an unauthorized Produce with
// acks=0.
func (a *Audit) auditWithoutResponse(sender Requester, r *protocol.Request, err error) {
	code := errors.CodeOf(err)
	if a == nil || !a.denials || !denials[code] {
		return
	}
	a.write(sender, r, AuditOthers, a.accessedResources(r.Body, nil, true), &outcome{denied: true, errors: []errors.Code{code}})
}

func (a *Audit) write(sender Requester, r *protocol.Request, kind AuditKind, resources AuditResources, o *outcome) {
	id := ""
	if r.ClientID != nil {
		id = truncateName(*r.ClientID)
	}
	if a.trail != nil && (o.denied || a.trail.Wants(kind)) {
		a.trail.Record(AuditEvent{
			Kind: kind, Outcome: o.String(), Operation: r.Key.String(), Requester: sender, ClientID: id, Resources: resources, Detail: o.codes(),
		})
	}
	if kind != AuditChanges && !o.denied {
		return
	}
	args := []any{"outcome", o.String(), "api", r.Key.String(), "principal", truncateName(sender.Principal.String()), "client", sender.Client, "client_id", id,
		"listener", sender.Listener, "forwarded", sender.Forwarder.IsValid()}
	if sender.Forwarder.IsValid() {
		args = append(args, "forwarder", sender.Forwarder)
	}
	args = append(args, "resources", resources.String())
	if len(o.errors) > 0 {
		args = append(args, "errors", o.codes())
	}
	if o.denied {
		a.denied.info(a.log, "audit", args...)
		return
	}
	a.log.Info("audit", args...)
}

// auditKind classifies a client's Produce as AuditWrites and its Fetch as AuditReads. It returns AuditOthers for all other requests.
func auditKind(body kmsg.Request) AuditKind {
	switch body := body.(type) {
	case *kmsg.ProduceRequest:
		return AuditWrites
	case *kmsg.FetchRequest:
		if body.ReplicaID < 0 && body.ReplicaState.ID < 0 { // other fetches come from replicas
			return AuditReads
		}
	}
	return AuditOthers
}

// isDryRun reports whether a request only validates a change. Every request type that supports this uses the same field name.
func isDryRun(body kmsg.Request) bool {
	field := reflect.ValueOf(body).Elem().FieldByName("ValidateOnly")
	return field.IsValid() && field.Bool()
}

// maxAuditErrors is the maximum number of distinct errors in one audit line.
const maxAuditErrors = 5

// outcome summarizes the error codes in a response.
type outcome struct {
	denied bool
	errors []errors.Code // the first distinct codes
}

func (a *Audit) outcome(resp kmsg.Response) (o outcome) {
	t := reflect.TypeOf(resp).Elem()
	codes, ok := a.codes.Load(t)
	if !ok {
		codes, _ = a.codes.LoadOrStore(t, protocol.CodesOf(t))
	}
	codes.(*protocol.Codes).Each(reflect.ValueOf(resp).Elem(), func(code int64) {
		c := errors.Code(code)
		o.denied = o.denied || denials[c]
		if c != errors.None && len(o.errors) < maxAuditErrors && !slices.Contains(o.errors, c) {
			o.errors = append(o.errors, c)
		}
	})
	return o
}

// denials is the set of error codes that mean that the principal is not authorized.
var denials = map[errors.Code]bool{
	errors.TopicAuthorizationFailed: true, errors.GroupAuthorizationFailed: true, errors.ClusterAuthorizationFailed: true,
	errors.TransactionalIDAuthorizationFailed: true, errors.DelegationTokenAuthorizationFailed: true, errors.DelegationTokenOwnerMismatch: true,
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
