//go:build processes

package node_test

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/listener"
	"kvorum/protocol"
	"kvorum/protocol/batch"
)

// sample is a valid request. If Document is set, its JSON replaces the document in Body.
type sample struct {
	ClientID string
	Body     kmsg.Request
	Document any
}

func (s *sample) frame() []byte {
	if r, ok := s.Body.(*protocol.DocumentRequest); ok && s.Document != nil {
		r.Document, _ = json.Marshal(s.Document)
		if d, ok := s.Document.(interface{ Subject() string }); ok {
			r.Subject = d.Subject()
			r.Subject = r.Subject[:min(len(r.Subject), math.MaxInt16)]
		}
	}
	return protocol.AppendRequest(nil, 0, &s.ClientID, s.Body)
}

// enlargement is one way to make one field of a sample large.
type enlargement struct {
	path []string // field names, and firstElement
	kind string
	most int // the protocol's limit for n
	set  func(f *walkFixture, field reflect.Value, n int)
}

const (
	firstElement = "0"
	// longNames also enlarges the strings next to and above an array, which a response might repeat for each element.
	longNames = "long names"
)

// enlargements returns the enlargements of all strings, byte fields, arrays, maps and tagged fields in a type.
func enlargements(t reflect.Type, path ...string) (all []enlargement) {
	add := func(kind string, most int, set func(*walkFixture, reflect.Value, int)) {
		all = append(all, enlargement{slices.Clone(path), kind, most, set})
	}
	name := strings.Join(path, ".")
	switch {
	case t == reflect.TypeFor[kmsg.Tags]():
		add("many tags", 9000, func(_ *walkFixture, v reflect.Value, n int) {
			for i := range n {
				v.Addr().Interface().(*kmsg.Tags).Set(uint32(protocol.FirstOwnKey)+uint32(i), nil)
			}
		})
	case t.Kind() == reflect.Pointer:
		return enlargements(t.Elem(), path...)
	case t.Kind() == reflect.Struct:
		for field := range t.Fields() {
			if field.IsExported() {
				all = append(all, enlargements(field.Type, append(path, field.Name)...)...)
			}
		}
	case t.Kind() == reflect.String:
		units, most := []string{"a", "\x7f"}, math.MaxInt16
		if path[0] == "Document" {
			most = math.MaxInt32
		}
		if path[0] == "Document" || strings.Contains(name, "Regex") || strings.Contains(name, "Pattern") || strings.Contains(name, "Value") {
			units = append(units, "a{1000}", "a,")
		}
		for _, unit := range units {
			add(strconv.Quote(unit), most/len(unit), func(_ *walkFixture, v reflect.Value, n int) { v.SetString(strings.Repeat(unit, n)) })
		}
	case t.Kind() == reflect.Map:
		add("distinct", math.MaxInt32, setMap)
	case t.Kind() == reflect.Slice && t.Elem().Kind() == reflect.Uint8:
		for _, content := range byteContents {
			add(content.kind, math.MaxInt32, func(_ *walkFixture, v reflect.Value, n int) { v.SetBytes(content.of(n)) })
		}
	case t.Kind() == reflect.Slice:
		add("empty", protocol.MaxElements, func(_ *walkFixture, v reflect.Value, n int) { v.Set(reflect.MakeSlice(t, n, n)) })
		add("repeated", protocol.MaxElements, func(_ *walkFixture, v reflect.Value, n int) { repeatFirst(v, n) })
		add("distinct", protocol.MaxElements, setDistinct(""))
		add(longNames, protocol.MaxElements, setDistinct(""))
		if k := t.Elem().Kind(); k == reflect.String || k == reflect.Struct && path[len(path)-1] != "Partitions" {
			add("wide", protocol.MaxElements, setDistinct(strings.Repeat("\x7f", 240)))
		}
		all = append(all, enlargements(t.Elem(), append(path, firstElement)...)...)
	}
	return all
}

// ownTags returns an enlargement for each tag in the range that kvorum uses.
func ownTags() (all []enlargement) {
	for tag := uint32(protocol.FirstOwnKey); tag < uint32(protocol.FirstOwnKey)+32; tag++ {
		all = append(all, enlargement{[]string{"Body", "UnknownTags"}, fmt.Sprint("tag ", tag), math.MaxInt32, func(_ *walkFixture, v reflect.Value, n int) {
			v.Addr().Interface().(*kmsg.Tags).Set(tag, jsonObjects(n))
		}})
	}
	return all
}

func jsonObjects(n int) []byte { return []byte("[" + strings.Repeat("{},", n) + "{}]") }

func tinyRecords(n int) []byte {
	return batch.AppendData(nil, 0, 0, 1, slices.Repeat([][]byte{{0}}, n))
}

