//go:build processes && linux

package install

import (
	"debug/buildinfo"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
)

func (f *fixture) testArchive(t *testing.T) {
	m := f.boot(t, isolated)
	m.run("cd dist; " + f.page.inline(t, "sha256sum") + " --strict")
	// The last command does not return, so the block runs as a transient service.
	m.run("systemd-run --same-dir --setenv HOME sh -ec '" + strings.Join(f.page.block(t, "Archive", 0), "; ") + "'")
	m.await("kvorum_*/kvorum topic create orders")
	m.run("cp kvorum_*/kvorum /usr/local/bin")
	m.produce("first")
}

// binary returns the path of the packaged binary for this host.
func (f *fixture) binary(t *testing.T) string {
	t.Helper()
	return filepath.Join(unpack(t, one(t, f.packages, "*_linux_"+runtime.GOARCH+".tar.gz")), "kvorum")
}

// unpack extracts an archive and returns its top-level directory.
func unpack(t *testing.T, archive string) string {
	t.Helper()
	dir := t.TempDir()
	must(t, exec.Command("tar", "-xzf", archive, "--strip-components=1", "-C", dir))
	return dir
}

// checkArchive checks the release archive of a platform without running it, so that it also works for other platforms. The archive must contain a
// binary built for the platform without cgo and the accompanying files, and its SBOM must list every module.
func checkArchive(t *testing.T, packages, platform string) {
	t.Helper()
	name := "*_" + strings.ReplaceAll(platform, "/", "_")
	dir := unpack(t, one(t, packages, name+".tar.gz"))
	for _, file := range []string{
		"server.properties", "LICENSE", "THIRD-PARTY-LICENSES", "completions/kvorum.bash", "completions/_kvorum", "completions/kvorum.fish",
		"monitoring/alerts.yml", "monitoring/dashboard.json", "monitoring/prometheus.yml", "README.md", "docs/operate/repair.md",
	} {
		if stat, err := os.Stat(filepath.Join(dir, file)); err != nil || stat.Size() == 0 {
			t.Errorf("the archive has no %s: %v", file, err)
		}
	}
	if stat, err := os.Stat(filepath.Join(dir, "server.properties")); err == nil && stat.Mode().Perm() != 0o600 {
		t.Errorf("server.properties has mode %v, want 0600", stat.Mode())
	}
	info, err := buildinfo.ReadFile(filepath.Join(dir, "kvorum"))
	if err != nil {
		t.Fatal(err)
	}
	built := map[string]string{}
	for _, s := range info.Settings {
		built[s.Key] = s.Value
	}
	if got := built["GOOS"] + "/" + built["GOARCH"]; got != platform || built["CGO_ENABLED"] != "0" {
		t.Errorf("the binary is built for %s with CGO_ENABLED=%s", got, built["CGO_ENABLED"])
	}
	list, err := os.ReadFile(one(t, packages, name+".cdx.json"))
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range info.Deps {
		own := m.Replace != nil || m.Version == "(devel)" // a module inside the repository
		if !own && !strings.Contains(string(list), `"pkg:golang/`+m.Path+"@"+m.Version+`"`) {
			t.Errorf("the SBOM lacks %s %s", m.Path, m.Version)
		}
	}
}
