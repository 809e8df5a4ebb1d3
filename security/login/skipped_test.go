package login

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/internal/testkit/testcert"
)

func TestUnusableEntryIsLoggedOnce(t *testing.T) {
	var log strings.Builder
	SetLogger(slog.New(slog.NewTextHandler(&log, nil)))
	defer SetLogger(nil)
	ca, file := testcert.New(t, "ca"), filepath.Join(t.TempDir(), "bundle.pem")
	if err := os.WriteFile(file, append(ca.PEM(), "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n"...), 0o600); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		s, err := FromProperties(map[string]string{"security.protocol": "SSL", "ssl.truststore.location": file})
		if err != nil || !s.TLS("localhost").RootCAs.Equal(ca.Pool()) {
			t.Fatalf("the usable CA is not trusted: %v", err)
		}
	}
	if got := log.String(); strings.Count(got, file) != 1 || !strings.Contains(got, "certificate 2") {
		t.Errorf("got log %q, want one warning about certificate 2", got)
	}
}
