package main

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	tlscmd "kvorum/cmd/kvorum/internal/cmd/tls"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/security/stores"
)

// TestCertificatesOfACluster creates CAs and certificates. It checks that each file has the format that its config expects, that only the owner can
// read private keys, and that existing files are not overwritten.
func TestCertificatesOfACluster(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	created := runTLS(t, "init", "--dir", dir)
	if len(created) != 4 {
		t.Errorf("init created %+v", created)
	}
	created = append(created, runTLS(t, "issue", "--dir", dir, "--node", "1@10.0.0.1,2@10.0.0.2,1@node1.example", "--broker", "4@b.example",
		"--client", "orders")...)
	for _, f := range created {
		content := readAll(t, f.File)
		_, err := new(stores.Parser).Keys(content, "", "")
		private := strings.Contains(string(content), "PRIVATE KEY")
		info, statErr := os.Stat(f.File)
		if statErr != nil || private && info.Mode().Perm() != 0o600 || private != (err == nil) && !strings.HasSuffix(f.File, ".key") {
			t.Errorf("%+v: %v, %v", f, info, err)
		}
		if !private {
			if _, err := new(stores.Parser).Trusted(content, ""); err != nil {
				t.Errorf("%+v: %v", f, err)
			}
		}
	}
	file := func(name string) string { return filepath.Join(dir, filepath.FromSlash(name)) }
	pair, err := tls.LoadX509KeyPair(file("node-1/raft.pem"), file("node-1/raft.pem")) // as a controller loads it
	if err != nil || !signedBy(t, pair.Leaf, file("node-1/raft-ca.pem")) || signedBy(t, pair.Leaf, file("node-1/ca.pem")) ||
		pair.Leaf.VerifyHostname("10.0.0.1") != nil || pair.Leaf.VerifyHostname("node1.example") != nil {
		t.Errorf("Raft certificate: %+v, %v", pair.Leaf, err)
	}
	if entries, err := os.ReadDir(file("node-4")); err != nil || len(entries) != 2 {
		t.Errorf("files of a broker-only node: %v, %v", entries, err)
	}
	before := readAll(t, file("node-1/listener.pem"))
	for _, words := range [][]string{{"init"}, {"issue", "--node", "5@h,1@10.0.0.1"}} {
		if r := kvorum(t, append(append([]string{"tls"}, words...), "--dir", dir)...); r.code != exit.Failure || !strings.Contains(r.stderr, "was not overwritten") {
			t.Errorf("%v again: %+v", words, r)
		}
	}
	if _, err := os.Stat(file("node-5/listener.pem")); !os.IsNotExist(err) || string(readAll(t, file("node-1/listener.pem"))) != string(before) {
		t.Errorf("a failed command created or changed a file: %v", err)
	}
	if renewed := runTLS(t, "renew", "--dir", dir, file("node-1"), file("client-orders"), "--days", "30"); len(renewed) != 3 ||
		time.Until(renewed[0].Ends) > 31*24*time.Hour {
		t.Errorf("renew created %+v", renewed)
	}
	next, err := tls.LoadX509KeyPair(file("node-1/raft.pem"), file("node-1/raft.pem"))
	if err != nil || next.Leaf.Equal(pair.Leaf) || next.Leaf.VerifyHostname("node1.example") != nil ||
		string(readAll(t, file("node-1/listener.pem"))) == string(before) {
		t.Errorf("renewed: %+v, %v", next.Leaf, err)
	}
}

// runTLS runs a `kvorum tls` command and returns the files that it reports.
func runTLS(t *testing.T, words ...string) (created []tlscmd.File) {
	t.Helper()
	r := kvorum(t, append(append([]string{"tls"}, words...), "-o", "json")...)
	if err := json.Unmarshal([]byte(r.stdout), &created); err != nil || r.code != exit.OK {
		t.Fatalf("tls %v: %+v, %v", words, r, err)
	}
	return created
}

func readAll(t *testing.T, path string) []byte {
	t.Helper()
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return content
}

func signedBy(t *testing.T, c *x509.Certificate, file string) bool {
	t.Helper()
	trusted, err := new(stores.Parser).Pool(readAll(t, file), "")
	if err != nil {
		t.Fatal(err)
	}
	_, err = c.Verify(x509.VerifyOptions{Roots: trusted})
	return err == nil
}

// TestTLSRejectsInvalidRequests checks that invalid requests are rejected with a reason and leave no files behind.
func TestTLSRejectsInvalidRequests(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	runTLS(t, "init", "--dir", dir)
	for words, want := range map[string]string{
		"issue":                         "nothing to issue",
		"issue --node 10.0.0.1":         `invalid --node "10.0.0.1": expected ID@HOST`,
		"issue --node 1@10.0.0.1:9092":  "without a port",
		"issue --node 1@10.0.0.300":     "expected ID@HOST",
		"issue --node 1@a --broker 1@b": "both --node and --broker",
		"issue --client ../orders":      `--client "../orders"`,
		"issue --client node-1":         "must not be a node name",
		"issue --client a --days 0":     "invalid --days 0: must be between 1 and 36500",
		"renew":                         "missing argument DIRECTORY",
		"renew " + dir:                  "contains no certificate created by",
		"issue --client a --dir /none":  "create the CAs with `kvorum tls init`",
	} {
		args := append([]string{"tls"}, strings.Fields(words)...)
		if !strings.Contains(words, "--dir") {
			args = append(args, "--dir", dir)
		}
		if r := kvorum(t, args...); r.code != exit.Failure || !strings.Contains(r.stderr, want) {
			t.Errorf("%s: got %+v, want %q", words, r, want)
		}
	}
	files := 0
	err := filepath.WalkDir(dir, func(_ string, e fs.DirEntry, err error) error {
		if !e.IsDir() {
			files++
		}
		return err
	})
	if err != nil || files != 4 {
		t.Errorf("got %d files, want 4: %v", files, err)
	}
}
