package listener

import (
	"fmt"
	"reflect"
	"sync"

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

// auditLayout holds the indexes of the audited fields of a struct, which are nil for the fields that it lacks.
type auditLayout struct {
	names                   [][]int // parallel to nameFields
	errorCode, resourceType []int
}

// auditLayouts maps a reflect.Type to its *auditLayout. Looking up the fields for each element would take most of the CPU time of a denied request.
var auditLayouts sync.Map

func layoutOf(t reflect.Type) *auditLayout {
	if l, ok := auditLayouts.Load(t); ok {
		return l.(*auditLayout)
	}
	index := func(name string) []int {
		field, _ := t.FieldByName(name)
		return field.Index
	}
	l := &auditLayout{errorCode: index("ErrorCode"), resourceType: index("ResourceType")}
	for _, named := range nameFields {
		l.names = append(l.names, index(named.field))
	}
	auditLayouts.Store(t, l)
	return l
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
	field := layoutOf(v.Type()).errorCode
	if field == nil {
		return false
	}
	code := errcode.Code(v.FieldByIndex(field).Int())
	return t.selection == deniedNames && denials[code] || t.selection == allowedNames && code == errcode.None
}

// name returns the resource that the struct v names, or the zero value if it names none.
func (t *resourceCollector) name(v reflect.Value) (r AuditResource) {
	layout := layoutOf(v.Type())
	for i, field := range layout.names {
		if field == nil {
			continue
		}
		r.Type = nameFields[i].kind
		switch name := reflect.Indirect(v.FieldByIndex(field)); {
		case name.Kind() == reflect.String:
			r.Name = name.String()
		case name.Kind() == reflect.Array && name.Type() == reflect.TypeFor[[16]byte]():
			if id := kafka.UUID(name.Bytes()); !id.IsZero() {
				r.Name = t.audit.topic(id)
			}
		}
		if layout.resourceType != nil {
			r.Type = fmt.Sprint(v.FieldByIndex(layout.resourceType))
		}
		if r.Name != "" {
			return r
		}
	}
	return AuditResource{}
}
