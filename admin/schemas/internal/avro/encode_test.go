package avro

import (
	"encoding/hex"
	"encoding/json"
	"errors"
	"reflect"
	"strconv"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"kvorum/internal/unixtime"
)

// TestEncodeOrder checks that the JSON form of fastavro's record encodes to the original bytes.
func TestEncodeOrder(t *testing.T) {
	s, err := Parse(file(t, "order.avsc"))
	if err != nil {
		t.Fatal(err)
	}
	got, err := s.Encode([]byte(file(t, "order.json")))
	if want := strings.TrimSpace(file(t, "order.hex")); err != nil || hex.EncodeToString(got) != want {
		t.Errorf("got\n%x, %v\nwant\n%s", got, err, want)
	}
}

const person = `{"type":"record","name":"Person","namespace":"shop","fields":[{"name":"name","type":"string"},` +
	`{"name":"age","type":["null","int"],"default":null}]}`

func TestEncode(t *testing.T) {
	for _, c := range []struct{ schema, value, want string }{
		{`"int"`, `1.0`, "02"},
		{`"long"`, `-9223372036854775808`, "ffffffffffffffffff01"},
		{`"string"`, `customer-7`, "14637573746f6d65722d37"},
		{`"string"`, `"a\u0000"`, "046100"},
		{`"double"`, `"-Infinity"`, "000000000000f0ff"},
		{`"bytes"`, `"\u00ff\u0000"`, "ff00"},
		{`{"type":"fixed","name":"F","size":2}`, `"ab"`, "6162"},
		{`{"type":"array","items":"int"}`, `[]`, "00"},
		{`{"type":"map","values":"int"}`, `{"b":1,"a":2}`, "0402610402620200"},
		// unions, with and without the type name
		{`["null","string"]`, `null`, "00"},
		{`["null","string"]`, `"x"`, "020278"},
		{`["null","string"]`, `{"string":"x"}`, "020278"},
		{`["int","long"]`, `5000000000`, "0280c8afa025"},
		{`["double","long"]`, `7`, "020e"},
		{`["float","double"]`, `0.1`, "029a9999999999b93f"},
		{`["bytes","string"]`, `"x"`, "020278"},
		{`["bytes","string"]`, `{"bytes":"x"}`, "000278"},
		{`["null","double","string"]`, `"Nan"`, "04064e616e"},
		{`[{"type":"record","name":"a.R","fields":[]},{"type":"record","name":"R","fields":[]}]`, `{"R":{}}`, "02"},
		{`["null",` + person + `]`, `{"name":"Al"}`, "0204416c00"},
		{`["null",` + person + `]`, `{"shop.Person":{"name":"Al","age":{"int":3}}}`, "0204416c0206"},
		{`["null",` + person + `]`, `{"Person":{"name":"Al","age":3}}`, "0204416c0206"},
		{`["null",{"type":"map","values":"int"}]`, `{"map":5}`, "0202066d61700a00"},
		// logical types
		{`{"type":"fixed","name":"U","size":16,"logicalType":"uuid"}`, `"89791762-2336-4186-9674-299b90a802e2"`, "89791762233641869674299b90a802e2"},
		{`[{"type":"int","logicalType":"timestamp-millis"},"string"]`, `"1970-01-01T00:00:00Z"`, "0228313937302d30312d30315430303a30303a30305a"},
		{`{"type":"int","logicalType":"date"}`, `"1969-12-31"`, "01"},
		{`{"type":"int","logicalType":"date"}`, `-1`, "01"},
		{`{"type":"int","logicalType":"time-millis"}`, `"00:00:01.5"`, "b817"},
		{`{"type":"long","logicalType":"timestamp-millis"}`, `"1970-01-01T01:00:01+01:00"`, "d00f"},
		{`{"type":"long","logicalType":"timestamp-micros"}`, `"1969-12-31T23:59:59.999999Z"`, "01"},
		{`{"type":"long","logicalType":"local-timestamp-nanos"}`, `"1970-01-01T00:00:00.000000001"`, "02"},
		{`{"type":"bytes","logicalType":"decimal","precision":6,"scale":2}`, `12.5`, "04e2"},
		{`{"type":"bytes","logicalType":"decimal","precision":6,"scale":2}`, `-1.280e0`, "80"},
		{`{"type":"bytes","logicalType":"decimal","precision":6,"scale":2}`, `0`, "00"},
		{`{"type":"bytes","logicalType":"decimal","precision":6,"scale":2}`, `"\u0004\u00e2"`, "04e2"},
		{`{"type":"fixed","name":"D","size":3,"logicalType":"decimal","precision":6,"scale":0}`, `-2`, "fffffe"},
		{`{"type":"record","name":"R","fields":[{"name":"a","type":["string","null"],"default":"x"},{"name":"b","type":"bytes","default":"\u00ff"},` +
			`{"name":"c","type":{"type":"enum","name":"E","symbols":["A","B"]},"default":"B"},{"name":"d","type":` + person + `,"default":{"name":"Bo"}}]}`,
			`{}`, "00027802ff0204426f00"},
		{`{"type":"record","name":"R","fields":[{"name":"a","type":[{"type":"map","values":"int"},"int"],"default":{"int":1}}]}`, `{}`, "000206696e740200"},
	} {
		s, err := Parse(c.schema)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := s.Encode([]byte(c.value)); err != nil || hex.EncodeToString(got) != c.want {
			t.Errorf("value %s, schema %s: got %x, %v; want %s", c.value, c.schema, got, err, c.want)
		}
	}
}

