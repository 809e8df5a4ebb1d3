//go:build linux

package install

import (
	"debug/buildinfo"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// checkArchive checks the release archive of a platform without running it, so that it also works for other platforms. The archive must contain a
// binary built for the platform without cgo and the accompanying files, and its SBOM must list every module.
func checkArchive(t *testing.T, packages, platform string) {
	t.Helper()
	dir, name := t.TempDir(), "*_"+strings.ReplaceAll(platform, "/", "_")
	must(t, exec.Command("tar", "-xzf", one(t, packages, name+".tar.gz"), "--strip-components=1", "-C", dir))
	for _, file := range []string{
		"server.properties", "LICENSE", "THIRD-PARTY-LICENSES", "completions/kvorum.bash", "completions/_kvorum", "completions/kvorum.fish",
		"monitoring/alerts.yml", "monitoring/dashboard.json", "monitoring/prometheus.yml", "README.md", "docs/operate/repair.md",
	} {
		if stat, err := os.Stat(filepath.Join(dir, file)); err != nil || stat.Size() == 0 {
			t.Errorf("the archive has no %s: %v", file, err)
		}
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
