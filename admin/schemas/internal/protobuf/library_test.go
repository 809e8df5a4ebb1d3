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
		strings.Repeat(";", maxSourceBytes+1):                        "1 MiB",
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
