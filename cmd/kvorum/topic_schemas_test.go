package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/broker/kvorumtest"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/server"
	"kvorum/node"
)

// TestConsumeBySchema consumes records whose schema is in the registry, and a record whose schema is not.
func TestConsumeBySchema(t *testing.T) {
	t.Parallel()
	broker := kvorumtest.Start(t)
	registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if user, _, _ := r.BasicAuth(); r.URL.Path != "/schemas/ids/258" || user != "reader" {
			w.WriteHeader(http.StatusNotFound)
			fmt.Fprint(w, `{"error_code":40403,"message":"Schema not found"}`)
			return
		}
		fmt.Fprint(w, `{"schema":"{\"type\":\"record\",\"name\":\"Order\",\"fields\":[{\"name\":\"id\",\"type\":\"int\"}]}"}`)
	}))
	defer registry.Close()
	config := filepath.Join(t.TempDir(), "client.properties")
	text := "schema.registry.url=" + registry.URL + "\nbasic.auth.credentials.source=USER_INFO\nbasic.auth.user.info=reader:secret\n"
	if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	input := "\x00\x00\x00\x01\x02\x0e\n\x00\x00\x00\x01\x02\x10\n\x00\x00\x00\x01\x03\x0e\nplain\n"
	if r := kvorumReads(t, input, "topic", "produce", "orders", "--allow-auto-topic-creation", "-b", broker); r.code != exit.OK {
		t.Fatal(r)
	}
	for _, c := range []struct{ words, stdout, stderr string }{
		{"-f %v\\n --command-config " + config, "{\"id\":7}\n{\"id\":8}\n\x00\x00\x00\x01\x03\x0e\nplain\n",
			"orders-0, offset 2: printed without decoding: schema 259: Schema not found"},
		{"--filter value.id=8 -f %o\\n --command-config " + config, "1\n", ""},
		{"-p 0 -o 2:3 --command-config " + config, `"value_schema":"259","value_problem":"schema 259: Schema not found"`, ""},
		{"-f %v\\n --filter value=plain", "plain\n", ""},
		{"-f %o\\n --registry " + registry.URL + "/v1 --command-config " + config, "0\n1\n2\n3\n", "schema 258: Schema not found"},
	} {
		r := kvorum(t, append(strings.Fields("topic consume orders -o :end -b "+broker), strings.Fields(c.words)...)...)
		if r.code != exit.OK || !strings.Contains(r.stdout, c.stdout) || !strings.Contains(r.stderr, c.stderr) {
			t.Errorf("%s: got %+v, want %q and %q", c.words, r, c.stdout, c.stderr)
		}
	}
	if r := kvorum(t, "topic", "consume", "orders", "-b", broker, "--registry", "ftp://registry"); r.code != exit.Failure || !strings.Contains(r.stderr, "http") {
		t.Errorf("an invalid registry URL: %+v", r)
	}
	pages, err := server.NewConsole(&node.ConsoleAccess{Brokers: func() []string { return []string{broker} }, Registry: config})
	if err != nil {
		t.Fatal(err)
	}
	page := httptest.NewRecorder()
	pages.ServeHTTP(page, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "http://127.0.0.1/topics/orders/records", nil))
	for _, want := range []string{"{&#34;id&#34;:8}", "not decoded: schema 259: Schema not found"} {
		if !strings.Contains(page.Body.String(), want) {
			t.Errorf("%s not found in the node's console: %d, %s", want, page.Code, page.Body)
		}
	}
}
