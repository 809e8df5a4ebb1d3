//go:build processes

package quorum

import (
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// A file size limit makes writes to open files fail, like a file system that has become read-only.
func TestUnwritableMetadataLogStopsTheNodeWithOneError(t *testing.T) {
	d := formatSeparateDisaster(t)
	d.Start(d.ctx)
	const limit = 32 << 10 // It leaves space for the server log.
	victim := d.Controllers[0]
	d.NoError(unix.Prlimit(victim.Process().PID(), unix.RLIMIT_FSIZE, &unix.Rlimit{Cur: limit, Max: limit}, nil))
	_, _ = d.Run(d.ctx, "kvorum topic create large --partitions 600 --replicas 1") // The active controller may fail during the request.
	d.WaitUntil("the node exits", func() bool { return !victim.Running() })
	if out := victim.Process().Tail(); strings.Count(out, "check the disk") != 1 || strings.Contains(out, "goroutine ") || repaired(victim) == nil {
		t.Errorf("the node exited without one clear message:\n%s", out)
	}
	victim.Start(t)
	d.AwaitHealthy(d.ctx)
}
