package avro

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"errors"
	"os"
	"strings"
	"testing"

	"kvorum/admin/schemas/internal/jsontext"
)

func file(t testing.TB, name string) string {
	t.Helper()
	text, err := os.ReadFile("testdata/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func unhex(t testing.TB, text string) []byte {
	t.Helper()
	data, err := hex.DecodeString(strings.TrimSpace(text))
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// TestRecord decodes a record written by fastavro 1.14 that has a value of each type.
func TestRecord(t *testing.T) {
	s, err := Parse(file(t, "order.avsc"))
	if err != nil {
		t.Fatal(err)
	}
	got, err := s.JSON(unhex(t, file(t, "order.hex")))
	if err != nil {
		t.Fatal(err)
	}
	var want bytes.Buffer
	if err := json.Compact(&want, []byte(file(t, "order.json"))); err != nil {
		t.Fatal(err)
	}
	if string(got) != want.String() {
		t.Errorf("got\n%s\nwant\n%s", got, want.String())
	}
}

// TestNameResolution checks that a name without a dot resolves in the enclosing namespace, and that referenced schemas are available.
func TestNameResolution(t *testing.T) {
	s, err := Parse(`{"type":"record","name":"a.b.Order","fields":[{"name":"by","type":"Customer"},{"name":"to","type":["null","a.b.Customer"]},`+
		`{"name":"in","type":"other.City"}]}`,
		`{"type":"enum","name":"City","namespace":"other","symbols":["ROME","OSLO"]}`,
		`{"type":"record","name":"Customer","namespace":"a.b","fields":[{"name":"id","type":{"type":"int"}},{"name":"at","type":"other.City"}]}`)
	if err != nil {
		t.Fatal(err)
	}
	got, err := s.JSON([]byte{2, 0, 0, 2})
	if want := `{"by":{"id":1,"at":"ROME"},"to":null,"in":"OSLO"}`; err != nil || string(got) != want {
		t.Errorf("got %s, %v; want %s", got, err, want)
	}
}

func TestBadSchemas(t *testing.T) {
	for schema, want := range map[string]string{
		`{`:                                "parse the Avro schema",
		`7`:                                "not an Avro schema",
		`"Order"`:                          `"Order"`,
		`{"type":"record","name":"Order"}`: "Order has no fields",
		`{"type":"record","fields":[]}`:    "without a name",
		`{"type":"record","name":"Order","fields":[{"name":"x","type":"Line"}]}`: "Order.x",
		`{"type":"fixed","name":"F","size":-1}`:                                  "invalid size",
		`{"type":"array"}`:                                                       "not an Avro schema",
		strings.Repeat(`{"type":`, 20_000):                                       "parse the Avro schema",
	} {
		if _, err := Parse(schema); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.80s: %v, want %q", schema, err, want)
		}
	}
}

// TestBadRecords checks that malformed records fail, and that the output size stays bounded.
func TestBadRecords(t *testing.T) {
	many := []byte{0xfe, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x01}
	for _, c := range []struct {
		schema string
		data   []byte
		want   error // nil accepts any error
	}{
		{`"string"`, []byte{4, 'a'}, errShort},
		{`"string"`, []byte{3, 'a'}, errShort},
		{`"long"`, []byte{0x80}, errShort},
		{`"int"`, []byte{2, 2}, nil},
		{`["null"]`, []byte{2}, nil},
		{`{"type":"enum","name":"E","symbols":["A"]}`, []byte{2}, nil},
		{`{"type":"array","items":"null"}`, many, jsontext.ErrLong},
		{`{"type":"array","items":{"type":"record","name":"R","fields":[]}}`, many, jsontext.ErrLong},
		{`{"type":"record","name":"R","fields":[{"name":"r","type":"R"}]}`, nil, errDeep},
	} {
		s, err := Parse(c.schema)
		if err != nil {
			t.Fatal(err)
		}
		if text, err := s.JSON(c.data); err == nil || c.want != nil && !errors.Is(err, c.want) {
			t.Errorf("%s of %x: %.80s, %v; want %v", c.schema, c.data, text, err, c.want)
		}
	}
}

// FuzzJSON checks that decoding never panics and produces valid JSON.
func FuzzJSON(f *testing.F) {
	f.Add(file(f, "order.avsc"), unhex(f, file(f, "order.hex")))
	f.Add(`{"type":"map","values":["null","double",{"type":"fixed","name":"F","size":1,"logicalType":"decimal","scale":3}]}`, []byte{2, 2, 'a', 4, 7, 0})
	f.Fuzz(func(t *testing.T, schema string, data []byte) {
		s, err := Parse(schema)
		if err != nil {
			return
		}
		if text, err := s.JSON(data); err == nil && !json.Valid(text) {
			t.Errorf("schema %s, data %x: got invalid JSON: %s", schema, data, text)
		}
	})
}
