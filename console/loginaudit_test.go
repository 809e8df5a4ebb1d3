package console

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"kvorum/broker/kvorumtest"
	"kvorum/config"
	"kvorum/internal/testkit/testwait"
)

func TestLoginsAreAuditedWithTheBrowsersAddress(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "audit.jsonl")
	c := startSecured(t, kvorumtest.Property("kvorum.audit.file", file), kvorumtest.Property("kvorum.audit.events", "authentication")).Config.Handler
	var events [][]string
	for password, outcome := range map[string]string{"a": "ok", "wrong": "failed"} {
		form := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "https://node/login", strings.NewReader("user=anna&password="+password))
		form.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		api := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "https://node/api/v1/topics", nil)
		api.SetBasicAuth("anna", password)
		for peer, r := range map[string]*http.Request{"192.0.2.1": form, "192.0.2.2": api} {
			r.RemoteAddr = peer + ":1"
			r.Header.Set("X-Forwarded-For", "192.0.2.9")
			c.ServeHTTP(httptest.NewRecorder(), r)
			events = append(events, []string{`"status_code":"` + outcome, "User:anna", `"kvorum-console peer=` + peer + `"`, `"src_endpoint":{"ip":"127.`})
		}
	}
	for _, parts := range events {
		testwait.Until(t, "an audit event with "+strings.Join(parts, " and "), func() bool {
			text, _ := os.ReadFile(file) // The first event creates the file.
			return slices.ContainsFunc(strings.Split(string(text), "\n"), func(line string) bool {
				return !slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(line, part) })
			})
		})
	}
}

func TestForwardedAddressesNeverReplaceThePeer(t *testing.T) {
	for _, try := range []struct{ origin, from, headers, want string }{
		{"", remotePeer, "10.0.0.1", "192.0.2.1"},
		{"", localPeer, "", "127.0.0.1"},
		{"", localPeer, "10.0.0.1:5000, ::ffff:10.0.0.2\n[2001:db8::1]:1", "127.0.0.1 forwarded-for=10.0.0.1,10.0.0.2,2001:db8::1"},
		{"https://ops.test", remotePeer, "10.0.0.1, unknown, fe80::1% peer=10.0.0.3", "192.0.2.1 forwarded-for=fe80::1"},
		{"", localPeer, strings.Repeat("10.0.0.1,", 99) + "10.0.0.2", "127.0.0.1 forwarded-for=" + strings.Repeat("10.0.0.1,", 8) + "10.0.0.2"},
	} {
		r := &http.Request{RemoteAddr: try.from, Header: http.Header{"X-Forwarded-For": strings.Split(try.headers, "\n")}}
		if got := New(Options{PublicURL: config.PublicURL{Origin: try.origin}}).loginClientID(r); got != "kvorum-console peer="+try.want {
			t.Errorf("%+v: got %q", try, got)
		}
	}
}
