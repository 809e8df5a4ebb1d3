package listener

import (
	"fmt"
	"reflect"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/protocol/errors"
)

// nameFields lists the fields that name the resource of a message or of one of its elements, with the resource type. The first non-empty field is
// used.
var nameFields = []struct{ field, kind string }{
	{"Topic", "topic"}, {"TopicID", "topic"}, {"Group", "group"}, {"TransactionalID", "transactional-id"},
	{"ResourceName", "resource"}, {"CoordinatorKey", "coordinator"}, {"Key", "coordinator"},
}

// accessedResources returns the resources of a request that does not change the cluster. If denied is true, it returns only the denied resources,
// provided that the response identifies them.
func (a *Audit) accessedResources(req kmsg.Request, resp kmsg.Response, denied bool) (n AuditResources) {
	t := resourceCollector{audit: a, denied: denied, found: &n}
	if resp != nil {
		t.walk(reflect.ValueOf(resp).Elem(), AuditResource{})
	}
	if n.Count == 0 {
		t.denied = false // fall back to the request, which has no error codes
		t.walk(reflect.ValueOf(req).Elem(), AuditResource{})
	}
	return n
}

// resourceCollector collects the resource names in a message.
type resourceCollector struct {
	audit  *Audit
	denied bool // collect only resources that have an authorization error
	last   AuditResource
	found  *AuditResources
}

// walk visits the struct v, which belongs to the resource of, and recurses into its slices.
func (t *resourceCollector) walk(v reflect.Value, of AuditResource) {
	if own := t.name(v); own.Name != "" {
		if of = own; !t.denied {
			t.found.add(of.Type, of.Name)
			return
		}
	}
	if code := v.FieldByName("ErrorCode"); t.denied && code.IsValid() && denials[errors.Code(code.Int())] && of.Name != "" && of != t.last {
		t.last = of // report a topic once, not once per partition
		t.found.add(of.Type, of.Name)
	}
	for i := range v.NumField() {
		if list := v.Field(i); list.Kind() == reflect.Slice && list.Type().Elem().Kind() == reflect.Struct {
			for j := range list.Len() {
				t.walk(list.Index(j), of)
			}
		}
	}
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
