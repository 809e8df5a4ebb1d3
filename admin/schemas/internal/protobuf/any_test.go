package protobuf

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"
	_ "google.golang.org/protobuf/types/known/durationpb" // registers the type with protojson
)

func envelopeSchema(t *testing.T) *Schema {
	t.Helper()
	s, err := Parse(`syntax = "proto3"; package shop; message Envelope { google.protobuf.Any body = 1; google.protobuf.Api api = 2; }`,
		`syntax = "proto3"; package shop; message Sale { string till = 1; }`)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func envelope(t *testing.T, body *anypb.Any) []byte {
	t.Helper()
	data, err := proto.Marshal(body)
	if err != nil {
		t.Fatal(err)
	}
	return protowire.AppendBytes(protowire.AppendTag(nil, 1, protowire.BytesType), data)
}

func TestAnyRoundTrips(t *testing.T) {
	s := envelopeSchema(t)
	for text, body := range map[string]*anypb.Any{ // Google's library provides the missing values.
		`{}`: nil,
		`{"@type":"x/google.protobuf.SourceContext","file_name":"a"}`:                                   nil,
		`{"@type":"x/google.protobuf.Any","value":{"@type":"x/google.protobuf.Duration","value":"3s"}}`: nil,

		`{"@type":"type.googleapis.com/shop.Sale","till":"a"}`: {TypeUrl: "type.googleapis.com/shop.Sale", Value: []byte("\n\x01a")},
		`{"type_url":"x/shop.Unknown","value":"CgFh"}`:         {TypeUrl: "x/shop.Unknown", Value: []byte("\n\x01a")},
		`{"type_url":"x/shop.Sale","value":"CgJh"}`:            {TypeUrl: "x/shop.Sale", Value: []byte("\n\x02a")},
	} {
		if body == nil {
			body = &anypb.Any{}
			if err := protojson.Unmarshal([]byte(text), body); err != nil {
				t.Fatal(err)
			}
		}
		text, data := `{"body":`+text+`}`, envelope(t, body)
		if got, err := s.JSON([]int{0}, data); err != nil || string(got) != text {
			t.Errorf("decoded %s, %v; want %s", got, err, text)
		}
		if got, err := s.Encode([]int{0}, []byte(text)); err != nil || !bytes.Equal(got, data) {
			t.Errorf("%s: encoded %q, %v; want %q", text, got, err, data)
		}
	}
	if _, err := s.Encode([]int{0}, []byte(`{"body":{"@type":"x/Unknown"}}`)); err == nil || !strings.HasPrefix(err.Error(), "body.@type: expected") {
		t.Errorf("unknown type: got %v", err)
	}
}

func TestAnyCountsTowardDepthLimit(t *testing.T) {
	var data []byte
	for range maxDepth {
		data = envelope(t, &anypb.Any{TypeUrl: "x/shop.Envelope", Value: data})
	}
	if _, err := envelopeSchema(t).JSON([]int{0}, data); !errors.Is(err, errDeep) {
		t.Errorf("got %v, want %v", err, errDeep)
	}
}

func TestBuiltInTypesNeedNoReference(t *testing.T) {
	for prefix, names := range map[string]string{
		"google.type.": "CalendarPeriod Color Date DateTime TimeZone DayOfWeek Decimal Expr Fraction Interval LatLng LocalizedText Money Month " +
			"PhoneNumber PostalAddress Quaternion TimeOfDay",
		".google.protobuf.": "Api Type Syntax SourceContext FileDescriptorSet FieldDescriptorProto.Type",
		"confluent.":        "Meta type.Decimal type.Variant",
	} {
		for name := range strings.FieldsSeq(names) {
			if _, err := Parse(`syntax = "proto3"; message A { ` + prefix + name + ` a = 1; }`); err != nil {
				t.Error(err)
			}
		}
	}
}
