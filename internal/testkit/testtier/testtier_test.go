package testtier

import (
	"os"
	"strings"
	"testing"
)

// recorder notes a skip or a failure instead of ending the test.
type recorder struct {
	testing.TB
	skipped, failed bool
}

func (r *recorder) Skip(...any)           { r.skipped = !r.failed }
func (r *recorder) Skipf(string, ...any)  { r.skipped = true }
func (r *recorder) Fatalf(string, ...any) { r.failed = true }

func TestEnvironmentSelectsTheTier(t *testing.T) {
	soak := func(t testing.TB) { Soak(t, "KVORUM_OTHER") }
	manual := func(t testing.TB) { Manual(t, "KVORUM_OTHER=all") }
	missing := func(t testing.TB) { Needs(t, "root", os.ErrPermission) }
	present := func(t testing.TB) { Needs(t, "root", nil) }
	short := testing.Short()
	for _, c := range []struct {
		name, setting   string
		declare         func(testing.TB)
		skipped, failed bool
	}{
		{"default", "KVORUM_PEERS=", Default, short, false},
		{"missing", "KVORUM_PEERS=on", missing, true, false},
		{"missing", "KVORUM_PEERS=required", missing, false, true},
		{"present", "KVORUM_PEERS=required", present, false, false},
		{"peers", "KVORUM_PEERS=", Peers, true, false},
		{"peers", "KVORUM_PEERS=off", Peers, true, false},
		{"peers", "KVORUM_PEERS=on", Peers, short, false},
		{"peers", "KVORUM_PEERS=required", Peers, short, false},
		{"peers", "KVORUM_PEERS=yes", Peers, false, true},
		{"soak", "KVORUM_PEERS=required", soak, true, false},
		{"soak", "KVORUM_SOAK=0", soak, true, false},
		{"soak", "KVORUM_SOAK=1", soak, short, false},
		{"soak", "KVORUM_OTHER=1", soak, short, false},
		{"manual", "KVORUM_SOAK=1", manual, true, false},
		{"manual", "KVORUM_OTHER=some", manual, true, false},
		{"manual", "KVORUM_OTHER=all", manual, false, false},
		{"sequential", "KVORUM_SOAK=", Sequential, Race, false},
		{"sequential", "KVORUM_SOAK=1", Sequential, Race && short, false},
	} {
		t.Run(c.name+"/"+c.setting, func(t *testing.T) {
			for _, name := range []string{"KVORUM_PEERS", "KVORUM_SOAK"} {
				t.Setenv(name, "")
			}
			name, value, _ := strings.Cut(c.setting, "=")
			t.Setenv(name, value)
			r := &recorder{TB: t}
			if c.declare(r); r.skipped != c.skipped || r.failed != c.failed {
				t.Errorf("skipped %v, failed %v; want %v, %v", r.skipped, r.failed, c.skipped, c.failed)
			}
		})
	}
}
