package protocol

import (
	"bytes"
	"reflect"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol/errcode"
)

// A client fails if a response contains an array with more than MaxElements elements. If such a response has a top-level error field, as the
// responses that list all resources of a type do, it is replaced with an error so that the client can narrow its request. Other responses cannot grow
// that large: they mirror the items of the request, or they list topics and partitions, whose number the controller limits.

// list describes a field that is an array of structs, including the arrays nested in its elements.
type list struct {
	field    int
	name     string
	inner    []list
	messages []int // the error messages of an element
}

// listsOf returns the arrays of structs in t. It skips arrays of numbers, which hold only brokers or the partitions of one topic.
func listsOf(t reflect.Type) (lists []list) {
	for i := range t.NumField() {
		f := t.Field(i)
		if f.IsExported() && f.Type.Kind() == reflect.Slice && f.Type.Elem().Kind() == reflect.Struct {
			lists = append(lists, list{i, f.Name, listsOf(f.Type.Elem()), messagesOf(f.Type.Elem())})
		}
	}
	return lists
}

// tooLong returns the name and length of an array with more than MaxElements elements. The length is 0 if there is none.
func tooLong(v reflect.Value, lists []list) (name string, elements int) {
	for i := range lists {
		l, f := &lists[i], v.Field(lists[i].field)
		if f.Len() > MaxElements {
			return l.name, f.Len()
		}
		for j := 0; j < f.Len() && len(l.inner) > 0; j++ {
			if name, n := tooLong(f.Index(j), l.inner); n > 0 {
				return name, n
			}
		}
	}
	return "", 0
}

// oversizeResponse returns the error response that replaces a response with an oversized array. It returns nil if body is within the limit or has no
// top-level error field.
func oversizeResponse(body kmsg.Response) kmsg.Response {
	api, ok := Lookup(Key(body.Key()))
	if !ok {
		return nil
	}
	name, n := tooLong(reflect.ValueOf(body).Elem(), api.lists)
	if n == 0 {
		return nil
	}
	empty, rejection := body.RequestKind().ResponseKind(), body.RequestKind().ResponseKind()
	code, message := errcode.From(errcode.New(errcode.InvalidRequest,
		"the response would list %d %s, but Kafka clients accept at most %d: request fewer", n, name, MaxElements))
	setError(reflect.ValueOf(rejection).Elem(), code, message)
	if bytes.Equal(rejection.AppendTo(nil), empty.AppendTo(nil)) {
		return nil
	}
	return rejection
}
