package console

import (
	"crypto/tls"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"kvorum/admin"
)

// TestHostAndTransportChecks checks that an unauthenticated console rejects the host names of other sites, and that a console with login never
// accepts passwords in cleartext.
func TestHostAndTransportChecks(t *testing.T) {
	nowhere := admin.Access{Brokers: []string{"127.0.0.1:1"}, Timeout: time.Second}
	unauthenticated := New(Options{Access: nowhere, AllowAnonymous: true, AllowedHosts: []string{"kafka1.example.org", ""}})
	users := New(Options{Access: nowhere, Login: []string{"PLAIN"}})
	for _, try := range []struct {
		c          *Console
		from, host string
		tls        bool
		wrong      string // expected error; "" if allowed
	}{
		{unauthenticated, "10.0.0.9:1", "10.0.0.1:9094", false, ""},
		{unauthenticated, "10.0.0.9:1", "[fd00::1]:9094", false, ""},
		{unauthenticated, "10.0.0.9:1", "KAFKA1.example.org:9094", false, ""},
		{unauthenticated, "127.0.0.1:1", "localhost:9094", false, ""},
		{unauthenticated, "127.0.0.1:1", "rebound.example.com:9094", false, "another site"},
		{unauthenticated, "127.0.0.1:1", "localhost.example.com", false, "another site"},
		{unauthenticated, "10.0.0.9:1", "kafka.example.com", true, ""},
		{users, "127.0.0.1:1", "localhost:9094", false, ""},
		{users, "[::ffff:127.0.0.1]:1", "localhost:9094", false, ""},
		{users, "10.0.0.9:1", "10.0.0.1:9094", false, "without TLS"},
		{users, "10.0.0.9:1", "kafka.example.com", true, ""},
	} {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/assets/style.css", nil)
		r.RemoteAddr, r.Host = try.from, try.host
		if try.tls {
			r.TLS = &tls.ConnectionState{}
		}
		w := httptest.NewRecorder()
		try.c.ServeHTTP(w, r)
		if try.wrong == "" && w.Code != http.StatusOK || try.wrong != "" && (w.Code != http.StatusForbidden || !strings.Contains(w.Body.String(), try.wrong)) {
			t.Errorf("from %s to %s, TLS %t: %d %s", try.from, try.host, try.tls, w.Code, w.Body)
		}
	}
}
