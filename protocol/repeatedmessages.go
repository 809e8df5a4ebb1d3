package protocol

import (
	"reflect"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// maxRepeatedMessages limits the total size of the error messages in a response that repeat the previous message, in bytes.
const maxRepeatedMessages = 256 << 10

// DropRepeatedMessages removes the repeated error messages beyond maxRepeatedMessages, and retains their error codes. A partition takes four bytes in a
// request, but its result can repeat a message that quotes the name of its topic or group.
func DropRepeatedMessages(resp kmsg.Response) {
	if api, ok := Lookup(Key(resp.Key())); ok {
		new(messageRepeats).drop(reflect.ValueOf(resp).Elem(), api.lists)
	}
}

type messageRepeats struct {
	previous string
	bytes    int
}

func (m *messageRepeats) drop(v reflect.Value, lists []list) {
	for i := range lists {
		l, elements := &lists[i], v.Field(lists[i].field)
		for j := 0; j < elements.Len() && len(l.messages)+len(l.inner) > 0; j++ {
			for _, field := range l.messages {
				m.visit(elements.Index(j).Field(field))
			}
			m.drop(elements.Index(j), l.inner)
		}
	}
}

func (m *messageRepeats) visit(field reflect.Value) {
	if field.IsZero() {
		return
	}
	switch text := reflect.Indirect(field).String(); {
	case text == "":
	case text != m.previous:
		m.previous = text
	case m.bytes < maxRepeatedMessages:
		m.bytes += len(text)
	default:
		field.SetZero()
	}
}

// messagesOf returns the indexes of the error messages in a struct.
func messagesOf(t reflect.Type) (fields []int) {
	for i := range t.NumField() {
		if strings.HasSuffix(t.Field(i).Name, "ErrorMessage") {
			fields = append(fields, i)
		}
	}
	return fields
}
