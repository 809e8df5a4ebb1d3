package avro

import (
	"bytes"
	"encoding/binary"
	"errors"
	"runtime"
	"strconv"
	"strings"
	"testing"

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

// TestLibraryEncoderIsNotDeterministic shows why encode.go writes the bytes itself.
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

func TestLibraryRejectsInvalidSchemas(t *testing.T) {
	for schema, want := range map[string]string{
		`["int","int"]`: "duplicate union type",
		`{"type":"record","name":"R","fields":[{"name":"a","type":"int"},{"name":"a","type":"int"}]}`: "duplicate record field",
		strings.Repeat(`{"type":"array","items":`, 5000) + `"int"` + strings.Repeat("}", 5000):        "nests deeper",
	} {
		if _, err := Parse(schema); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.80s: %v, want %q", schema, err, want)
		}
	}
}
