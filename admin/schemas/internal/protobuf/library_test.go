package protobuf

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/dynamicpb"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/fieldmaskpb"
	"google.golang.org/protobuf/types/known/structpb"
	"google.golang.org/protobuf/types/known/timestamppb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"kvorum/admin/schemas/internal/jsontext"
)

func mustParse(t *testing.T, text string, references ...string) *Schema {
	t.Helper()
	s, err := Parse(text, references...)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// TestProtojsonExceedsOutputBound shows why decode.go writes JSON itself. protojson returns only complete output, however large it is.
func TestProtojsonExceedsOutputBound(t *testing.T) {
	s := mustParse(t, "message A { repeated A "+strings.Repeat("a", 10_000)+" = 1; }")
	data, m := bytes.Repeat([]byte{0x0a, 0}, 1700), dynamicpb.NewMessage(s.messages[0].MessageDescriptor)
	if err := proto.Unmarshal(data, m); err != nil {
		t.Fatal(err)
	}
	if text, err := (protojson.MarshalOptions{EmitDefaultValues: true}).Marshal(m); len(text) <= jsontext.MaxBytes {
		t.Errorf("protojson wrote %d bytes, %v", len(text), err)
	}
	if _, err := s.JSON([]int{0}, data); !errors.Is(err, jsontext.ErrLong) {
		t.Errorf("got %v, want %v", err, jsontext.ErrLong)
	}
}

// TestProtojsonRejectsUnknownAny shows that protojson can neither print nor parse a value of TestAnyRoundTrips.
func TestProtojsonRejectsUnknownAny(t *testing.T) {
	if text, err := protojson.Marshal(&anypb.Any{TypeUrl: "x/shop.Unknown", Value: []byte("\n\x01a")}); err == nil {
		t.Errorf("protojson printed %s", text)
	}
	if protojson.Unmarshal([]byte(`{"type_url":"x/shop.Unknown","value":"CgFh"}`), &anypb.Any{}) == nil {
		t.Error("protojson parsed type_url and value")
	}
}

func TestRecordIsRejectedBeforeItExhaustsMemory(t *testing.T) {
	s := mustParse(t, "message A { repeated A a = 1; }")
	if _, err := s.JSON([]int{0}, bytes.Repeat([]byte{0x0a, 0}, maxMemory/messageBytes)); !errors.Is(err, errMemory) {
		t.Errorf("got %v, want %v", err, errMemory)
	}
}

func TestFileLimits(t *testing.T) {
	for text, want := range map[string]string{
		"option (a) = {" + strings.Repeat(`b: ">" /* > */ a <`, 100): "levels deep",
		"package " + strings.Repeat("a.", 100) + "a; message A {}":   "exceeds the limit of 1024 bytes or 50 levels",
		strings.Repeat(";", maxTokens+1):                             "tokens",
		strings.Repeat("/", maxTotalBytes):                           "16 MiB",
		"message A {} message A {}":                                  "defined twice",
	} {
		if _, err := Parse(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.80s: %v, want %q", text, err, want)
		}
	}
}

// TestLenientDecoding covers schemas and records that the libraries would reject, reorder or index differently by default.
func TestLenientDecoding(t *testing.T) {
	const proto3 = `syntax = "proto3"; `
	for _, c := range []struct {
		schema     string
		indexes    []int
		data, want string
	}{
		{proto3 + `message A { string s = 1 [(unknown) = {a: 1}]; }`, []int{0}, "0a01ff", "{\"s\":\"\ufffd\"}"},
		{proto3 + `message A { map<int32, bool> m = 1; }`, []int{0}, "0a0208020a020801", `{"m":{"2":false,"1":false}}`},
		{proto3 + `message A { map<int32, bool> m = 1; message B { int32 b = 1; } }`, []int{0, 0}, "", `{"b":0}`},
		{proto3 + `message A { Shared s = 1; }`, []int{0}, "0a020801", `{"s":{"b":1}}`},
		{`package google.protobuf; message Duration { string s = 1; }`, []int{0}, "0801", `"1s"`},
		{`edition = "2024"; import option "a.proto"; message A { reserved b; int32 a = 1; }`, []int{0}, "0801", `{"a":1}`},
	} {
		s := mustParse(t, c.schema, "message Shared { message Old {} }", "message Shared { int32 b = 1; }")
		if got, err := s.JSON(c.indexes, unhex(t, c.data)); err != nil || string(got) != c.want {
			t.Errorf("%s: got %s, %v; want %s", c.schema, got, err, c.want)
		}
	}
}

// TestProtojsonChangesFormats shows the differences that would remain with a size estimate and a resolver for unknown types. Each needs a pass over
// the message and its JSON, which is all that decode.go and encode.go do.
func TestProtojsonChangesFormats(t *testing.T) {
	for _, c := range []struct {
		library    proto.Message
		data, text string // data is empty if text is only an input form.
	}{
		{&fieldmaskpb.FieldMask{}, "0a03615f62", `{"paths":["a_b"]}`},
		{&structpb.Struct{}, "0a070a0162120220010a070a016112022001", `{"b":true,"a":true}`},
		{&structpb.Value{}, "11000000000000f87f", `"NaN"`},
		{&timestamppb.Timestamp{}, "0880d095ffbc31", `"1700000000000s"`},
		{&wrapperspb.StringValue{}, "0a01ff", "\"\ufffd\""},
		{&wrapperspb.DoubleValue{}, "0948afbc9af2d77a3e", `1e-07`},
		{&fieldmaskpb.FieldMask{}, "", `{"paths":["a_b"]}`},
		{&fieldmaskpb.FieldMask{}, "", `"a_b"`},
		{&wrapperspb.Int64Value{}, "", `"007"`},
		{&wrapperspb.DoubleValue{}, "", `"inf"`},
	} {
		s := mustParse(t, "package google.protobuf; message "+string(proto.MessageName(c.library).Name())+" {}")
		if c.data == "" {
			_, err := s.Encode([]int{0}, []byte(c.text))
			if libraryErr := protojson.Unmarshal([]byte(c.text), c.library); err != nil || libraryErr == nil {
				t.Errorf("%s: got %v, and %v from protojson; want only protojson to fail", c.text, err, libraryErr)
			}
			continue
		}
		if got, err := s.JSON([]int{0}, unhex(t, c.data)); err != nil || string(got) != c.text {
			t.Errorf("got %s, %v; want %s", got, err, c.text)
		}
		if proto.Unmarshal(unhex(t, c.data), c.library) == nil {
			if got, err := protojson.Marshal(c.library); err == nil && strings.ReplaceAll(string(got), " ", "") == c.text {
				t.Errorf("protojson also prints %s", got)
			}
		}
	}
}

// TestRegisteredFilesRemainReadable covers files that protocompile or protodesc reject by default.
func TestRegisteredFilesRemainReadable(t *testing.T) {
	for _, text := range []string{
		`enum F { UNKNOWN = 0; A = 1; service = 2; extend = 3; }`,
		`message B { A A = 1; E E = 2; message C { A a = 1; map<string, E> m = 2; } }`,
		`message B { int32 a_b = 1; int32 aB = 2; int32 c = 19001 [json_name = "aB"]; oneof o {} }`,
		`import "validate/validate.proto"; message B { string s = 1 [(validate.rules).string.pattern = "\d+]", (tags) = [X, Y],]; }`,
		`option (a) = [{a: b.C}, {(x.y): 1}]; option (doc) = "two` + "\n" + `lines"; // ` + "\xff\x00",
		`message B { reserved "a", "a"; extensions 4 to 2147483646; extend .A {} } service S { rpc Get(X) returns (Y) { option (a) = b.C; } }`,
		"message B {" + strings.Repeat(" ", 1<<20) + "}",
	} {
		s := mustParse(t, `syntax = "proto3"; enum E { UNKNOWN = 0; }
message A { repeated E e = 1 [(a) = {json_name: "x"}, packed /**/ = false, json_name = "n"]; }`+text)
		data, err := s.Encode([]int{0}, []byte(`{"n":["UNKNOWN"]}`))
		if err != nil || string(data) != "\x08\x00" {
			t.Errorf("%.80s: encoded %x, %v", text, data, err)
		}
		if got, err := s.JSON([]int{0}, data); err != nil || string(got) != `{"e":["UNKNOWN"]}` {
			t.Errorf("%.80s: decoded %s, %v", text, got, err)
		}
	}
}
