package main

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509/pkix"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"kvorum/broker/kvorumtest"
	"kvorum/cmd/kvorum/internal/clitest"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/internal/testcert"
)

// TestConsoleOverHTTPS checks HTTPS, which some OIDC providers require for redirect URLs. It also checks that a renewed certificate is used without a
// restart.
func TestConsoleOverHTTPS(t *testing.T) {
	broker, dir, authority := kvorumtest.Start(t), t.TempDir(), testcert.New(t, "authority")
	both := filepath.Join(dir, "localhost.pem")
	issue := func(name string) string {
		return string(testcert.PEM(t, authority.Issue(t, pkix.Name{CommonName: name}, time.Hour)))
	}
	clitest.WriteFile(t, both, issue("first"))
	for _, c := range []struct{ words, wrong string }{
		{"--tls-key " + both, "requires a certificate file in --tls-cert"},
		{"--tls-cert " + filepath.Join(dir, "none.pem"), "none.pem"},
		{"--tls-cert " + both + " --tls-key " + filepath.Join(dir, "none.pem"), "none.pem"},
	} {
		if r := kvorum(t, append([]string{"console", "-b", broker}, strings.Fields(c.words)...)...); r.code == exit.OK || !strings.Contains(r.stderr, c.wrong) {
			t.Errorf("%s: got %+v, want %q", c.words, r, c.wrong)
		}
	}

	ctx, stop := context.WithCancel(t.Context())
	reported, to := io.Pipe()
	ended := make(chan int, 1)
	var stderr bytes.Buffer
	go func() {
		ended <- run(ctx, []string{"console", "-b", broker, "--port", "0", "--tls-cert", both}, strings.NewReader(""), to, &stderr)
		_ = to.Close() // closing a pipe cannot fail
	}()
	defer func() {
		stop()
		if code := <-ended; code != exit.OK {
			t.Errorf("the console exited with status %d: %s", code, &stderr)
		}
	}()
	address, err := bufio.NewReader(reported).ReadString('\n')
	if err != nil || !strings.HasPrefix(address, "https://") {
		t.Fatalf("the console printed %q, %v", address, err)
	}
	host, token, _ := strings.Cut(strings.TrimSpace(address), "?token=")
	for _, name := range []string{"first", "renewed"} {
		if name == "renewed" {
			clitest.WriteFile(t, both, issue(name))
		}
		client := http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: authority.Pool()}, DisableKeepAlives: true}}
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, host+"api/v1/topics", nil)
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("Authorization", "Bearer "+token)
		resp, err := client.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		if shown := resp.TLS.PeerCertificates[0].Subject.CommonName; resp.StatusCode != http.StatusOK || shown != name {
			t.Errorf("got status %d with certificate %q, want certificate %q", resp.StatusCode, shown, name)
		}
	}
}
