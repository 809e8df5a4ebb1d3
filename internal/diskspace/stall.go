package diskspace

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/internal/problem"
)

// stallCheckInterval is how often outstanding operations are checked, and so the precision of the stall timeout.
const stallCheckInterval = 250 * time.Millisecond

// longOperation is the duration from which an operation shows that a disk is degraded, and not only slow.
const longOperation = 1500 * time.Millisecond

// operations counts the outstanding operations of a disk in two generations, so that an operation needs neither a timestamp nor memory of its own.
// New operations join the current generation. watchOperations switches generations only when the previous one is empty, so every operation in the
// previous generation is at least as old as the last switch.
type operations struct {
	current     atomic.Uint32
	outstanding [2]atomic.Int64
	// completed is set if an operation has ended since the probe loop last cleared it.
	completed atomic.Bool
	// long counts the generations in which an operation has been outstanding for longOperation.
	long atomic.Uint64
	// watching is false while watchOperations waits for started (capacity 1), which saves an idle node the periodic checks.
	watching atomic.Bool
	started  chan struct{}
}

// Operation is a disk operation in progress.
type Operation struct {
	of         *operations
	generation uint32
}

// Begin starts to track an operation that a working disk completes well within the stall timeout. Package watched selects such operations. The caller must
// call End. Begin neither blocks nor allocates, and d may be nil.
func (d *Disk) Begin() Operation {
	if d == nil || d.o.StallTimeout <= 0 {
		return Operation{}
	}
	o := &d.operations
	generation := o.current.Load()
	o.outstanding[generation].Add(1)
	if !o.watching.Load() {
		select {
		case o.started <- struct{}{}:
		default:
		}
	}
	return Operation{o, generation}
}

// End records that the operation has returned, with or without an error.
func (op Operation) End() {
	if op.of == nil {
		return
	}
	op.of.outstanding[op.generation].Add(-1)
	if !op.of.completed.Load() {
		op.of.completed.Store(true)
	}
}

// Restart gives an operation the full stall timeout again, because one of its fsyncs has returned.
func (op *Operation) Restart() {
	if op.of == nil {
		return
	}
	next := Operation{op.of, op.of.current.Load()}
	op.of.outstanding[next.generation].Add(1)
	op.End()
	*op = next
}

// awaitAny waits until an operation may be outstanding. It returns false if ctx is done first.
func (o *operations) awaitAny(ctx context.Context) bool {
	o.watching.Store(false) // before the counts are read, so that a concurrent Begin is either counted or signals
	defer o.watching.Store(true)
	if o.outstanding[0].Load() > 0 || o.outstanding[1].Load() > 0 {
		return true
	}
	select {
	case <-o.started:
		return true
	case <-ctx.Done():
		return false
	}
}

// watchOperations maintains Status.Unresponsive until ctx is done. It performs no disk I/O and does not acquire d.mu.
func (d *Disk) watchOperations(ctx context.Context) {
	o, interval := &d.operations, min(stallCheckInterval, d.o.StallTimeout/4)
	var start time.Time // when the first operation of a stall started
	for d.unresponsive.Load() || o.awaitAny(ctx) {
		previous, age := o.current.Load(), interval
		o.current.Store(1 - previous)
		if !d.unresponsive.Load() {
			start = d.o.Now()
		}
		// The age is counted in checks instead of read from a clock, so that a pause of the process adds only one interval.
		for ; ; age += interval {
			if !clock.Sleep(ctx, interval) {
				return
			}
			if o.outstanding[previous].Load() == 0 {
				break
			}
			if age >= longOperation && age-interval < longOperation {
				o.long.Add(1)
			}
			if age >= d.o.StallTimeout && !d.unresponsive.Swap(true) {
				d.notifyChanged()
				d.o.Logger.Error("disk is stalled", "directories", d.directoryList(), "timeout", d.o.StallTimeout)
			}
		}
		// A very slow disk completes an operation now and then. It has recovered only when it is idle or its operations finish in time.
		if (age <= d.o.StallTimeout || o.outstanding[1-previous].Load() == 0) && d.unresponsive.Swap(false) {
			d.notifyChanged()
			d.o.Logger.Info("disk has recovered from a stall", "directories", d.directoryList(), "duration", d.o.Now().Sub(start).Round(time.Millisecond))
		}
	}
}

// LongOperations returns a counter that grows whenever a single write or fsync takes 1.5 seconds. d may be nil.
func (d *Disk) LongOperations() uint64 {
	if d == nil {
		return 0
	}
	return d.operations.long.Load()
}

// StallTimeout returns Options.StallTimeout.
func (d *Disk) StallTimeout() time.Duration { return d.o.StallTimeout }

func (d *Disk) directoryList() string { return strings.Join(*d.directories.Load(), ", ") }

// stallRemedy is the operator's next step for a stalled disk.
const stallRemedy = "check the device and the kernel log (`dmesg`), and whether a snapshot has left the file system frozen"

// Problems reports a stalled disk to health checks. It never blocks. Both roles of a combined node report the same text, which is merged into one
// finding.
func (d *Disk) Problems(node kafka.NodeID) []problem.Problem {
	if !d.unresponsive.Load() {
		return nil
	}
	return []problem.Problem{{
		Kind:    problem.DiskStalled,
		Summary: fmt.Sprintf("the disk of %s on node %d is stalled: a write has not completed within %s", d.directoryList(), node, d.o.StallTimeout),
		Impact:  "the node cannot write records or metadata to this disk",
		Remedy:  stallRemedy + "; the node recovers without a restart when the disk responds",
	}}
}
