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

// delivered looks at what there is for a platform, also for one whose programs cannot run here: an archive with a program
// that is linked for it without C, what belongs beside that, and the list of its modules.
func delivered(t *testing.T, packages, platform string) {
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
		t.Errorf("the program is for %s, with CGO_ENABLED=%s", got, built["CGO_ENABLED"])
	}
	list, err := os.ReadFile(one(t, packages, name+".cdx.json"))
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range info.Deps {
		own := m.Replace != nil || m.Version == "(devel)" // from a directory of the clone
		if !own && !strings.Contains(string(list), `"pkg:golang/`+m.Path+"@"+m.Version+`"`) {
			t.Errorf("the list of modules lacks %s %s", m.Path, m.Version)
		}
	}
}