// TestSpecialFormsRoundTrip checks that values with a special JSON or binary form decode to the original input.
func TestSpecialFormsRoundTrip(t *testing.T) {
	for schema, value := range map[string]string{
		`"bytes"`: `"ab"`, `"float"`: `"Infinity"`, `"double"`: `"-Infinity"`,
		`{"type":"fixed","name":"U","size":16,"logicalType":"uuid"}`: `"89791762-2336-4186-9674-299b90a802e2"`,
	} {
		s, err := Parse(schema)
		if err != nil {
			t.Fatal(err)
		}
		data, err := s.Encode([]byte(value))
		if err != nil {
			t.Fatal(err)
		}
		if text, err := s.JSON(data); err != nil || string(text) != value {
			t.Errorf("%s: %s, %v; want %s", schema, text, err, value)
		}
	}
}

// TestEncodeErrors checks that an error includes the path of the value and what was expected.
func TestEncodeErrors(t *testing.T) {
	order := `{"type":"record","name":"Order","fields":[{"name":"id","type":"int"},{"name":"by","type":["null",` + person + `],"default":null},` +
		`{"name":"lines","type":{"type":"array","items":{"type":"map","values":"long"}},"default":[]}]}`
	price := `{"type":"bytes","logicalType":"decimal","precision":4,"scale":2}`
	for _, c := range []struct{ schema, value, want string }{
		{order, `{`, "unexpected end of input"},
		{order, ``, "the input is empty"},
		{order, `{"id":1} {"id":2}`, `"{\"id\":2}" after`},
		{order, `[]`, "expected an object for Order, got a list"},
		{order, `{}`, "id: missing field without a default: expected an int"},
		{order, `{"id":"1"}`, `id: expected an int, got "1"`},
		{order, `{"id":2147483648}`, "id: expected an int, got 2147483648"},
		{order, `{"id":1,"by":{"name":7}}`, `by.name: expected a string, got 7`},
		{order, `{"id":1,"by":{"shop.Person":{"name":7}}}`, `by.name: expected a string, got 7`},
		{order, `{"id":1,"by":{"name":"Al","agee":7}}`, `by.agee: shop.Person has no such field`},
		{order, `{"id":1,"by":7}`, `by: expected an object for shop.Person, got 7`},
		{order, `{"id":1,"lines":[{},{"a.b":null}]}`, `lines[1]["a.b"]: expected a long, got null`},
		{`["null","int","string"]`, `true`, "expected one of null, int, string, got true"},
		{`{"type":"enum","name":"E","symbols":["A","B"]}`, `"C"`, `expected one of A, B, got "C"`},
		{`{"type":"fixed","name":"F","size":2}`, `"abc"`, "expected 2 bytes, got 3"},
		{`"bytes"`, `"€"`, "not in the range U+0000 to U+00FF"},
		{`"string"`, "K\xf6ln", "invalid UTF-8"},
		{order, "{\"id\":1,\"K\xf6ln\":1}", "invalid UTF-8"},
		{`{"type":"fixed","name":"U","size":16,"logicalType":"uuid"}`, `"x"`, "a UUID such as"},
		{`{"type":"long","logicalType":"date"}`, `"2026-01-31"`, "expected a long, got"},
		{price, `"1.25"`, "without quotes"},
		{price, `1.255`, "scale 2, got 1.255: too many digits after the decimal point"},
		{price, `123.25`, "too many digits"},
		{price, `1e999999999`, "the exponent is out of range"},
		{`{"type":"fixed","name":"D","size":1,"logicalType":"decimal"}`, `128`, "does not fit in 1 bytes"},
		{`{"type":"int","logicalType":"date"}`, `"31.1.2026"`, "a date such as 2026-01-31"},
		{`{"type":"long","logicalType":"timestamp-millis"}`, `"2026-01-31T12:00:00.0001Z"`, "finer than 1ms"},
		{`{"type":"long","logicalType":"timestamp-millis"}`, `1700000000000000`, "the unit is Unix milliseconds: use 1700000000000"},
		{`{"type":"long","logicalType":"timestamp-nanos"}`, `"2600-01-31T12:00:00Z"`, ": out of range"},
	} {
		s, err := Parse(c.schema)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := s.Encode([]byte(c.value)); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("value %s, schema %s: got %x, %v; want %q", c.value, c.schema, got, err, c.want)
		}
	}
}

