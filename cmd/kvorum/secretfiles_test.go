package main

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/cmd/kvorum/internal/clitest"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/metadatalog/nodedir"
)

// TestSecretsAreNotWorldReadable checks each file's own mode, because operators copy the files out of the node directory.
func TestSecretsAreNotWorldReadable(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, line := range []string{"tls init", "tls issue --node 1@127.0.0.1", "tls issue --client anna", "storage format --secure node-1"} {
		if r := kvorum(t, strings.Fields(line)...); r.code != exit.OK {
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

func TestConvertedConfigKeepsItsModeUnlessItGainsPasswords(t *testing.T) {
	t.Chdir(t.TempDir())
	clitest.WriteFile(t, "in", "broker.id=1\nzookeeper.connect=zk:2181\n")
	clitest.WriteFile(t, "jaas", `KafkaServer { org.apache.kafka.common.security.plain.PlainLoginModule required user_a="b"; };`)
	if err := os.Chmod("in", 0o644); err != nil {
		t.Fatal(err)
	}
	for options, want := range map[string]fs.FileMode{"apache-kraft": 0o644, "kvorum": 0o644, "kvorum --jaas-file jaas": 0o640} {
		r := kvorum(t, strings.Fields("migrate broker-config in --controllers c:9093 --out out --overwrite --to "+options)...)
		if info, err := os.Stat("out"); r.code != exit.OK || err != nil || info.Mode() != want || strings.Contains(r.stderr, "note:") != (want == 0o640) {
			t.Errorf("%s: want mode %v, got %v, %v: %+v", options, want, info, err, r)
		}
	}
}
