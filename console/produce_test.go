package console

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/sr"
	"github.com/twmb/franz-go/pkg/sr/srfake"

	"kvorum/admin/schemas"
)

// TestProduceWithSchema produces JSON with a schema, and checks that the plan shows the value as a consumer would decode it.
func TestProduceWithSchema(t *testing.T) {
	t.Parallel()
	c, s := open(t)
	registry := srfake.New()
	t.Cleanup(registry.Close)
	registry.SeedSchema("orders-value", 1, 7, sr.Schema{Schema: `{"type":"record","name":"Order","fields":[{"name":"id","type":"int"},` +
		`{"name":"by","type":["null","string"],"default":null}]}`})
	p := &apiClient{t, c, s}
	if status, _, text := p.post("/topics/orders/produce", url.Values{"value": {`{"id":1}`}, "value_schema": {"topic"}}); status != http.StatusBadRequest ||
		!strings.Contains(text, "no schema registry") {
		t.Errorf("without a registry: %d %s", status, text)
	}
	options := c.options
	var err error
	if options.Access.Schemas, err = schemas.Open(map[string]string{schemas.URLKey: registry.URL()}); err != nil {
		t.Fatal(err)
	}
	c = New(options)
	s = httptest.NewServer(c)
	t.Cleanup(s.Close)
	p = &apiClient{t, c, s}
	shown := p.do("/topics/orders/produce", url.Values{"value": {`{"id":1}`}, "key": {"k"}, "value_schema": {"topic"}, "partition": {"1"}})
	if got := shown.Steps[0]; got.What != "value encoded with schema 7 (orders-value, version 1)" || *got.After != `{"id":1,"by":null}` {
		t.Errorf("%s: %s", got.What, *got.After)
	}
	if _, text := get(t, s, "/api/v1/topics/orders/records?partition=1", c.Token()); !strings.Contains(text, `"value_schema":"7"`) {
		t.Errorf("got record %s", text)
	}
	for choice, want := range map[string]string{"topic": "value: id: expected an int", "@a.avsc": "register the schema", "nix": "Subject 'nix' not found"} {
		status, _, text := p.post("/topics/orders/produce", url.Values{"value": {`{"id":"1"}`}, "value_schema": {choice}})
		if status != http.StatusBadRequest || !strings.Contains(text, want) {
			t.Errorf("%s: %d %s, want %q", choice, status, text, want)
		}
	}
	if _, text := get(t, s, "/topics/orders/records", c.Token()); !strings.Contains(text, `name="value_schema"`) {
		t.Error("the form has no schema field")
	}
}

func TestKeylessRecordForCompactedTopicFailsBeforeThePreview(t *testing.T) {
	t.Parallel()
	u := newRestrictedUser(t)
	u.applied(u.boss.CreateTopic(t.Context(), 1, 1, map[string]*string{"cleanup.policy": new("compact,delete")}, "customers"))
	u.allow(kadm.OpAll, kadm.NewACLs().Topics("customers"))
	for key, want := range map[string]int{"": http.StatusBadRequest, "k": http.StatusOK} {
		status, text := post(t, u.server, "/api/v1/topics/customers/produce", url.Values{"key": {key}, "value": {"x"}},
			func(r *http.Request) { r.SetBasicAuth("anna", "a") })
		if status != want || strings.Contains(text, "needs a key") != (key == "") {
			t.Errorf("key %q: %d %s", key, status, text)
		}
	}
}