// TestEncodeBounds checks that encoding terminates for recursive schemas and ambiguous values.
func TestEncodeBounds(t *testing.T) {
	for _, c := range []struct {
		schema, value string
		want          error
	}{
		{`{"type":"record","name":"R","fields":[{"name":"a","type":"R","default":{}},{"name":"b","type":"R","default":{}}]}`, `{}`, errDeep},
		{`{"type":"record","name":"A","fields":[{"name":"n","type":["null",{"type":"record","name":"B","fields":[{"name":"n","type":["null","A","B"]}]},"A"]}]}`,
			strings.Repeat(`{"n":`, 60) + "7" + strings.Repeat("}", 60), errTries},
	} {
		s, err := Parse(c.schema)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := s.Encode([]byte(c.value)); !errors.Is(err, c.want) {
			t.Errorf("%.80s: %v, want %v", c.schema, err, c.want)
		}
	}
}

// drawSchema generates a random schema and a matching value, in the form that the JSON method produces.
func drawSchema(t *rapid.T, depth int, records *int) (schema, value any) {
	maxKind := 8
	if depth > 0 {
		maxKind = 12
	}
	switch rapid.IntRange(0, maxKind).Draw(t, "kind") {
	case 0:
		return "boolean", rapid.Bool().Draw(t, "truth")
	case 1:
		return "int", rapid.Int32().Draw(t, "int")
	case 2:
		return "long", rapid.Int64().Draw(t, "long")
	case 3:
		return "float", rapid.Float32().Draw(t, "float")
	case 4:
		return "double", rapid.Float64().Draw(t, "double")
	case 5:
		return "string", rapid.String().Draw(t, "text")
	case 6:
		return "bytes", rapid.StringOf(rapid.RuneFrom([]rune{0, '"', '7', 0x7f, 0xe9, 0xff})).Draw(t, "bytes")
	case 7:
		return map[string]any{"type": "bytes", "logicalType": "decimal", "precision": 20, "scale": 3}, json.Number(decimal(
			rapid.SliceOfN(rapid.Byte(), 1, 8).Draw(t, "decimal"), 3))
	case 8:
		logical := rapid.SampledFrom([]string{"timestamp-millis", "timestamp-micros", "local-timestamp-millis"}).Draw(t, "logical")
		return map[string]any{"type": "long", "logicalType": logical}, rapid.Int64Range(-1<<50, 1<<50).Filter(func(n int64) bool {
			return n < 1e12 || unixtime.CheckUnit(n, units[logical].unit) == nil
		}).Draw(t, "time")
	case 9:
		of, value := drawSchema(t, depth-1, records)
		return map[string]any{"type": "array", "items": of}, []any{value, value}
	case 10:
		of, value := drawSchema(t, depth-1, records)
		return map[string]any{"type": "map", "values": of}, map[string]any{rapid.String().Draw(t, "key"): value}
	case 11:
		of, value := drawSchema(t, depth-1, records)
		if _, union := of.([]any); union { // Avro forbids a union directly inside a union.
			return of, value
		}
		return []any{"null", of}, value
	}
	a, valueA := drawSchema(t, depth-1, records)
	b, valueB := drawSchema(t, depth-1, records)
	*records++
	name := "R" + strconv.Itoa(*records)
	return map[string]any{"type": "record", "name": name, "fields": []any{map[string]any{"name": "a", "type": a}, map[string]any{"name": "b", "type": b}}},
		map[string]any{"a": valueA, "b": valueB}
}

// TestRoundTrip checks that a value of any schema can be encoded, and that decoding and encoding it again gives the same bytes.
func TestRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		schema, value := drawSchema(t, 3, new(int))
		schemaText, err := json.Marshal(schema)
		if err != nil {
			t.Fatal(err)
		}
		valueText, err := json.Marshal(value)
		if err != nil {
			t.Fatal(err)
		}
		s, err := Parse(string(schemaText))
		if err != nil {
			t.Fatal(err)
		}
		first, err := s.Encode(valueText)
		if err != nil {
			t.Fatalf("value %s, schema %s: %v", valueText, schemaText, err)
		}
		if s.kind != kindBytes { // Top-level bytes have no length prefix.
			compareWithLibrary(t, string(schemaText), first)
		}
		text, err := s.JSON(first)
		if err != nil {
			t.Fatalf("value %s, schema %s: cannot decode %x: %v", valueText, schemaText, first, err)
		}
		if again, err := s.Encode(text); err != nil || !reflect.DeepEqual(again, first) {
			t.Fatalf("value %s, schema %s: got %x, %v; want %x", text, schemaText, again, err, first)
		}
	})
}

// FuzzEncode checks that encoding never panics and that its output can be decoded.
func FuzzEncode(f *testing.F) {
	f.Add(file(f, "order.avsc"), file(f, "order.json"))
	f.Add(`["null","int",`+person+`]`, `{"shop.Person":{"name":"x","age":{"int":1}}}`)
	f.Fuzz(func(t *testing.T, schema, value string) {
		s, err := Parse(schema)
		if err != nil {
			return
		}
		data, err := s.Encode([]byte(value))
		if err != nil {
			return
		}
		if _, err := s.JSON(data); err != nil {
			t.Errorf("value %s, schema %s: cannot decode %x: %v", value, schema, data, err)
		}
	})
}
