package record

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// Redacted replaces a secret in JSON output.
const Redacted = "(redacted)"

// AppendJSON appends a record in the format of Apache Kafka's dump-log (each schema's RecordJsonConverter):
// {"type":"TOPIC_RECORD","version":0,"data":{...}}. It uses the schema's field names, encodes IDs and bytes in base64, and omits tagged fields that
// have their default value. The top-level fields named in hidden are replaced by Redacted. Unknown tagged fields appear in "unknownTaggedFields" with
// their tag number and base64 data.
func (m Message) AppendJSON(dst []byte, hidden ...string) []byte {
	out := bytes.NewBuffer(dst)
	fmt.Fprintf(out, `{"type":"%s","version":%d,"data":`, typeName(m.Record.RecordName()), m.Version)
	jsonStruct(out, reflect.ValueOf(m.Record).Elem(), m.Version, hidden)
	out.WriteByte('}')
	return out.Bytes()
}

// AppendControlJSON appends a control record's value in the format of Apache Kafka's dump-log. It writes only the fields; RecordName provides the
// name.
func AppendControlJSON(dst []byte, c Control) []byte {
	out := bytes.NewBuffer(dst)
	jsonStruct(out, reflect.ValueOf(c).Elem(), 0, nil)
	return out.Bytes()
}

// typeName returns the MetadataRecordType constant for a record name: TopicRecord becomes TOPIC_RECORD.
func typeName(name string) string {
	var out strings.Builder
	for i, r := range name {
		if i > 0 && unicode.IsUpper(r) {
			out.WriteByte('_')
		}
		out.WriteRune(unicode.ToUpper(r))
	}
	return out.String()
}

// jsonField is the parsed struct tag that the generator puts on a field.
type jsonField struct {
	name   string
	since  int
	tagged bool
	def    string // Kafka's default for a tagged field, or "" for the type's default
}

func parseJSONField(tag string) jsonField {
	name, rest, _ := strings.Cut(tag, ",")
	since, def, tagged := strings.Cut(rest, ",tag=")
	n, err := strconv.Atoi(since)
	if err != nil {
		panic("record: invalid generated tag " + tag)
	}
	return jsonField{name: name, since: n, tagged: tagged, def: def}
}

// isDefault reports whether a tagged field has its default value, which is omitted.
func (f jsonField) isDefault(v reflect.Value) bool {
	switch {
	case f.def == "null":
		return v.IsNil()
	case f.def != "":
		return fmt.Sprint(v.Interface()) == f.def
	case v.Kind() == reflect.Slice:
		return v.Len() == 0
	}
	return v.IsZero()
}

func jsonStruct(out *bytes.Buffer, v reflect.Value, version int16, hidden []string) {
	out.WriteByte('{')
	separator := ""
	var unknown reflect.Value // UnknownTags is the only field without a struct tag.
	for i := range v.NumField() {
		tag, ok := v.Type().Field(i).Tag.Lookup("kafka")
		if !ok {
			unknown = v.Field(i)
			continue
		}
		f := parseJSONField(tag)
		if int(version) < f.since || f.tagged && f.isDefault(v.Field(i)) {
			continue
		}
		for _, text := range [...]string{separator, `"`, f.name, `":`} {
			out.WriteString(text)
		}
		separator = ","
		if slices.Contains(hidden, f.name) {
			fmt.Fprintf(out, "%q", Redacted)
			continue
		}
		jsonValue(out, v.Field(i), version)
	}
	if unknown.Len() > 0 {
		fmt.Fprintf(out, `%s"unknownTaggedFields":`, separator)
		jsonPlain(out, unknown.Interface())
	}
	out.WriteByte('}')
}

func jsonValue(out *bytes.Buffer, v reflect.Value, version int16) {
	switch {
	case v.CanInt(): // Most fields are integers, and a search of the metadata history encodes every record.
		out.Write(strconv.AppendInt(out.AvailableBuffer(), v.Int(), 10))
	case v.Kind() == reflect.Array: // a UUID
		fmt.Fprintf(out, `"%s"`, v.Interface())
	case v.Kind() == reflect.Slice && v.IsNil() && v.Type().Elem().Kind() != reflect.Uint8:
		out.WriteString("[]") // nullable arrays are tagged, and null is their default
	case v.Kind() == reflect.Slice && v.Type().Elem().Kind() != reflect.Uint8:
		out.WriteByte('[')
		for i := range v.Len() {
			if i > 0 {
				out.WriteByte(',')
			}
			jsonValue(out, v.Index(i), version)
		}
		out.WriteByte(']')
	case v.Kind() == reflect.Struct:
		jsonStruct(out, v, version, nil)
	case v.Kind() == reflect.Slice && v.IsNil():
		out.WriteString(`""`)
	case v.Kind() == reflect.Float64 && (math.IsNaN(v.Float()) || math.IsInf(v.Float(), 0)):
		fmt.Fprintf(out, `"%v"`, v.Float())
	default:
		jsonPlain(out, v.Interface())
	}
}

// jsonPlain writes a number, string, byte slice or null, without HTML escaping.
func jsonPlain(out *bytes.Buffer, value any) {
	e := json.NewEncoder(out)
	e.SetEscapeHTML(false)
	if err := e.Encode(value); err != nil {
		panic(fmt.Sprintf("record: encode %T as JSON: %v", value, err)) // no type in records.def can fail to encode
	}
	out.Truncate(out.Len() - 1) // remove the encoder's trailing newline
}
