package listener

import (
	"fmt"
	"reflect"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
)

// nameFields lists the fields that name the resource of a message or of one of its elements, with the resource type. The first non-empty field is
// used.
var nameFields = []struct{ field, kind string }{
	{"Topic", "topic"}, {"TopicID", "topic"}, {"Group", "group"}, {"GroupID", "group"}, {"TransactionalID", "transactional-id"},
	{"ResourceName", "resource"}, {"CoordinatorKey", "coordinator"}, {"Key", "coordinator"},
}

// resources returns the resources of an event. A denied request that is not a change lists only the denied resources, if the response identifies
// them. resp may be nil.
func (a *Audit) resources(req kmsg.Request, resp kmsg.Response, subject auditSubject, o *outcome) *resourceList {
	l := &resourceList{limit: maxRejectedNames}
	if o.effect {
		l.limit = maxAuditNames
	}
	switch r := subject.resource; {
	case r != nil:
		l.add(r.Type, r.Name, r.Detail)
	case subject.rule == protocol.AuditChange:
		a.addChanged(l, req, resp)
	case resp == nil:
		a.collect(l, req, outerNames)
	case !o.denied:
		a.collect(l, resp, outerNames)
	default:
		if a.collect(l, resp, deniedNames); len(l.named) == 0 {
			a.collect(l, req, outerNames)
		}
	}
	return l
}

// nameSelection selects the resources to collect from a message.
type nameSelection uint8

const (
	outerNames   nameSelection = iota // for example, a group but not its topics
	nestedNames                       // for example, a group and its topics
	deniedNames                       // resources with an authorization error
	allowedNames                      // resources of which at least one part succeeded
)

// message is a request or a response.
type message interface{ Key() int16 }

func (a *Audit) collect(into *resourceList, from message, selection nameSelection) {
	t := resourceCollector{audit: a, selection: selection, found: into}
	t.walk(reflect.ValueOf(from).Elem(), AuditResource{})
}

// resourceCollector collects the resource names in a message.
type resourceCollector struct {
	audit     *Audit
	selection nameSelection
	last      AuditResource
	found     *resourceList
}

// walk visits the struct v, which belongs to the resource of, and recurses into its slices.
func (t *resourceCollector) walk(v reflect.Value, of AuditResource) {
	if own := t.name(v); own.Name != "" {
		of = own
	}
	if of.Name != "" && of != t.last && t.selects(v) {
		t.last = of // A topic is reported once, not once per partition.
		t.found.add(of.Type, of.Name, "")
	}
	if of.Name != "" && of == t.last && (t.selection == outerNames || of.Type == "topic") {
		return
	}
	for i := range v.NumField() {
		if list := v.Field(i); list.Kind() == reflect.Slice && list.Type().Elem().Kind() == reflect.Struct {
			for j := range list.Len() {
				t.walk(list.Index(j), of)
			}
		}
	}
}

func (t *resourceCollector) selects(v reflect.Value) bool {
	if t.selection == outerNames || t.selection == nestedNames {
		return true
	}
	field := v.FieldByName("ErrorCode")
	if !field.IsValid() {
		return false
	}
	code := errcode.Code(field.Int())
	return t.selection == deniedNames && denials[code] || t.selection == allowedNames && code == errcode.None
}

// name returns the resource that the struct v names, or the zero value if it names none.
func (t *resourceCollector) name(v reflect.Value) (r AuditResource) {
	for _, named := range nameFields {
		f := v.FieldByName(named.field)
		if !f.IsValid() {
			continue
		}
		r.Type = named.kind
		switch name := f.Interface().(type) {
		case string:
			r.Name = name
		case *string:
			if name != nil {
				r.Name = *name
			}
		case [16]byte:
			if id := kafka.UUID(name); !id.IsZero() {
				r.Name = t.audit.topic(id)
			}
		}
		if kind := v.FieldByName("ResourceType"); kind.IsValid() {
			r.Type = fmt.Sprint(kind)
		}
		if r.Name != "" {
			return r
		}
	}
	return AuditResource{}
}
