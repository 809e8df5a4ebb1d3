//go:build planted && linux && (amd64 || arm64)

package main

import (
	"cmp"
	"log"
	"os"
	"time"

	"kvorum/internal/aging"
	"kvorum/internal/clock/jump"
	"kvorum/internal/planted"
	"kvorum/internal/vfs"
	"kvorum/internal/vfs/powerloss"
	"kvorum/quorum/raft"
)

// This build of the binary is for the power loss and clock jump tests (integration/faults/randomized). Environment variables control it:
//   - KVORUM_POWERLOSS is the directory of the journal that the simulated disk keeps.
//   - KVORUM_FREEZE makes that disk stall fsyncs occasionally, for up to the given duration.
//   - KVORUM_FSYNC adds the given duration to every fsync of that disk.
//   - KVORUM_CLOCK is a file that holds an offset for the wall clock.
//   - KVORUM_AGED, if it is not empty, shortens the ages and sizes that are constants (see internal/aging).
//   - KVORUM_PLANTED is the name of a planted bug to enable.
func init() {
	if os.Getenv("KVORUM_AGED") != "" {
		aging.Enable()
	}
	if path := os.Getenv("KVORUM_CLOCK"); path != "" {
		if err := jump.Follow(path); err != nil {
			log.Fatalf("KVORUM_CLOCK: %v", err)
		}
	}
	if dir := os.Getenv("KVORUM_POWERLOSS"); dir != "" {
		fs, err := powerloss.New(dir)
		if err != nil {
			log.Fatalf("KVORUM_POWERLOSS: open the journal: %v", err)
		}
		fs.Freeze(durationIn("KVORUM_FREEZE"))
		fs.Delay(durationIn("KVORUM_FSYNC"))
		vfs.Default, raft.DragonboatFS = fs, fs.Dragonboat()
	}
	if name := os.Getenv("KVORUM_PLANTED"); name != "" {
		for b := range planted.Bugs {
			if b.String() == name {
				planted.Set(b)
				return
			}
		}
		log.Fatalf("KVORUM_PLANTED: unknown planted bug %q", name)
	}
}

// durationIn returns the duration in an environment variable, or 0 if the variable is empty.
func durationIn(name string) time.Duration {
	d, err := time.ParseDuration(cmp.Or(os.Getenv(name), "0"))
	if err != nil || d < 0 {
		log.Fatalf("%s: %q is not a positive duration", name, os.Getenv(name))
	}
	return d
}
