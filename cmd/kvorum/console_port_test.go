package main

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"crypto/x509/pkix"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"kvorum/cmd/kvorum/internal/clitest"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/internal/testkit/testcert"
)

// TestConsoleOverHTTPS checks HTTPS, which some OIDC providers require for redirect URLs. It also checks that a renewed certificate is used without a
// restart.
func TestConsoleOverHTTPS(t *testing.T) {
	t.Parallel()
	broker, dir, authority := sharedBroker(t), t.TempDir(), testcert.New(t, "authority")
	both := filepath.Join(dir, "localhost.pem")
	issue := func(name string) string {
		return string(testcert.PEM(t, authority.Issue(t, pkix.Name{CommonName: name}, time.Hour)))
	}
	clitest.WriteFile(t, both, issue("first"))
	empty := filepath.Join(dir, "empty.pem")
	clitest.WriteFile(t, empty, "")
	for _, c := range []struct{ words, wrong string }{
		{"--tls-key " + both, "requires a certificate file in --tls-cert"},
		{"--tls-cert " + filepath.Join(dir, "none.pem"), "none.pem"},
		{"--tls-cert " + both + " --tls-key " + filepath.Join(dir, "none.pem"), "none.pem"},
		{"--tls-cert " + empty + " --tls-key " + empty, "with --tls-key " + empty},
	} {
		if r := kvorum(t, append([]string{"console", "-b", broker}, strings.Fields(c.words)...)...); r.code == exit.OK || !strings.Contains(r.stderr, c.wrong) {
			t.Errorf("%s: got %+v, want %q", c.words, r, c.wrong)
		}
	}

	host, token := bareShell.serveConsole(t, "-b", broker, "--tls-cert", both)
	if !strings.HasPrefix(host, "https://") {
		t.Fatalf("the console printed %q", host)
	}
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

// serveConsole runs `kvorum console` on a free port until the test ends, and returns its URL and its access token.
func (sh shell) serveConsole(t *testing.T, args ...string) (url, token string) {
	t.Helper()
	reported, to := io.Pipe()
	ended := make(chan int, 1)
	var stderr bytes.Buffer
	go func() {
		ended <- run(t.Context(), append([]string{"console", "--port", "0"}, args...), sh.vars, strings.NewReader(""), to, &stderr)
		_ = to.Close() // closing a pipe cannot fail
	}()
	t.Cleanup(func() {
		if code := <-ended; code != exit.OK {
			t.Errorf("the console exited with status %d: %s", code, &stderr)
		}
	})
	address, err := bufio.NewReader(reported).ReadString('\n')
	if err != nil {
		t.Fatalf("the console printed %q, %v", address, err)
	}
	url, token, _ = strings.Cut(strings.TrimSpace(address), "?token=")
	return url, token
}

func TestConsoleNamesTheCluster(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	broker := sharedBroker(t)
	sh.done(t, "profile", "create", "staging", "-b", broker)
	for flags, name := range map[string]string{"--cluster-name eu-west": "eu-west", "": "staging", "-b " + broker: "kvorum"} {
		url, token := sh.serveConsole(t, strings.Fields(flags)...)
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url+"topics", nil)
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("Authorization", "Bearer "+token)
		resp, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(req)
		if err != nil {
			t.Fatal(err)
		}
		page, err := io.ReadAll(resp.Body)
		if resp.Body.Close(); err != nil || !strings.Contains(string(page), " · "+name+"</title>") {
			t.Errorf("with %q, the title does not name %s (%v):\n%s", flags, name, err, page)
		}
	}
}
