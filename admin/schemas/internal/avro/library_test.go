package avro

import (
	"bytes"
	"encoding/binary"
	"errors"
	"runtime"
	"strconv"
	"testing"

	"kvorum/admin/schemas/internal/jsonvalue"

	"github.com/twmb/avro"
	"pgregory.net/rapid"
)

// compareWithLibrary checks that the library reads a record and writes the same bytes for its value.
func compareWithLibrary(t *rapid.T, schema string, data []byte) {
	var v any
	library := avro.MustParse(schema)
	if _, err := library.Decode(data, &v, avro.TaggedUnions()); err != nil {
		t.Fatalf("schema %s: the library cannot decode %x: %v", schema, data, err)
	}
	if again, err := library.Encode(v); err != nil || !bytes.Equal(again, data) {
		t.Fatalf("schema %s: the library encodes %x, %v; want %x", schema, again, err, data)
	}
}

func mustParse(t *testing.T, schema string, references ...string) *Schema {
	t.Helper()
	s, err := Parse(schema, references...)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func allocated(f func()) int {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return int(after.TotalAlloc - before.TotalAlloc)
}

// TestLibraryDecoderExceedsMemoryBound shows why decode.go exists. The library allocates each nested array at its declared length before it reads
// an item or calls a custom type, so a corrupt record of 1 MiB takes gigabytes.
func TestLibraryDecoderExceedsMemoryBound(t *testing.T) {
	const schema = `{"type":"record","name":"R","fields":[{"name":"a","type":{"type":"array","items":"R"}}]}`
	data := bytes.Repeat(binary.AppendVarint(nil, 3000), 2000)
	library, own := avro.MustParse(schema), mustParse(t, schema)
	var err error
	if n := allocated(func() { _, err = library.Decode(data, new(any)) }); err == nil || n < 2000*len(data) {
		t.Errorf("the library allocated only %d bytes (%v): consider using its decoder", n, err)
	}
	if n := allocated(func() { _, err = own.JSON(data) }); !errors.Is(err, errDeep) || n > 100*len(data) {
		t.Errorf("allocated %d bytes, %v", n, err)
	}
}

// TestLibraryEncoderIsNotDeterministic shows that the library would assign equal keys to different partitions.
func TestLibraryEncoderIsNotDeterministic(t *testing.T) {
	library, value, results := avro.MustParse(`{"type":"map","values":"int"}`), map[string]any{}, map[string]bool{}
	for i := range 100 {
		value[strconv.Itoa(i)] = i
	}
	for range 50 {
		data, err := library.Encode(value)
		if err != nil {
			t.Fatal(err)
		}
		results[string(data)] = true
	}
	if len(results) == 1 {
		t.Error("the library writes maps in a stable order: consider using its encoder")
	}
}

func TestLenientSchemasRemainReadable(t *testing.T) {
	s := mustParse(t, `{"type":"record","name":"my-db.R","fields":[{"name":"a b","type":"string","default":null,"aliases":["e"]},{"name":"e","type":"E"}]}`,
		`{"type":"enum","name":"E","symbols":["A"]}`, `{"type":"enum","name":"E","symbols":["A","B"],"default":"C"}`)
	if got, err := s.JSON([]byte{0, 2}); err != nil || string(got) != `{"a b":"","e":"B"}` {
		t.Errorf("got %s, %v", got, err)
	}
}

// TestLibraryRejectsInvalidSchemas shows why parse.go exists. These schemas violate the specification, but their records have a clear meaning.
func TestLibraryRejectsInvalidSchemas(t *testing.T) {
	const enum = `{"type":"enum","name":"E","symbols":["A"]}`
	for field, want := range map[string]string{
		`"string","default":null`: `""`,
		`{"type":"bytes","logicalType":"decimal","precision":1,"scale":2}`:   `0.00`,
		`["null","long",{"type":"long","logicalType":"timestamp-millis"}]`:   `null`,
		`["null",` + enum + `,{"type":"array","items":` + enum + `}]`:        `null`,
		`{"type":"enum","name":"E","namespace":"db..table","symbols":["A"]}`: `"A"`,
		`{"type":"enum","name":"E","symbols":["","A"]}`:                      `""`,
	} {
		schema := `{"type":"record","name":"R","fields":[{"name":"a","type":` + field + `}]}`
		if got, err := mustParse(t, schema).JSON([]byte{0}); err != nil || string(got) != `{"a":`+want+`}` {
			t.Errorf("%s: got %s, %v; want %s", field, got, err, want)
		}
		if _, err := avro.Parse(schema, avro.WithLaxNames(nil)); err == nil {
			t.Errorf("%s: the library accepts the schema: consider using its parser", field)
		}
	}
}

// TestLibraryEncoderChangesInput shows why encode.go exists. The library rejects each value or writes other bytes, both with its own JSON parser and
// with a generic one.
func TestLibraryEncoderChangesInput(t *testing.T) {
	for schema, text := range map[string]string{
		`["float","double"]`:                                     `0.1`,
		`["double","long"]`:                                      `9007199254740993`,
		`{"type":"int","logicalType":"time-millis"}`:             `"00:00:01.500"`,
		`{"type":"long","logicalType":"local-timestamp-millis"}`: `"2026-01-31T12:00:00.000"`,
	} {
		want, err := mustParse(t, schema).Encode([]byte(text))
		generic, parseErr := jsonvalue.Parse([]byte(text))
		if err := errors.Join(err, parseErr); err != nil {
			t.Fatal(err)
		}
		library, values := avro.MustParse(schema), []any{generic}
		if v := new(any); library.DecodeJSON([]byte(text), v, avro.TaggedUnions()) == nil {
			values = append(values, *v)
		}
		for _, v := range values {
			if got, err := library.Encode(v); err == nil && bytes.Equal(got, want) {
				t.Errorf("%s: the library encodes %s correctly: consider using its encoder", schema, text)
			}
		}
	}
}
