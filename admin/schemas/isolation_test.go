package schemas

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/sr"
)

// TestSchemasCannotLoadURLsOrFiles names a document that would change the result if a library loaded it.
func TestSchemasCannotLoadURLsOrFiles(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	for name, text := range map[string]string{"a.json": `{}`, "corrupt.json": `{`, "B": `message B {}`, "a.avsc": `"int"`} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { t.Errorf("got a request for %s", r.URL) }))
	defer server.Close()
	dir = filepath.ToSlash(dir)
	for _, base := range []string{server.URL + "/", "file://" + dir + "/", dir + "/", ""} {
		for _, c := range []struct {
			kind                sr.SchemaType
			schema, value, want string // want is empty if encoding succeeds.
		}{
			{sr.TypeJSON, `{"$ref":"BASE/a.json"}`, `1`, "cannot be resolved"},
			{sr.TypeJSON, `{"$id":"BASE/b.json","allOf":[{"$ref":"a.json"}]}`, `1`, "cannot be resolved"},
			{sr.TypeJSON, `{"$schema":"2020-12","$dynamicRef":"BASE/a.json"}`, `1`, "cannot be resolved"},
			{sr.TypeJSON, `{"$schema":"2019-09","$recursiveRef":"BASE/a.json"}`, `1`, "cannot be resolved"},
			{sr.TypeJSON, `{"$schema":"BASE/corrupt.json"}`, `1`, ""},
			{sr.TypeProtobuf, `import "BASE/B"; message A { optional B b = 1; }`, `{}`, "cannot resolve type"},
			{sr.TypeProtobuf, `message A { optional google.protobuf.Any a = 1; }`, `{"a":{"@type":"BASE/B"}}`, "expected the type URL"},
			{sr.TypeProtobuf, `message A { optional google.protobuf.Any a = 1; }`, `{"a":{"type_url":"BASE/B"}}`, ""},
			{sr.TypeAvro, `"BASE/a.avsc"`, `1`, "undefined type"},
		} {
			var e Encoder
			var data []byte
			err := e.read(t.Context(), &Registry{}, sr.Schema{Type: c.kind, Schema: strings.ReplaceAll(c.schema, "BASE/", base)}, "")
			if err == nil {
				data, err = e.Encode([]byte(strings.ReplaceAll(c.value, "BASE/", base)))
			}
			if err == nil {
				_, err = e.Decode(data)
			}
			if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
				t.Errorf("%s with base %q: got %v, want %q", c.schema, base, err, c.want)
			}
		}
	}
}
