package schemas

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

const guid = "89791762-2336-4186-9674-299b90a802e2"

// responses holds the registry's responses by path, in the format that Confluent documents.
var responses = map[string]map[string]any{
	"/schemas/ids/1": {"schema": `{"type":"record","name":"Order","fields":[{"name":"id","type":"long"},{"name":"by","type":"shop.Customer"}]}`,
		"references": []any{map[string]any{"name": "shop.Customer", "subject": "customer", "version": 3}}},
	"/subjects/customer/versions/3": {"subject": "customer", "version": 3, "id": 11, "deleted": true, // a soft-deleted reference
		"schema": `{"type":"record","name":"Customer","namespace":"shop","fields":[{"name":"name","type":"string"}]}`},
	"/schemas/ids/2":         {"schemaType": "PROTOBUF", "schema": `syntax = "proto3"; message A { string a = 1; } message B { int32 b = 1; }`},
	"/schemas/ids/3":         {"schemaType": "JSON", "schema": `{"type":"object"}`},
	"/schemas/ids/4":         {"schemaType": "XML", "schema": `<order/>`},
	"/schemas/ids/5":         {"schema": `{"type":"recodr"}`},
	"/schemas/guids/" + guid: {"guid": guid, "schemaType": "PROTOBUF", "schema": `syntax = "proto3"; message A { string a = 1; }`},
}

// mock starts a registry that requires basic authentication. The response for schema 66 never ends, and the response for schema 67 never starts.
func mock(t *testing.T, requests *atomic.Int32) string {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		if user, password, _ := r.BasicAuth(); user != "reader" || password != "of:schemas" {
			w.WriteHeader(http.StatusUnauthorized)
			fmt.Fprint(w, `{"error_code":401,"message":"Unauthorized"}`)
			return
		}
		switch response := responses[r.URL.Path]; {
		case r.URL.Path == "/schemas/ids/66":
			for r.Context().Err() == nil {
				if _, err := w.Write(make([]byte, 64<<10)); err != nil {
					return
				}
			}
		case r.URL.Path == "/schemas/ids/67":
			<-r.Context().Done()
		case response == nil, response["deleted"] == true && r.URL.Query().Get("deleted") != "true":
			w.WriteHeader(http.StatusNotFound)
			fmt.Fprint(w, `{"error_code":40403,"message":"Schema not found"}`)
		default:
			if err := json.NewEncoder(w).Encode(response); err != nil {
				t.Error(err)
			}
		}
	}))
	t.Cleanup(server.Close)
	return server.URL
}

func open(t *testing.T, properties map[string]string) *Registry {
	t.Helper()
	r, err := Open(properties)
	if err != nil || r == nil {
		t.Fatalf("%v, %v", r, err)
	}
	return r
}

func asReader(url string) map[string]string {
	return map[string]string{"schema.registry.url": url, "basic.auth.credentials.source": "USER_INFO", "basic.auth.user.info": "reader:of:schemas"}
}

func TestDecode(t *testing.T) {
	var requests atomic.Int32
	r := open(t, asReader(mock(t, &requests)))
	bytes := "\x89\x79\x17\x62\x23\x36\x41\x86\x96\x74\x29\x9b\x90\xa8\x02\xe2"
	for _, c := range []struct {
		value   string
		header  string // empty if there is no header
		want    string
		schema  string
		problem string // substring of the error; the value must be unchanged
	}{
		{value: "\x00\x00\x00\x00\x01\x0e\x04Al", want: `{"id":7,"by":{"name":"Al"}}`, schema: "1"},
		{value: "\x00\x00\x00\x00\x02\x00\x0a\x02hi", want: `{"a":"hi"}`, schema: "2"},
		{value: "\x00\x00\x00\x00\x02\x02\x02\x08\x05", want: `{"b":5}`, schema: "2"},
		{value: "\x00\x00\x00\x00\x03{\"a\": 1}", want: `{"a": 1}`, schema: "3"},
		{value: "\x0e\x04Al", header: "\x00\x00\x00\x00\x01", want: `{"id":7,"by":{"name":"Al"}}`, schema: "1"},
		{value: "\x0a\x02hi", header: "\x01" + bytes + "\x00", want: `{"a":"hi"}`, schema: guid},
		{value: "text"},
		{value: "\x00\x00\x00\x00\x00\x00\x00\x07"}, // an 8-byte integer
		{value: "\x00\x00\x00\x00\x01\x0e", schema: "1", problem: "unexpected end of data"},
		{value: "\x00\x00\x00\x00\x03{", schema: "3", problem: "not valid JSON"},
		{value: "\x00\x00\x00\x00\x04x", schema: "4", problem: "XML"},
		{value: "\x00\x00\x00\x00\x05x", schema: "5", problem: "recodr"},
		{value: "\x00\x00\x00\x00\x09x", schema: "9", problem: "Schema not found"},
	} {
		for range 2 {
			got, note := r.Decode(t.Context(), []byte(c.value), []byte(c.header))
			want := c.want
			if want == "" {
				want = c.value
			}
			if string(got) != want || note.Schema != c.schema || !strings.Contains(note.Problem, c.problem) || (c.problem == "") != (note.Problem == "") {
				t.Errorf("%q: %q, %+v; want %q, %q, %q", c.value, got, note, want, c.schema, c.problem)
			}
		}
	}
	if n := requests.Load(); n != 8 {
		t.Errorf("got %d registry requests, want 8 (7 schemas and a reference)", n)
	}
	if got, note := r.Decode(t.Context(), nil, []byte("\x00\x00\x00\x00\x01")); got != nil || note != (Note{}) {
		t.Errorf("null decodes to %q, %+v", got, note)
	}
}

