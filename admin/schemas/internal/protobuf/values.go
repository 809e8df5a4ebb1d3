package protobuf

import (
	"encoding/base64"
	"encoding/json"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"kvorum/admin/schemas/internal/jsonvalue"
)

// expected describes a valid value of the field, for error messages.
func (f *field) expected() string {
	switch f.kind {
	case kindMessage, kindGroup:
		return "an object for " + f.message.name
	case kindEnum:
		return jsonvalue.OneOf(f.enum.symbols)
	case kindBytes:
		return "bytes in base64"
	}
	for name, k := range kinds {
		if k == f.kind {
			return strings.Replace("a "+name, "a int", "an int", 1)
		}
	}
	return f.typeName
}

// occurrence converts one JSON value of the field to wire format.
func (f *field) occurrence(v any, depth int) (o occurrence, err error) {
	switch o.kind = protowire.VarintType; f.kind {
	case kindMessage, kindGroup:
		if o.kind = protowire.BytesType; f.kind == kindGroup {
			o.kind = protowire.StartGroupType
		}
		o.bytes, err = f.message.encode(nil, v, depth-1)
		return o, err
	case kindFixed32, kindSfixed32, kindFloat:
		o.kind = protowire.Fixed32Type
	case kindFixed64, kindSfixed64, kindDouble:
		o.kind = protowire.Fixed64Type
	case kindString, kindBytes:
		o.kind = protowire.BytesType
		text, ok := v.(string)
		if o.bytes = []byte(text); ok && f.kind == kindBytes {
			// Also accept the URL-safe alphabet and missing padding.
			text = strings.TrimRight(strings.NewReplacer("-", "+", "_", "/").Replace(text), "=")
			o.bytes, err = base64.RawStdEncoding.DecodeString(text)
		}
		if !ok || err != nil {
			return o, jsonvalue.Mismatch(v, f.expected())
		}
		return o, nil
	}
	var ok bool
	if o.number, ok = f.number(v); !ok {
		return o, jsonvalue.Mismatch(v, f.expected())
	}
	return o, nil
}

// number converts a JSON value to the numeric wire value of the field.
func (f *field) number(v any) (uint64, bool) {
	text, isText := v.(string)
	number, _ := v.(json.Number)
	if isText {
		number = json.Number(text) // 64-bit integers exceed the precision of JavaScript numbers.
	}
	switch f.kind {
	case kindBool:
		b, ok := v.(bool)
		if b {
			return 1, ok
		}
		return 0, ok
	case kindEnum:
		if n, ok := f.enum.numbers[text]; ok && isText {
			return uint64(n), true
		}
		n, ok := jsonvalue.Int(number, 32)
		return uint64(n), ok && !isText || v == nil && f.takesNull()
	case kindInt32, kindSint32, kindSfixed32:
		n, ok := jsonvalue.Int(number, 32)
		if f.kind == kindSint32 {
			return protowire.EncodeZigZag(n), ok
		}
		return uint64(n), ok
	case kindInt64, kindSint64, kindSfixed64:
		n, ok := jsonvalue.Int(number, 64)
		if f.kind == kindSint64 {
			return protowire.EncodeZigZag(n), ok
		}
		return uint64(n), ok
	case kindUint32, kindFixed32:
		return jsonvalue.Uint(number, 32)
	case kindUint64, kindFixed64:
		return jsonvalue.Uint(number, 64)
	case kindFloat:
		n, err := strconv.ParseFloat(string(number), 32)
		return uint64(math.Float32bits(float32(n))), err == nil
	}
	n, err := strconv.ParseFloat(string(number), 64)
	return math.Float64bits(n), err == nil
}

// specials holds converters for the messages that have a special JSON form, by message name. A converter returns the fields of the message, or nil if
// the value is not in the special form.
var specials = map[string]func(v any) (map[string]any, error){
	timestampName: timestamp, durationName: duration, valueName: structured, fieldMaskName: fieldMask,
}

func pair(seconds, nanos int64) map[string]any {
	return map[string]any{"seconds": json.Number(strconv.FormatInt(seconds, 10)), "nanos": json.Number(strconv.FormatInt(nanos, 10))}
}

func timestamp(v any) (map[string]any, error) {
	text, _ := v.(string)
	at, err := time.Parse(time.RFC3339Nano, text)
	if err != nil || at.UTC().Year() < 1 || at.UTC().Year() > 9999 {
		return nil, jsonvalue.Mismatch(v, "a time such as 2026-01-31T12:00:00Z")
	}
	return pair(at.Unix(), int64(at.Nanosecond())), nil
}

// maxDurationSeconds is the largest valid Duration, 10,000 years.
const maxDurationSeconds = 315_576_000_000

func duration(v any) (map[string]any, error) {
	text, _ := v.(string)
	number, ok := strings.CutSuffix(text, "s")
	number, minus := strings.CutPrefix(number, "-")
	whole, fraction, _ := strings.Cut(number, ".")
	seconds, err := strconv.ParseUint(whole, 10, 63)
	nanos, errNanos := strconv.ParseUint((fraction + "000000000")[:max(9, len(fraction))], 10, 31)
	if !ok || err != nil || errNanos != nil || len(fraction) > 9 || seconds > maxDurationSeconds {
		return nil, jsonvalue.Mismatch(v, "a duration in seconds, such as 1.5s")
	}
	if minus {
		return pair(-int64(seconds), -int64(nanos)), nil
	}
	return pair(int64(seconds), int64(nanos)), nil
}

// structured converts any JSON value to a google.protobuf.Value.
func structured(v any) (map[string]any, error) {
	switch v.(type) {
	case json.Number:
		return map[string]any{"number_value": v}, nil
	case string:
		return map[string]any{"string_value": v}, nil
	case bool:
		return map[string]any{"bool_value": v}, nil
	case []any:
		return map[string]any{"list_value": v}, nil
	case map[string]any:
		return map[string]any{"struct_value": v}, nil
	}
	return map[string]any{"null_value": json.Number("0")}, nil
}

// fieldMask converts comma-separated camel-case paths to a FieldMask.
func fieldMask(v any) (map[string]any, error) {
	text, ok := v.(string)
	if !ok {
		return nil, nil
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
	return map[string]any{"paths": slices.Clip(paths)}, nil
}
