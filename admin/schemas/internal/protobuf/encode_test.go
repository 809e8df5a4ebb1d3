package protobuf

import (
	"encoding/base64"
	"encoding/hex"
	"errors"
	"reflect"
	"strings"
	"testing"
)

// TestEncodeOrder checks that the JSON form of a record written by Google's library encodes to the original bytes and decodes to the same JSON.
func TestEncodeOrder(t *testing.T) {
	for _, form := range forms {
		s, err := Parse(file(t, "order"+form), file(t, "customer"+form))
		if err != nil {
			t.Fatal(err)
		}
		indexes, err := s.Message("Order")
		if err != nil {
			t.Fatal(err)
		}
		got, err := s.Encode(indexes, []byte(file(t, "order.json")))
		if err != nil {
			t.Fatal(err)
		}
		if want := strings.TrimSpace(file(t, "order.hex")); hex.EncodeToString(got) != want {
			t.Errorf("got\n%x\nwant\n%s", got, want)
		}
		text, err := s.JSON(indexes, got)
		if err != nil {
			t.Fatal(err)
		}
		same(t, text, file(t, "order.json"))
	}
}

const thingProto = `syntax = "proto3"; package a.b; import "google/protobuf/struct.proto";
message Thing {
  int32 line_count = 1; string short = 2 [json_name = "s", deprecated = true]; repeated int32 loose = 3 [packed = false];
  oneof which { bool yes = 4; string text = 5; } optional int32 maybe = 6; Kind kind = 7; enum Kind { NONE = 0; SOME = 1; MANY = 1; FEW = -1; }
  google.protobuf.Value any = 8; google.protobuf.FieldMask mask = 9; google.protobuf.Duration took = 10; bytes raw = 11;
  map<bool, sint64> by = 12; google.protobuf.BoolValue known = 13; message Inner { float ratio = 1; } Inner inner = 14; fixed64 big = 15;
  google.protobuf.NullValue nothing = 16; repeated Inner inners = 17; google.protobuf.Timestamp at = 18; double exact = 19;
}`

func TestEncode(t *testing.T) {
	s, err := Parse(thingProto)
	if err != nil {
		t.Fatal(err)
	}
	for value, want := range map[string]string{
		`{}`:                           "",
		`{"lineCount":7}`:              "0807",
		`{"line_count":"7.0"}`:         "0807",
		`{"line_count":0}`:             "",
		`{"line_count":null}`:          "",
		`{"s":"x"}`:                    "120178",
		`{"short":"x"}`:                "120178",
		`{"loose":[1,-1]}`:             "180118ffffffffffffffffff01",
		`{"yes":false}`:                "2000",
		`{"maybe":0}`:                  "3000",
		`{"kind":"MANY"}`:              "3801",
		`{"kind":5}`:                   "3805",
		`{"kind":"FEW"}`:               "38ffffffffffffffffff01",
		`{"any":null}`:                 "42020800",
		`{"any":[true]}`:               "420632040a022001",
		`{"mask":"aB,c.dE"}`:           "4a0c0a03615f620a05632e645f65",
		`{"took":"-1.5s"}`:             "521608ffffffffffffffffff011080b6ca91feffffffff01",
		`{"raw":"_-8"}`:                "5a02ffef",
		`{"by":{"true":-1}}`:           "620408011001",
		`{"known":false}`:              "6a00",
		`{"inner":{}}`:                 "7200",
		`{"inner":{"ratio":"NaN"}}`:    "72050d0000c07f",
		`{"big":18446744073709551615}`: "79ffffffffffffffff",
		`{"nothing":null}`:             "",
	} {
		got, err := s.Encode([]int{0}, []byte(value))
		if err != nil || hex.EncodeToString(got) != want {
			t.Errorf("%s: %x, %v; want %s", value, got, err, want)
		}
	}
}

