package main

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/metadatalog/nodedir"
)

// TestSecretsAreNotWorldReadable checks each file's own mode, because operators copy the files out of the node directory.
func TestSecretsAreNotWorldReadable(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, line := range []string{"tls init", "tls issue --node 1@127.0.0.1", "tls issue --client anna", "storage format --secure node-1"} {
		if r := kvorum(t, strings.Fields(line)...); r.code != exitOK {
			t.Fatalf("%s: %+v", line, r)
		}
	}
	for _, path := range []string{
		"admin.properties", "authorities/ca.key", "client-anna/client.pem", "node-1/listener.pem", "node-1/raft.pem", "node-1/server.properties",
		filepath.Join("node-1/data", nodedir.MetadataDir),
	} {
		info, err := os.Stat(path)
		if err != nil {
			t.Fatal(err)
		}
		const others fs.FileMode = 0o007
		if info.Mode()&others != 0 {
			t.Errorf("%s has mode %v, want no access for other users", path, info.Mode())
		}
	}
}
