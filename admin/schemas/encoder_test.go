package schemas

import (
	"encoding/hex"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/sr"
	"github.com/twmb/franz-go/pkg/sr/srfake"
)

// newOrdersRegistry returns a fake registry that holds the order schemas.
func newOrdersRegistry(t *testing.T) (*Registry, *sr.Client) {
	t.Helper()
	fake := srfake.New()
	t.Cleanup(fake.Close)
	r := open(t, map[string]string{URLKey: fake.URL()})
	for _, s := range []struct {
		subject string
		schema  sr.Schema
	}{
		{"customer", sr.Schema{Schema: `{"type":"record","name":"Customer","namespace":"shop","fields":[{"name":"name","type":"string"}]}`}},
		{"orders-key", sr.Schema{Schema: `"string"`}},
		{"orders-value", sr.Schema{Schema: `{"type":"record","name":"Order","fields":[{"name":"id","type":"int"}]}`}},
		{"orders-value", sr.Schema{Schema: `{"type":"record","name":"Order","fields":[{"name":"id","type":"int"},` +
			`{"name":"by","type":["null","shop.Customer"],"default":null}]}`,
			References: []sr.SchemaReference{{Name: "shop.Customer", Subject: "customer", Version: 1}}}},
		{"customer.json", sr.Schema{Type: sr.TypeJSON, Schema: `{"definitions":{"name":{"type":"string"}}}`}},
		{"json-value", sr.Schema{Type: sr.TypeJSON, Schema: `{"properties":{"name":{"$ref":"customer.json#/definitions/name"}}}`,
			References: []sr.SchemaReference{{Name: "customer.json", Subject: "customer.json", Version: 1}}}},
	} {
		if _, err := r.client.CreateSchema(t.Context(), s.subject, s.schema); err != nil {
			t.Fatal(err)
		}
	}
	return r, r.client
}

// TestEncodingMatchesConfluent checks that, apart from the schema ID, keys and values are byte-identical to the output of Confluent's serializers.
func TestEncodingMatchesConfluent(t *testing.T) {
	text, err := os.ReadFile("testdata/confluent.json")
	if err != nil {
		t.Fatal(err)
	}
	var cases []struct{ Type, Schema, Message, Value, Data string }
	if err := json.Unmarshal(text, &cases); err != nil || len(cases) == 0 {
		t.Fatal(err)
	}
	r, _ := newOrdersRegistry(t)
	for _, c := range cases {
		file := map[string]string{"AVRO": "a.avsc", "PROTOBUF": "a.proto", "JSON": "a.json"}[c.Type]
		e, err := r.Encoder(t.Context(), &Choice{Subject: c.Type + c.Schema[:8], File: file, Text: c.Schema, Register: true, Message: c.Message}, "", false)
		if err == nil {
			err = r.Register(t.Context(), e)
		}
		if err != nil {
			t.Fatal(err)
		}
		got, err := e.Encode([]byte(c.Value))
		if err != nil {
			t.Fatal(err)
		}
		if hex.EncodeToString(got[5:]) != c.Data[10:] {
			t.Errorf("%s %s\ngot  %x\nwant %s", c.Type, c.Value, got[5:], c.Data[10:])
		}
		seen, note := r.Decode(t.Context(), got, nil)
		if note.Problem != "" || !json.Valid(seen) {
			t.Errorf("%s decodes to %s, %+v", c.Value, seen, note)
		}
	}
}

