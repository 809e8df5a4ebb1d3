package raft

import (
	"errors"
	"io"
	"log/slog"
	"path/filepath"
	"reflect"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	pebblevfs "github.com/cockroachdb/pebble/vfs"
	dragonboatvfs "github.com/lni/vfs"
)

// wrappedFS hides the type of a file system. Dragonboat's default database panics on it, and dragonboat swallows that panic. unstable.LogDB accepts it.
type wrappedFS struct{ dragonboatvfs.FS }

// TestDragonboatOpenFailure checks that a Raft log that dragonboat fails to open produces a descriptive error instead of a nil host.
func TestDragonboatOpenFailure(t *testing.T) {
	c := startCluster(t, 1)
	c.lead()
	c.nodes[0].stop()
	DragonboatFS = wrappedFS{dragonboatvfs.Default}
	defer func() { DragonboatFS = nil }()
	err := c.nodes[0].start()
	if err == nil || !strings.Contains(err.Error(), "dragonboat failed to open") {
		t.Errorf("got startup error %v", err)
	}
}

// Pebble's default file system belongs to the program that imports kvorum.
func TestPebbleDefaultFSIsNotReplaced(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	c.giveDisks()
	c.start()
	if got := reflect.TypeOf(pebblevfs.Default); got.PkgPath() != "github.com/cockroachdb/pebble/vfs" {
		t.Errorf("Pebble's default file system is a %v", got)
	}
	if fs := c.nodes[0].host.node.NodeHostConfig().Expert.FS; fs != dragonboatvfs.Default {
		t.Errorf("dragonboat runs on a %T, so it discards panics", fs)
	}
}

// With an unsupported dragonboat, the quorum logs a warning, uses the same files and the configured timeouts, and survives the loss of its leader.
func TestQuorumRunsWithoutDragonboatInternals(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	c.giveDisks()
	for _, unsupported := range []error{nil, errors.New("another version"), nil} {
		logs := &logRecorder{Handler: testLogger(t).Handler()}
		for _, n := range c.nodes {
			n.unsupported, n.cfg.Logger = unsupported, slog.New(logs)
		}
		c.start()
		if got := strings.Join(logs.of("unsupported dragonboat version"), "\n"); strings.Contains(got, "error=") != (unsupported != nil) {
			t.Errorf("the check returned %v, and the controllers logged %q", unsupported, got)
		}
		leader, _ := c.lead()
		if h := leader.host; unsupported != nil {
			cfg, timing := h.node.NodeHostConfig(), h.cfg.Timing
			if h.injector != nil || cfg.Expert.LogDBFactory != nil {
				t.Error("the host uses dragonboat's internals")
			}
			if heartbeat := h.replicaConfig().HeartbeatRTT; cfg.RTTMillisecond != uint64(timing.RTT.Milliseconds()) || heartbeat != timing.Heartbeat {
				t.Errorf("got ticks of %d ms and a heartbeat every %d ticks, want %+v", cfg.RTTMillisecond, heartbeat, timing)
			}
		}
		leader.stop()
		next, claim := c.lead()
		_, claim = c.write(next, claim, 3, 100)
		c.caughtUp(claim.End)
		c.stop()
	}
}

// injectorFunc decides which operations of an ErrorFS fail.
type injectorFunc func(dragonboatvfs.Op) error

func (f injectorFunc) MaybeError(op dragonboatvfs.Op) error { return f(op) }

func TestRaftLogWaitsForDiskSpace(t *testing.T) {
	var failures atomic.Int32
	DragonboatFS = wrappedFS{dragonboatvfs.Wrap(dragonboatvfs.Default, injectorFunc(func(op dragonboatvfs.Op) error {
		if op == dragonboatvfs.OpWrite && failures.Add(-1) >= 0 {
			return syscall.ENOSPC
		}
		return nil
	}))}
	defer func() { DragonboatFS = nil }()
	c := newCluster(t, 1)
	disk := c.giveDisks()[0]
	c.start()
	n, claim := c.lead()
	failures.Store(2)
	n.append(claim.Epoch, claim.End, 100) // The outcome may be indeterminate, because a stalled controller gives up leadership.
	c.caughtUp(claim.End + 1)
	if left := failures.Load(); left > 0 {
		t.Errorf("the write bypassed the full disk: %d failures are left, and the disk status is %+v", left, disk.Status())
	}
}

// Dragonboat's errors carry stack traces, which it includes in its panics.
func TestStartupErrorHasNoStackTrace(t *testing.T) {
	_, cause := dragonboatvfs.Default.Stat(filepath.Join(t.TempDir(), "missing"))
	DragonboatFS = dragonboatvfs.Wrap(panicOnLock{dragonboatvfs.Default, cause}, injectorFunc(func(dragonboatvfs.Op) error { return nil }))
	defer func() { DragonboatFS = nil }()
	if err := newCluster(t, 1).nodes[0].start(); err == nil || !strings.HasSuffix(err.Error(), "cannot be used: "+cause.Error()) {
		t.Errorf("got startup error %v", err)
	}
}

type panicOnLock struct {
	dragonboatvfs.FS
	err error
}

func (p panicOnLock) Lock(string) (io.Closer, error) { panic(p.err) }
