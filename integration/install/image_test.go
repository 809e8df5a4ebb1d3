//go:build linux

package install

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"
)

// image is the part of a container image that an engine needs to run it.
type image struct {
	root                 string // directory with the image's root file system
	User                 string
	Env, Entrypoint, Cmd []string
}

// unpack extracts an image as a container engine does. It uses manifest.json, the older of the archive's two indexes. Registry tools use the other
// index.
func unpack(t *testing.T, archive, dir string) image {
	t.Helper()
	found := image{root: filepath.Join(dir, "root")}
	if err := os.MkdirAll(found.root, 0o755); err != nil {
		t.Fatal(err)
	}
	must(t, exec.Command("tar", "-xf", archive, "-C", dir))
	var manifest []struct {
		Config string
		Layers []string
	}
	read(t, filepath.Join(dir, "manifest.json"), &manifest)
	if len(manifest) != 1 {
		t.Fatalf("%d images in %s", len(manifest), archive)
	}
	var config struct{ Config *image }
	config.Config = &found
	read(t, filepath.Join(dir, manifest[0].Config), &config)
	for _, layer := range manifest[0].Layers {
		must(t, exec.Command("tar", "-xzpf", filepath.Join(dir, layer), "-C", found.root))
	}
	return found
}

var variable = regexp.MustCompile(`(?m)^ +-e (KAFKA_\S+)`)

// documentedVariables returns the environment variables of the container command in docs/get-started/install.md.
func documentedVariables(t *testing.T, tree string) []string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(tree, "docs", "get-started", "install.md"))
	if err != nil {
		t.Fatal(err)
	}
	var all []string
	for _, m := range variable.FindAllStringSubmatch(string(text), -1) {
		all = append(all, m[1])
	}
	if len(all) == 0 {
		t.Fatal("docs/get-started/install.md has no variables for a container")
	}
	return all
}

func read(t *testing.T, path string, into any) {
	t.Helper()
	text, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(text, into)
	}
	if err != nil {
		t.Fatalf("%s: %v", path, err)
	}
}
