//go:build linux || darwin

package diskspace

import "testing"

func TestOnlyTheSharedDiskIsReportedAsOneQuarterFull(t *testing.T) {
	dir, full := t.TempDir(), Usage{Free: 1, Total: 400, FreeFiles: 1, Files: 40}
	for shared, want := range map[string]Usage{
		"":               full,
		dir + "/missing": full,
		t.TempDir():      {Free: 300, Total: 400, FreeFiles: 30, Files: 40},
	} {
		t.Setenv(SharedDiskVariable, shared)
		if got := Reported(dir, full); got != want {
			t.Errorf("with the shared disk %q: got %+v, want %+v", shared, got, want)
		}
	}
}