// TestEncodeErrors checks that an error includes the path of the value and what was expected.
func TestEncodeErrors(t *testing.T) {
	s, err := Parse(thingProto, "syntax = 'proto2'; message Old { required int32 id = 1; }")
	if err != nil {
		t.Fatal(err)
	}
	for value, want := range map[string]string{
		`7`:                            "expected an object for a.b.Thing, got 7",
		`{"lineCount":2147483648}`:     "lineCount: expected an int32, got 2147483648",
		`{"line_count":true}`:          "line_count: expected an int32, got true",
		`{"lines":7}`:                  "lines: a.b.Thing has no such field",
		`{"s":"a","short":"b"}`:        "short: a.b.Thing has no such field, or the field is set twice",
		`{"yes":true,"text":"a"}`:      "text: conflicts with yes in the same oneof",
		`{"kind":"LOTS"}`:              `kind: expected one of NONE, SOME, MANY, FEW, got "LOTS"`,
		`{"loose":7}`:                  "loose: expected a list, got 7",
		`{"inners":[{},{"ratio":[]}]}`: "inners[1].ratio: expected a float, got a list",
		`{"raw":"€"}`:                  "raw: expected bytes in base64",
		`{"took":"1.5"}`:               "such as 1.5s",
		`{"at":"yesterday"}`:           "such as 2026-01-31T12:00:00Z",
		`{"by":{"yes":1}}`:             "by.yes: expected a bool",
		`{"big":-1}`:                   "big: expected a fixed64, got -1",
		`{"exact":1e999}`:              "exact: expected a double, got 1e999",
		`{"any":` + strings.Repeat("[", 150) + strings.Repeat("]", 150) + `}`: "deep",
	} {
		if got, err := s.Encode([]int{0}, []byte(value)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %x, %v; want %q", value, got, err, want)
		}
	}
	if s, err = Parse("syntax = 'proto2'; message Old { required int32 id = 1; }"); err != nil {
		t.Fatal(err)
	}
	if got, err := s.Encode([]int{0}, []byte(`{}`)); err == nil || !strings.Contains(err.Error(), "id: missing required field: expected an int32") {
		t.Errorf("a required field is missing: %x, %v", got, err)
	}
}

// TestExpandedMapEntries covers maps that a registry stores as explicit entry messages. Karapace omits the map_entry option.
func TestExpandedMapEntries(t *testing.T) {
	for _, c := range []struct{ fields, written string }{
		{"repeated .A.ByEntry by = 1; message ByEntry { option map_entry = true; string key = 1; int32 value = 2; }", `{"by":{"a":7}}`},
		{"repeated .A.OfShopEntry of_shop = 1; message OfShopEntry { string key = 1; int32 value = 2; }", `{"of_shop":{"a":7}}`},
		{"repeated Pair by = 1; message Pair { string key = 1; int32 value = 2; }", `{"by":[{"key":"a","value":7}]}`},
	} {
		s, err := Parse(`syntax = "proto3"; message A { ` + c.fields + " }")
		if err != nil {
			t.Fatal(err)
		}
		data, err := s.Encode([]int{0}, []byte(c.written))
		if err != nil {
			t.Fatal(err)
		}
		if text, err := s.JSON([]int{0}, data); err != nil || string(text) != c.written {
			t.Errorf("%x decodes to %s, %v; want %s", data, text, err, c.written)
		}
	}
}

// TestMessageNames checks that messages are found by name and that their indexes round-trip.
func TestMessageNames(t *testing.T) {
	s, err := Parse("package a.b; message One { message In { message Deep {} } } message Two { message In {} } message In {} message Deep {}")
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string][]int{
		"": {0}, "One": {0}, "a.b.Two": {1}, "Two.In": {1, 0}, "Deep": {3}, "In": {2}, "a.b.In": {2}, "In.Deep": {0, 0, 0}, "One.In.Deep": {0, 0, 0},
	} {
		got, err := s.Message(name)
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%q: %v, %v; want %v", name, got, err, want)
		}
		again, rest, err := Indexes(AppendIndexes(nil, want))
		if err != nil || !reflect.DeepEqual(again, want) || len(rest) > 0 {
			t.Errorf("%v decodes to %v, %x, %v", want, again, rest, err)
		}
	}
	if _, err := s.Message("Three"); err == nil || !strings.Contains(err.Error(), "one of a.b.One, a.b.One.In, a.b.One.In.Deep, a.b.Two") {
		t.Errorf("no such message: %v", err)
	}
}

// TestEditionsAreNotEncoded checks that encoding rejects editions. Their features can change the wire encoding, so consumers would ignore the fields.
func TestEditionsAreNotEncoded(t *testing.T) {
	compiled := base64.StdEncoding.EncodeToString([]byte("\x22\x03\x0a\x01A\x62\x08editions\x70\xe8\x07"))
	for _, text := range []string{`edition = "2023"; message A { A a = 1 [features.message_encoding = DELIMITED]; }`, compiled} {
		s, err := Parse(text)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := s.Message(""); !errors.Is(err, errEdition) {
			t.Errorf("%s: %v, %v", text, got, err)
		}
	}
}

// FuzzEncode checks that encoding never panics and that its output can be decoded.
func FuzzEncode(f *testing.F) {
	customer := file(f, "customer.proto")
	f.Add(file(f, "order.proto"), file(f, "order.json"))
	f.Add(thingProto, `{"any":{"a":[1,null,"b"]},"by":{"true":-1},"mask":"aB","loose":[1],"kind":"FEW","took":"-0.5s"}`)
	f.Fuzz(func(t *testing.T, schema, value string) {
		s, err := Parse(schema, customer)
		if err != nil {
			return
		}
		for i := range s.messages {
			data, err := s.Encode([]int{i}, []byte(value))
			if err != nil {
				continue
			}
			if _, err := s.JSON([]int{i}, data); err != nil {
				t.Errorf("message %d, %s: cannot decode %x: %v", i, value, data, err)
			}
		}
	})
}