func TestEncoder(t *testing.T) {
	r, client := newOrdersRegistry(t)
	const file = `{"type":"record","name":"New","fields":[{"name":"id","type":"int"}]}`
	for _, c := range []struct {
		choice, message string
		topic           string
		key             bool
		value, want     string // want is the decoded value or the error.
	}{
		{"topic", "", "orders", false, `{"id":7,"by":{"name":"Al"}}`, `{"id":7,"by":{"name":"Al"}}`},
		{"topic", "", "orders", true, `customer-7`, `"customer-7"`},
		{"orders-value:1", "", "x", false, `{"id":7}`, `{"id":7}`},
		{"orders-value:latest", "", "x", false, `{"id":7}`, `{"id":7,"by":null}`},
		{"3", "", "x", false, `{"id":7}`, `{"id":7}`},
		{"json-value", "", "x", false, ` {"name": "x"}`, `{"name":"x"}`},
		{"json-value", "", "x", false, `{"name": 7}`, `name: expected type string, got 7`},
		{"topic", "", "carts", false, `{}`, "subject carts-value: Subject 'carts-value' not found."},
		{"orders-value:9", "", "x", false, `{}`, "subject orders-value: Version 9 not found."},
		{"99", "", "x", false, `{}`, "schema 99: Schema 99 not found"},
		{"orders-value", "Order", "x", false, `{}`, "applies only to Protobuf"},
		{"@new.avsc", "", "new", false, `{}`, "new.avsc is not registered under new-value"},
		{"@new.txt", "", "new", false, `{}`, "unknown file extension: use .avsc"},
	} {
		choice, err := ParseChoice(c.choice)
		if err != nil {
			t.Fatal(err)
		}
		choice.Message, choice.Text = c.message, file
		var got []byte
		e, err := r.Encoder(t.Context(), &choice, c.topic, c.key)
		if err == nil {
			if got, err = e.Encode([]byte(c.value)); err == nil {
				got, _ = r.Decode(t.Context(), got, nil)
			}
		}
		if err != nil {
			got = []byte(err.Error())
		}
		if !strings.Contains(string(got), c.want) {
			t.Errorf("%s for %s: %s, want %s", c.choice, c.topic, got, c.want)
		}
	}
	// A schema file is registered only when Register is called.
	choice := Choice{Version: -1, File: "new.avsc", Text: file, Register: true}
	for _, dryRun := range []bool{true, false} {
		e, err := r.Encoder(t.Context(), &choice, "new", false)
		if err == nil && !dryRun {
			err = r.Register(t.Context(), e)
		}
		if err != nil {
			t.Fatal(err)
		}
		data, err := e.Encode([]byte(`{"id":7}`))
		if err != nil {
			t.Fatal(err)
		}
		if text, err := e.Decode(data); err != nil || string(text) != `{"id":7}` {
			t.Errorf("%s, %v", text, err)
		}
		if _, err = client.SchemaByVersion(t.Context(), "new-value", -1); (err != nil) != dryRun {
			t.Errorf("dry run: %t, registered: %v", dryRun, err)
		}
	}
	gone := open(t, map[string]string{URLKey: "http://127.0.0.1:1"})
	if _, err := gone.Encoder(t.Context(), &Choice{Version: -1}, "orders", false); err == nil || !strings.HasPrefix(err.Error(),
		"subject orders-value: the schema registry is unreachable: dial tcp 127.0.0.1:1") {
		t.Errorf("unreachable registry: got %v", err)
	}
	for status, want := range map[int]string{
		http.StatusUnauthorized: "subject orders-value: the schema registry denied access: Unauthorized; check the credentials in basic.auth.user.info",
		http.StatusBadGateway:   "subject orders-value: the schema registry returned status 502",
	} {
		proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "<html>", status) }))
		t.Cleanup(proxy.Close)
		if _, err := open(t, map[string]string{URLKey: proxy.URL}).Encoder(t.Context(), &Choice{Version: -1}, "orders", false); err == nil ||
			err.Error() != want {
			t.Errorf("proxy status %d: got %v, want %s", status, err, want)
		}
	}
	choice.Message = "Order"
	if _, err := r.Encoder(t.Context(), &choice, "wrong", false); err == nil || !strings.Contains(err.Error(), "new.avsc: the schema type is AVRO") {
		t.Errorf("message name with an Avro schema: got %v", err)
	}
	if _, err := client.SchemaByVersion(t.Context(), "wrong-value", -1); err == nil {
		t.Error("an unusable schema was registered")
	}
	choice.Text, choice.Message = `{"type":"recodr"}`, ""
	if _, err := r.Encoder(t.Context(), &choice, "bad", false); err == nil || !strings.Contains(err.Error(), "new.avsc: ") {
		t.Errorf("invalid schema file: got %v", err)
	}
}

func TestParseChoice(t *testing.T) {
	for text, want := range map[string]Choice{
		"topic": {Version: -1}, "17": {ID: 17, Version: -1}, "a": {Subject: "a", Version: -1}, "a:b": {Subject: "a:b", Version: -1},
		"a:3": {Subject: "a", Version: 3}, ":.ctx:a:latest": {Subject: ":.ctx:a", Version: -1}, "@a.proto": {File: "a.proto", Version: -1},
	} {
		if got, err := ParseChoice(text); err != nil || got != want {
			t.Errorf("%s: %+v, %v; want %+v", text, got, err, want)
		}
	}
	for _, text := range []string{"", "@", "0", "-3", "4294967296"} {
		if got, err := ParseChoice(text); err == nil {
			t.Errorf("%q: %+v", text, got)
		}
	}
}
