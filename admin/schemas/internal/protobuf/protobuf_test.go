package protobuf

import (
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"reflect"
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

func same(t *testing.T, got []byte, want string) {
	t.Helper()
	var a, b any
	if err := errors.Join(json.Unmarshal(got, &a), json.Unmarshal([]byte(want), &b)); err != nil || !reflect.DeepEqual(a, b) {
		t.Errorf("got\n%s\nwant\n%s\n%v", got, want, err)
	}
}

// forms lists the forms in which registries store files: source, and compiled by protoc.
var forms = []string{".proto", ".base64"}

// TestMessage decodes a record written by Google's Python library and compares the result with that library's JSON.
func TestMessage(t *testing.T) {
	for _, form := range forms {
		s, err := Parse(file(t, "order"+form), file(t, "customer"+form))
		if err != nil {
			t.Fatal(err)
		}
		readOrder(t, s)
	}
}

func readOrder(t *testing.T, s *Schema) {
	t.Helper()
	got, err := s.JSON([]int{1}, unhex(t, file(t, "order.hex")))
	if err != nil {
		t.Fatal(err)
	}
	same(t, got, file(t, "order.json"))
	if got, err = s.JSON([]int{1, 0}, []byte("\x0a\x02hi")); err != nil {
		t.Fatal(err)
	}
	same(t, got, `{"text":"hi"}`)
	if _, err := s.JSON([]int{2}, nil); err == nil {
		t.Error("decoding a nonexistent third message succeeded")
	}
}

// TestProto2 covers groups, unpacked repeated numbers, and an extension field, which is skipped.
func TestProto2(t *testing.T) {
	for _, form := range forms {
		s, err := Parse(file(t, "old"+form))
		if err != nil {
			t.Fatal(err)
		}
		got, err := s.JSON([]int{0}, unhex(t, "08051b08031c1b1c20012002a00607"))
		if err != nil {
			t.Fatal(err)
		}
		same(t, got, `{"id":5,"part":[{"size":3},{}],"loose":[1,2]}`)
	}
}

func TestIndexes(t *testing.T) {
	for _, c := range []struct {
		data, rest string
		want       []int
	}{{"\x00x", "x", []int{0}}, {"\x04\x02\x00x", "x", []int{1, 0}}, {"\x02\x02", "", []int{1}}} {
		if got, rest, err := Indexes([]byte(c.data)); err != nil || !reflect.DeepEqual(got, c.want) || string(rest) != c.rest {
			t.Errorf("%x: %v, %q, %v; want %v", c.data, got, rest, err, c.want)
		}
	}
	for _, data := range []string{"", "\x01", "\x02", "\x02\x01", "\xfe\xff\xff\xff\x0f"} {
		if got, _, err := Indexes([]byte(data)); err == nil {
			t.Errorf("%x: %v", data, got)
		}
	}
}

func TestBadFiles(t *testing.T) {
	for text, want := range map[string]string{
		"message A { B b = 1; }":                       `"A.b" cannot resolve type`,
		"message A { string s = 0; }":                  "number",
		"message A { string s = 1 }":                   "line 1",
		"message A { string s = 1; int32 i = 1; }":     `"A" has conflicting fields: "i" with "s"`,
		"message A {\n string s = 1;":                  "line 2",
		"message A { map<float, string> m = 1; }":      `column 17: syntax error: unexpected "float"`,
		"/* message A {}":                              "comment never terminates",
		`syntax = "proto3`:                             "column 10: unexpected EOF",
		"hello!":                                       "line 1, column 1: syntax error",
		"aGVsbG8=":                                     "parse the .proto file",
		"option a }; message A {}":                     "unexpected '}'",
		strings.Repeat("message A {", 100_000):         "deep",
		"message A " + strings.Repeat("{ oneof a ", 9): "line 1",
	} {
		if _, err := Parse(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.80s: %v, want %q", text, err, want)
		}
	}
}

// TestBadMessages checks that malformed records fail, and that the output size stays bounded.
func TestBadMessages(t *testing.T) {
	many := "syntax = 'proto3'; message A { A a = 1; repeated B b = 2; string s = 3; } message B { "
	for i := range 1000 {
		many += fmt.Sprintf("string x%d = %d;", i, i+1)
	}
	s, err := Parse(many + "}")
	if err != nil {
		t.Fatal(err)
	}
	deep := []byte{}
	for range maxDepth {
		deep = append([]byte{0x0a, byte(len(deep)) | 0x80, byte(len(deep) >> 7)}, deep...)
	}
	for _, c := range []struct {
		data []byte
		want error // nil accepts any error
	}{
		{[]byte{0x1a, 5, 'a'}, nil},
		{[]byte{0x1a}, nil},
		{deep, nil},
		{[]byte(strings.Repeat("\x12\x00", 10_000)), jsontext.ErrLong},
	} {
		if text, err := s.JSON([]int{0}, c.data); err == nil || c.want != nil && !errors.Is(err, c.want) {
			t.Errorf("%.40x: %.80s, %v; want %v", c.data, text, err, c.want)
		}
	}
}

// FuzzJSON checks that decoding never panics and produces valid JSON.
func FuzzJSON(f *testing.F) {
	customer := file(f, "customer.proto")
	f.Add(file(f, "order.proto"), unhex(f, file(f, "order.hex")))
	f.Add(file(f, "old.base64"), unhex(f, "08051b08031c1b1c20012002a00607"))
	f.Add(file(f, "old.proto"), unhex(f, "08051b08031c1b1c20012002a00607"))
	f.Fuzz(func(t *testing.T, text string, data []byte) {
		s, err := Parse(text, customer)
		if err != nil {
			return
		}
		for i := range s.messages {
			if text, err := s.JSON([]int{i}, data); err == nil && !json.Valid(text) {
				t.Errorf("message %d, data %x: got invalid JSON: %s", i, data, text)
			}
		}
	})
}

func TestAbsentEnumIsZeroWhicheverValueComesFirst(t *testing.T) {
	s, err := Parse(`syntax = "proto3"; enum E { ONE = 1; } message M { E e = 1; map<string, E> m = 2; }`)
	if err != nil {
		t.Fatal(err)
	}
	got, err := s.JSON([]int{0}, []byte("\x12\x03\x0a\x01k"))
	if err != nil {
		t.Fatal(err)
	}
	same(t, got, `{"e":0,"m":{"k":0}}`)
}
