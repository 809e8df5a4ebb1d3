package cluster

import (
	"github.com/cockroachdb/pebble/v2/vfs"

	"kvorum/integration/sim/internal/powerloss"
)

// This file simulates the ways in which a broker stops and what remains on its disk afterward.

// kill simulates kill -9, after which the kernel still has everything that was written. If the plan does not set Resume, the next process registers
// as a new incarnation and reports its previous broker epoch.
func (b *Broker) kill() {
	b.noteDurable()
	b.Up = false
	b.disconnect()
	b.identity.ShutdownRequested = b.identity.ShutdownRequested || !b.w.Plan.Resume
	b.w.Tracef("broker %d is killed", b.ID)
	b.w.Event("broker killed")
}

// losePower is like kill but also loses data that was not fsynced, except for files that the kernel happened to write back.
func (b *Broker) losePower() {
	b.noteDurable()
	b.Up, b.poweredOff = false, true
	if b.w.Plan.Flush && b.Starts%2 == 0 { // A file system that fails and is mounted again loses the same data.
		b.remounts++
	} else {
		b.boots++
	}
	b.fs = powerloss.Apply(b.w.Scheduler, b.fs)
	b.w.Tracef("broker %d loses power", b.ID)
	b.w.Event("broker lost power")
}

// failDisk stops a broker because its only partition disk has failed a write. Data that was not fsynced is lost, but the machine keeps running.
func (b *Broker) failDisk() {
	b.noteDurable()
	b.Up, b.failed = false, true
	b.fs = b.fs.CrashClone(vfs.CrashCloneCfg{})
	b.disconnect()
	b.w.Tracef("the disk of broker %d fails and the process exits", b.ID)
	b.w.Event("disk failed")
}

// BeginShutdown starts a controlled shutdown with an immediate heartbeat. It returns false if the broker is down or already shutting down.
func (b *Broker) BeginShutdown() bool {
	if !b.Up || b.stopping {
		return false
	}
	b.stopping, b.heartbeatDue = true, 0
	b.heartbeatWait.Cancel()
	return true
}

// stopped ends the process after a controlled shutdown.
func (b *Broker) stopped() {
	for _, p := range b.Replicas {
		if err := p.Log.Close(); err != nil {
			panic(err)
		}
		p.updateCheckpoint(func(c *checkpoint) {
			c.highWatermark, c.recovery, c.start = p.Log.HighWatermark(), p.Log.LogEnd(), p.Log.LogStart()
		})
	}
	if b.wal != nil {
		must(b.wal.Close())
	}
	b.Up, b.clean, b.unsynced = false, true, 0
	b.disconnect()
	b.w.Tracef("broker %d has shut down cleanly", b.ID)
	b.w.Event("controlled shutdown")
}