var byteContents = []struct {
	kind string
	of   func(n int) []byte
}{
	{"zeros", func(n int) []byte { return make([]byte, n) }},
	{"nested JSON", func(n int) []byte { return bytes.Repeat([]byte("["), n) }},
	{"JSON objects", jsonObjects},
	{"protobuf messages", func(n int) []byte { return bytes.Repeat([]byte{0x0a, 0}, n) }},
	{"records", tinyRecords},
	{"request", func(n int) []byte {
		return protocol.AppendRequest(nil, 0, nil, &kmsg.DeleteTopicsRequest{Version: 5, TimeoutMillis: 60_000, TopicNames: slices.Repeat([]string{"none"}, n)})[4:]
	}},
}

func repeatFirst(v reflect.Value, n int) {
	first := v.Index(0)
	v.Set(reflect.MakeSlice(v.Type(), n, n))
	for i := range n {
		v.Index(i).Set(first)
	}
}

func setDistinct(prefix string) func(*walkFixture, reflect.Value, int) {
	return func(_ *walkFixture, v reflect.Value, n int) {
		repeatFirst(v, n)
		for i := 1; i < n; i++ {
			distinguish(v.Index(i), prefix, i)
		}
	}
}

func setMap(f *walkFixture, v reflect.Value, n int) {
	v.Set(reflect.MakeMap(v.Type()))
	key, value := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
	f.fill(value, "")
	for i := range n {
		distinguish(key, "", i)
		v.SetMapIndex(key, value)
	}
}

// distinguish gives an element an identity that depends on i. For a struct, that is the first name or number, and the topic ID.
func distinguish(v reflect.Value, prefix string, i int) {
	switch {
	case v.CanInt():
		v.SetInt(int64(i))
	case v.Kind() == reflect.String:
		v.SetString(prefix + strconv.FormatInt(int64(i)+10*36*36*36, 36))
	case v.Kind() == reflect.Array:
		binary.BigEndian.PutUint32(v.Bytes(), uint32(i))
	case v.Kind() == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		distinguish(v.Elem(), prefix, i)
	case v.Kind() == reflect.Struct:
		named := false
		for j := range v.NumField() {
			switch field := v.Field(j); field.Kind() {
			case reflect.Array:
				distinguish(field, prefix, i)
			case reflect.String, reflect.Pointer, reflect.Int32, reflect.Int64:
				if field.CanSet() && (!named || field.Kind() == reflect.Int64) {
					distinguish(field, prefix, i)
					named = true
				}
			}
		}
	}
}

// apply enlarges a sample to n units. Beyond the protocol's limit, it repeats the enclosing array element.
func (e *enlargement) apply(f *walkFixture, s *sample, n int) *sample {
	var enclosing reflect.Value
	v, name := reflect.ValueOf(s).Elem(), ""
	for depth, step := range e.path {
		if step == firstElement {
			enclosing, v = v, v.Index(0)
		} else {
			for i := 0; e.kind == longNames && depth > 0 && i < v.NumField(); i++ {
				if text := reflect.Indirect(v.Field(i)); text.Kind() == reflect.String && text.CanSet() {
					text.SetString(text.String() + strings.Repeat("a", min(f.frame/16, 30_000)))
				}
			}
			v, name = v.FieldByName(step), step
		}
		if v.Kind() == reflect.Pointer && v.IsNil() || v.Kind() == reflect.Slice && v.Len() == 0 {
			f.fill(v, name)
		}
		for v.Kind() == reflect.Pointer || v.Kind() == reflect.Interface {
			v = v.Elem()
		}
	}
	if copies := (n-1)/e.most + 1; copies > 1 && enclosing.IsValid() {
		e.set(f, v, n/copies)
		repeatFirst(enclosing, copies)
	} else {
		e.set(f, v, min(n, e.most))
	}
	return s
}

// largestCost is the largest protocol.Checked.Cost that the default budget admits.
const largestCost = listener.DefaultBudget / 2 * 7 / 8

// fillRatio returns the share of the frame limit or of the memory budget that a frame takes, whichever is larger.
func fillRatio(frame []byte, limit int) float64 {
	checked, _ := protocol.Check(frame[4:])
	return max(float64(len(frame))/float64(limit), float64(checked.Cost)/largestCost)
}

// largest returns the largest frame that the node admits, or nil if the sample's version does not have the field.
func (e *enlargement) largest(f *walkFixture, valid func() *sample) []byte {
	base := fillRatio(e.apply(f, valid(), 1).frame(), f.frame)
	step := max(16, f.frame>>15) // In a large frame, a few units disappear behind the fixed cost of the request.
	unit := (fillRatio(e.apply(f, valid(), 1+step).frame(), f.frame) - base) / float64(step)
	if unit <= 0 {
		return nil
	}
	for n := (0.999 - base) / unit; ; {
		frame := e.apply(f, valid(), int(n)).frame()
		ratio := fillRatio(frame, f.frame)
		if ratio <= 1 {
			return frame
		}
		n *= 0.995 / ratio
	}
}
