package unstable

import (
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"runtime/debug"
	"strconv"
	"strings"
	"testing"
)

const upgradeNote = "see docs/internals/design/0018-upgrading-dragonboat.md"

// moduleField returns a property of the dragonboat module that go.mod selects.
func moduleField(t *testing.T, name string) string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), "go", "list", "-m", "-f", "{{."+name+"}}", module).Output()
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(string(out))
}

func TestPinnedVersionIsVerified(t *testing.T) {
	if got := moduleField(t, "Version"); got != verifiedVersion {
		t.Errorf("go.mod selects dragonboat %s, but %s was verified; %s", got, verifiedVersion, upgradeNote)
	}
	if err := Check(); err != nil {
		t.Errorf("%v; %s", err, upgradeNote)
	}
}

// TestSourceMatchesAssumptions covers the assumptions that neither the compiler nor a running replica can check.
func TestSourceMatchesAssumptions(t *testing.T) {
	dir := moduleField(t, "Dir")
	for _, want := range []struct{ file, text string }{
		{"internal/logdb/logdb.go",
			"func NewDefaultLogDB(config config.NodeHostConfig, callback config.LogDBCallback, dirs []string, lldirs []string) (raftio.ILogDB, error)"},
		{"internal/logdb/logdb.go", strconv.Quote(logDBFactory{}.Name())},
		{"internal/server/message.go", "atomic.AddUint64(&q.tick, 1)"},
		{"request.go", "atomic.StoreUint64(&p.ltick, tick)"},
		{"internal/raft/logentry.go", strconv.Quote(invalidCommitFormat)},
		{"config/config.go", strconv.Quote(withoutTLS)},
		{"node.go", strconv.Quote(manyTicks)},
	} {
		source, err := os.ReadFile(filepath.Join(dir, want.file))
		if err != nil || !strings.Contains(strings.Join(strings.Fields(string(source)), " "), want.text) {
			t.Errorf("dragonboat's %s does not contain %s (%v); %s", want.file, want.text, err, upgradeNote)
		}
	}
}

func TestOtherVersionsAreUnsupported(t *testing.T) {
	for m, supported := range map[*debug.Module]bool{
		{Path: module, Version: verifiedVersion}:                                          true,
		{Path: "another/module", Version: "v1.0.0"}:                                       true,
		{Path: module, Version: "v4.1.0"}:                                                 false,
		{Path: module, Version: verifiedVersion, Replace: &debug.Module{Path: "../fork"}}: false,
	} {
		if err := checkVersion([]*debug.Module{m}); (err == nil) != supported {
			t.Errorf("%+v: got %v", m, err)
		}
	}
}

func TestChangedCountersAreUnsupported(t *testing.T) {
	type queue[T any] struct{ tick T }
	type clock struct{ ltick uint64 }
	type node struct {
		mq                  *queue[uint32]
		pendingConfigChange clock
	}
	for name, root := range map[string]any{
		"missing field": struct{}{},
		"not a struct":  struct{ node int }{1},
		"another type":  struct{ node node }{node{&queue[uint32]{1}, clock{1}}},
	} {
		if checkCounters(reflect.TypeOf(root)) == nil {
			t.Errorf("%s: the counters were accepted", name)
		}
	}
}

func TestUnknownDirectoryLayoutIsNotModified(t *testing.T) {
	dir := t.TempDir()
	const content = "a flag file in another format"
	path := filepath.Join(dir, FlagFile)
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	if AdoptHostname(dir, "host") == nil {
		t.Error("the flag file was accepted")
	}
	if got, err := os.ReadFile(path); err != nil || string(got) != content {
		t.Errorf("the flag file contains %q, %v", got, err)
	}
	if IsShrunk(dir, 1) {
		t.Error("a snapshot without a file was reported as shrunk")
	}
}
