//go:build processes

package clients

import (
	"embed"
	"os"
	"path/filepath"
	"testing"

	"kvorum/integration/kit/peer"
	"kvorum/internal/testkit/testtier"
)

// kafkaJS is the package version to download.
const kafkaJS = "kafkajs@2.2.4"

//go:embed programs
var programs embed.FS

// program writes an embedded program to disk and returns its path.
func program(t *testing.T, name string) string {
	t.Helper()
	text, err := programs.ReadFile("programs/" + name)
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, text, 0o644); err != nil {
		t.Fatal(err)
	}
	return path
}

// nodeModules returns a node_modules directory that contains kafkajs.
func nodeModules(t *testing.T) string {
	t.Helper()
	dir, err := peer.Installed(kafkaJS, []string{"node", "npm"}, func(dir string) error {
		return peer.Install("npm", "install", "--silent", "--no-audit", "--no-fund", "--prefix", dir, kafkaJS)
	})
	testtier.Needs(t, "kafkajs", err)
	return filepath.Join(dir, "node_modules")
}
