package protobuf

import (
	"encoding/base64"
	"encoding/json"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/reflect/protoreflect"

	"kvorum/admin/schemas/internal/jsonvalue"
)

// expected describes a valid value of the field, for error messages.
func (f *field) expected() string {
	switch f.Kind() {
	case protoreflect.MessageKind, protoreflect.GroupKind:
		return "an object for " + string(f.message.FullName())
	case protoreflect.EnumKind:
		symbols := make([]string, f.Enum().Values().Len())
		for i := range symbols {
			symbols[i] = symbolName(f.Enum().Values().Get(i))
		}
		return jsonvalue.OneOf(symbols)
	case protoreflect.BytesKind:
		return "bytes in base64"
	}
	return strings.Replace("a "+f.Kind().String(), "a int", "an int", 1)
}

func symbolName(v protoreflect.EnumValueDescriptor) string {
	return strings.TrimPrefix(string(v.Name()), symbolPrefix(v.Parent().Name()))
}

// scalar converts a JSON value to the Go type of the field.
func (f *field) scalar(v any) (any, bool) {
	text, isText := v.(string)
	number, _ := v.(json.Number)
	if isText {
		number = json.Number(text) // 64-bit integers exceed the precision of JavaScript numbers.
	}
	switch f.Kind() {
	case protoreflect.StringKind:
		return text, isText
	case protoreflect.BytesKind: // Also accept the URL-safe alphabet and missing padding.
		data, err := base64.RawStdEncoding.DecodeString(strings.TrimRight(strings.NewReplacer("-", "+", "_", "/").Replace(text), "="))
		return data, isText && err == nil
	case protoreflect.BoolKind:
		b, ok := v.(bool)
		return b, ok
	case protoreflect.EnumKind:
		if symbol := f.Enum().Values().ByName(protoreflect.Name(symbolPrefix(f.Enum().Name()) + text)); symbol != nil {
			return symbol.Number(), true
		}
		n, ok := jsonvalue.Int(number, 32)
		return protoreflect.EnumNumber(n), ok && !isText || v == nil && f.takesNull()
	case protoreflect.Int32Kind, protoreflect.Sint32Kind, protoreflect.Sfixed32Kind:
		n, ok := jsonvalue.Int(number, 32)
		return int32(n), ok
	case protoreflect.Int64Kind, protoreflect.Sint64Kind, protoreflect.Sfixed64Kind:
		return jsonvalue.Int(number, 64)
	case protoreflect.Uint32Kind, protoreflect.Fixed32Kind:
		n, ok := jsonvalue.Uint(number, 32)
		return uint32(n), ok
	case protoreflect.Uint64Kind, protoreflect.Fixed64Kind:
		return jsonvalue.Uint(number, 64)
	case protoreflect.FloatKind:
		n, err := strconv.ParseFloat(string(number), 32)
		return float32(n), err == nil
	}
	n, err := strconv.ParseFloat(string(number), 64)
	return n, err == nil
}

// isZero reports whether a field with implicit presence omits the scalar v. It does not omit a negative zero.
func isZero(v protoreflect.Value) bool {
	switch x := v.Interface().(type) {
	case []byte:
		return len(x) == 0
	case float32, float64:
		return math.Float64bits(v.Float()) == 0
	}
	return reflect.ValueOf(v.Interface()).IsZero()
}

// parseTime sets a Timestamp or Duration from a JSON string.
func parseTime(to protoreflect.Message, v any, expected string) error {
	text, _ := v.(string)
	if !strings.ContainsAny(text, "0123456789") || protojson.Unmarshal(strconv.AppendQuote(nil, text), to.Interface()) != nil {
		return jsonvalue.Mismatch(v, expected)
	}
	for f, value := range to.Range {
		if isZero(value) {
			to.Clear(f)
		}
	}
	return nil
}

// structured converts any JSON value to a google.protobuf.Value.
func structured(v any) any {
	switch v.(type) {
	case json.Number:
		return map[string]any{"number_value": v}
	case string:
		return map[string]any{"string_value": v}
	case bool:
		return map[string]any{"bool_value": v}
	case []any:
		return map[string]any{"list_value": v}
	case map[string]any:
		return map[string]any{"struct_value": v}
	}
	return map[string]any{"null_value": json.Number("0")}
}

// fieldMask converts comma-separated camel-case paths to a FieldMask. It returns other values unchanged.
func fieldMask(v any) any {
	text, ok := v.(string)
	if !ok {
		return v
	}
	var b strings.Builder
	for _, r := range text {
		if r >= 'A' && r <= 'Z' {
			b.WriteByte('_')
		}
		b.WriteString(strings.ToLower(string(r)))
	}
	paths := []any{}
	for path := range strings.SplitSeq(b.String(), ",") {
		if path != "" {
			paths = append(paths, path)
		}
	}
	return map[string]any{"paths": slices.Clip(paths)}
}