// TestRegistryFailures checks that a misbehaving registry costs bounded time and memory, and receives only one request.
func TestRegistryFailures(t *testing.T) {
	var requests atomic.Int32
	url := mock(t, &requests)
	problem := func(r *Registry, id byte) string {
		_, note := r.Decode(t.Context(), []byte{0, 0, 0, 0, id, 'x'}, nil)
		return note.Problem
	}
	for _, c := range []struct {
		ids        []byte
		properties map[string]string
		want       string
	}{
		{[]byte{66, 66}, asReader(url), "exceeds the limit of 4 MiB"},
		{[]byte{67, 67, 2}, asReader(url), context.DeadlineExceeded.Error()},
		{[]byte{1, 1, 2}, map[string]string{"schema.registry.url": url}, "Unauthorized"},
	} {
		r := open(t, c.properties)
		if c.ids[0] == 67 {
			r.timeout = 50 * time.Millisecond
		}
		before := requests.Load()
		for _, id := range c.ids {
			if msg := problem(r, id); !strings.Contains(msg, c.want) {
				t.Errorf("schema %d: %q, want %q", id, msg, c.want)
			}
		}
		if n := requests.Load() - before; n != 1 {
			t.Errorf("schema %d: got %d requests, want 1", c.ids[0], n)
		}
	}
	r := open(t, asReader(url))
	for id := range byte(maxFailures) {
		problem(r, 100+id)
	}
	if msg := problem(r, 1); !strings.Contains(msg, "100 other schema IDs were not found") {
		t.Errorf("after many unknown IDs: got %q", msg)
	}
}

func TestOpen(t *testing.T) {
	if r, err := Open(map[string]string{"basic.auth.user.info": "a:b"}); r != nil || err != nil {
		t.Errorf("without a URL: got %v, %v", r, err)
	}
	for _, c := range []struct{ key, value, want string }{
		{"schema.registry.url", "ftp://me:secret@registry", "ftp://me:xxxxx@registry"},
		{"schema.registry.url", "http://me:secret@ registry", "invalid URL"},
		{"basic.auth.user.info", "reader", "USER:PASSWORD"},
		{"schema.registry.ssl.truststore.location", "/none/there", "/none/there"},
	} {
		properties := map[string]string{"schema.registry.url": "registry:8081,https://other:8081"}
		properties[c.key] = c.value
		if _, err := Open(properties); err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s=%s: %v, want %q", c.key, c.value, err, c.want)
		}
	}
}

func TestUnsupportedAuthenticationAffectsOnlyRecordsWithSchemas(t *testing.T) {
	var requests atomic.Int32
	for key, source := range map[string]string{basicSource: "SASL_INHERIT", prefix + bearerSource: "OAUTHBEARER"} {
		r := open(t, map[string]string{URLKey: mock(t, &requests), key: source})
		if got, note := r.Decode(t.Context(), []byte("plain"), nil); string(got) != "plain" || note != (Note{}) {
			t.Errorf("%s: a plain record decodes to %q, %+v", source, got, note)
		}
		if _, note := r.Decode(t.Context(), []byte("\x00\x00\x00\x00\x03{}"), nil); !strings.Contains(note.Problem, source) {
			t.Errorf("%s: a record with a schema has the note %+v", source, note)
		}
		if _, err := r.Encoder(t.Context(), &Choice{ID: 3}, "orders", false); err == nil || !strings.Contains(err.Error(), source) {
			t.Errorf("%s: Encoder returned %v", source, err)
		}
	}
	if n := requests.Load(); n != 0 {
		t.Errorf("got %d unauthenticated requests", n)
	}
}
