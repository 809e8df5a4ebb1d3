package protocol

import (
	"reflect"
	"slices"
)

// Codes locates the error codes in a message type: all fields named ErrorCode in the message and in its arrays, at any depth. They match what Apache
// Kafka's AbstractResponse.errorCounts counts. Codes is safe for concurrent use.
type Codes struct {
	fields []int
	lists  []codesOfList
}

// codesOfList is an array field whose elements contain error codes.
type codesOfList struct {
	field int
	of    *Codes
}

// CodesOf analyzes a message type, which must be a non-recursive struct. Call it once per type.
func CodesOf(t reflect.Type) *Codes {
	c := &Codes{}
	for i := range t.NumField() {
		f := t.Field(i)
		switch {
		case f.Name == "ErrorCode" && f.Type.Kind() == reflect.Int16:
			c.fields = append(c.fields, i)
		case f.Type.Kind() == reflect.Slice && f.Type.Elem().Kind() == reflect.Struct:
			if of := CodesOf(f.Type.Elem()); len(of.fields)+len(of.lists) > 0 {
				c.lists = append(c.lists, codesOfList{i, of})
			}
		}
	}
	return c
}

// Each calls each with every error code in message, including 0. It does not allocate.
func (c *Codes) Each(message reflect.Value, each func(code int64)) {
	for _, i := range c.fields {
		each(message.Field(i).Int())
	}
	for i := range c.lists {
		l := &c.lists[i]
		list := message.Field(l.field)
		for j := range list.Len() {
			l.of.Each(list.Index(j), each)
		}
	}
}

// StartsWithSummary reports whether the first code that Each yields belongs to the whole message and is followed by codes for its elements. Such a
// code is 0 even if every element failed.
func (c *Codes) StartsWithSummary(message reflect.Value) bool {
	return len(c.fields) > 0 && slices.ContainsFunc(c.lists, func(l codesOfList) bool { return message.Field(l.field).Len() > 0 })
}
