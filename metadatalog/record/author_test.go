package record

import (
	"reflect"
	"strings"
	"testing"

	"kvorum/protocol/owntag"
)

// TestAuthor checks that an author survives encoding, and that a NoOpRecord without a valid author field has no author.
func TestAuthor(t *testing.T) {
	a := &Author{Principal: "User:alice", Client: "10.1.2.3", Forwarder: "10.1.0.7", ClientID: strings.Repeat("ä", 400), Request: 20005, Records: 70_000}
	value, err := Message{Record: a.NoOp()}.Append(nil)
	if err != nil {
		t.Fatal(err)
	}
	m, err := Decode(value)
	if err != nil {
		t.Fatal(err)
	}
	want := *a
	want.ClientID = strings.Repeat("ä", maxAuthorText/2) + "..."
	if got := m.Record.(*NoOpRecord).Author(); !reflect.DeepEqual(got, &want) {
		t.Errorf("got author %+v, want %+v", got, want)
	}
	newer := &NoOpRecord{UnknownTags: []TaggedField{{1, []byte{9}}, {owntag.Author, append(a.NoOp().UnknownTags[0].Data, 1, 2, 3)}}}
	if got := newer.Author(); got == nil || got.Records != a.Records {
		t.Errorf("with trailing bytes: got author %+v", got)
	}
	for name, none := range map[string]*NoOpRecord{
		"none": {}, "another field": {UnknownTags: []TaggedField{{1, []byte{9}}}}, "corrupt field": {UnknownTags: []TaggedField{{owntag.Author, []byte{200}}}},
	} {
		if got := none.Author(); got != nil {
			t.Errorf("%s: %+v", name, got)
		}
	}
}
