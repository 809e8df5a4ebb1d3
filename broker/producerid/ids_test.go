package producerid

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kvorum/broker/storage/logdirs"
	"kvorum/broker/storage/sidecar"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
)

const dir = "log"

// cluster simulates controllers that either allocate blocks or are unreachable.
type cluster struct {
	gone atomic.Bool
	next atomic.Int64
}

func (c *cluster) allocate(ctx context.Context) (Block, error) {
	if c.gone.Load() {
		clock.Sleep(ctx, 100*time.Millisecond)
		return Block{}, errors.New("no controller is reachable")
	}
	end := kafka.ProducerID(c.next.Add(1000))
	return Block{end - 1000, end}, nil
}

// run starts a broker process on disk. end kills the process and returns the durable state of the disk.
func (c *cluster) run(t *testing.T, disk *vfs.MemFS) (ids *IDs, end func() *vfs.MemFS) {
	ids = New(Config{AllocateBlock: c.allocate, Reserve: reserveOn(t, disk), Logger: slog.New(slog.DiscardHandler)})
	ctx, cancel := context.WithCancel(t.Context())
	go ids.Run(ctx, c.gone.Load())
	synctest.Wait()
	return ids, func() *vfs.MemFS {
		left := disk.CrashClone(vfs.CrashCloneCfg{})
		cancel()
		synctest.Wait()
		return left
	}
}

func newDisk(t *testing.T) *vfs.MemFS {
	disk := vfs.NewCrashableMem()
	root, err := disk.OpenDir("/")
	if err == nil {
		err = errors.Join(disk.MkdirAll(dir, 0o755), root.Sync(), root.Close())
	}
	if err != nil {
		t.Fatal(err)
	}
	return disk
}

// Without controllers, new producers get an ID immediately until the IDs in memory and in the reserve run out. A restarted broker can hand out the
// IDs that are left in the reserve.
func TestNewProducersStartWithoutControllers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{}
		ids, end := c.run(t, newDisk(t))
		c.gone.Store(true)
		takeAll(t, ids, 3000)
		c.gone.Store(false)
		for !ids.enough() {
			time.Sleep(time.Millisecond) // synctest's fake time, during which the broker retries
		}
		c.gone.Store(true)
		for range 100 {
			_, end = c.run(t, end())
		}
		ids, end = c.run(t, end())
		if _, err := ids.Next(t.Context()); err != nil {
			t.Error(err)
		}
		ids, end = c.run(t, end())
		takeAll(t, ids, 999)
		c.gone.Store(false)
		if _, err := ids.Next(t.Context()); err != nil {
			t.Errorf("with controllers: %v", err)
		}
		end()
	})
}

// takeAll takes n IDs and checks that none requires a wait and that no ID is left.
func takeAll(t *testing.T, ids *IDs, n int) {
	t.Helper()
	start := time.Now()
	for i := range n {
		if _, err := ids.Next(t.Context()); err != nil {
			t.Fatalf("after %d IDs: %v", i, err)
		}
	}
	if waited := time.Since(start); waited > 0 {
		t.Errorf("Next blocked for %v in total, want no wait", waited)
	}
	if id, err := ids.Next(t.Context()); err == nil {
		t.Fatalf("got ID %d, want none left", id)
	}
}

// No ID is given to two producers, for any sequence of broker crashes and controller outages.
func TestNoDuplicateIDs(t *testing.T) {
	for seed := range uint64(50) {
		synctest.Test(t, func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 0))
			c := &cluster{}
			seen, trace := map[kafka.ProducerID]bool{}, ""
			ids, end := c.run(t, newDisk(t))
			for range 60 {
				switch r.IntN(4) {
				case 0:
					c.gone.Store(!c.gone.Load())
					trace += fmt.Sprintf(" gone=%t", c.gone.Load())
				case 1:
					ids, end = c.run(t, end())
					trace += " restart"
				default:
					n := r.IntN(400)
					trace += fmt.Sprintf(" %d", n)
					for range n {
						id, err := ids.Next(t.Context())
						if err != nil {
							break
						}
						if seen[id] {
							t.Fatalf("seed %d: duplicate ID %d after%s", seed, id, trace)
						}
						seen[id] = true
					}
				}
				// Sleep for a random time, so that the next event can hit the broker at any point.
				time.Sleep(time.Duration(r.IntN(1500)) * time.Millisecond)
			}
			end()
		})
	}
}

// The reserve is not used if the directory may be an old copy.
func TestReserveIsIgnoredUnlessResumed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{}
		_, end := c.run(t, newDisk(t))
		disk := end()
		c.gone.Store(true)
		ids := New(Config{AllocateBlock: c.allocate, Reserve: reserveOn(t, disk), Logger: slog.New(slog.DiscardHandler)})
		ctx, cancel := context.WithCancel(t.Context())
		go ids.Run(ctx, false)
		if id, err := ids.Next(t.Context()); err == nil {
			t.Errorf("got ID %d, want an error", id)
		}
		cancel()
		synctest.Wait()
	})
}

func reserveOn(t *testing.T, disk *vfs.MemFS) []sidecar.Value {
	dirs, err := logdirs.Open(logdirs.Options{FS: disk, Directories: []logdirs.Directory{{Path: dir}}, OpenFiles: 8, Clock: clock.System})
	if err != nil {
		t.Fatal(err)
	}
	return dirs.Values(sidecar.ProducerIDs)
}
