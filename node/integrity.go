package node

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"kvorum/internal/aging"
	"kvorum/internal/clock"
	"kvorum/internal/periodic"
	"kvorum/internal/problem"
	"kvorum/metadatalog/nodedir"
	"kvorum/snapshot"
)

const (
	// verifyInterval is how often a node checks its metadata log in addition to the scrubber's passes. A controller-only node has no scrubber.
	verifyInterval = 6 * time.Hour
	// restartBackoff is the longest delay before a node with latent corruption checks whether it may restart. The delay is random to break ties.
	restartBackoff = time.Second
	// deletionDelay lets a recursive deletion of the metadata log finish before the node examines what is left.
	deletionDelay = time.Second
	// repairCheck is the name of the polled check that reports the last repair.
	repairCheck = "metadata log repair"
)

// integrity tracks corruption in a node's metadata log across restarts of its roles. It is safe for concurrent use.
type integrity struct {
	failed chan error // capacity 1; the store or Raft cannot continue
	found  chan error // capacity 1; a check has found latent corruption

	files      atomic.Pointer[metadataFiles]  // nil until the roles have opened the metadata log
	damage     atomic.Pointer[metadataDamage] // nil unless corruption awaits repair
	repairedAt atomic.Int64                   // Unix time of the last repair, or 0
}

// metadataDamage is corruption that awaits repair.
type metadataDamage struct {
	cause   string
	blocked error // why the repair has not started, or nil
}

func (n *running) monitorIntegrity() {
	n.integrity = &integrity{failed: make(chan error, 1), found: make(chan error, 1)}
	n.dependencies.add("metadata log", n.damageProblems)
	n.dependencies.poll(repairCheck, n.repairProblems)
}

// offer keeps only the first error.
func offer(to chan<- error, err error) {
	select {
	case to <- err:
	default:
	}
}

// fail stops the node after an error from which the store or Raft cannot continue.
func (i *integrity) fail(err error) { offer(i.failed, err) }

// check verifies the metadata log on the device. If it is corrupt, check reports that and starts the repair.
func (i *integrity) check(ctx context.Context) error {
	files := i.files.Load()
	if files == nil {
		return nil
	}
	err := files.verify(ctx)
	periodic.MetadataVerification.DoneIf(err == nil)
	if errors.Is(err, nodedir.ErrCorrupt) {
		i.report(err)
	}
	return err
}

// checkCheckpoint is like check for one .checkpoint file.
func (i *integrity) checkCheckpoint(path string) error {
	err := verifyCheckpoint(path)
	if errors.Is(err, snapshot.ErrCorrupt) {
		i.report(nodedir.AsCorrupt(err))
	}
	return err
}

// storeFailed implements metadatalog.Options.OnFailure. The store survives a compaction that finds corruption.
func (i *integrity) storeFailed(err error) {
	if errors.Is(err, nodedir.ErrCorrupt) {
		i.report(err)
	} else {
		i.fail(err)
	}
}

// report publishes latent corruption and starts its repair.
func (i *integrity) report(damage error) {
	if i.damage.CompareAndSwap(nil, &metadataDamage{cause: newRepair(damage).Cause}) {
		offer(i.found, damage)
	}
}

// reset forgets the files of roles that have stopped.
func (i *integrity) reset() {
	select {
	case <-i.found: //nolint:errcheck // The finding concerns files that are no longer open.
	default:
	}
	i.files.Store(nil)
	i.damage.Store(nil)
}

// watchMetadata checks the open metadata log until stop is called. It calls end to restart the roles for a repair.
func (n *running) watchMetadata(ctx context.Context, c *controllerRole, end context.CancelCauseFunc) (stop func()) {
	n.integrity.files.Store(&metadataFiles{cfg: n.cfg, controller: c})
	ctx, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	watching.Go(func() {
		if damage := n.awaitDamage(ctx, c); damage != nil {
			n.options.Logger.Error("the metadata log is corrupt", "error", damage)
			n.restartWhenSafe(ctx, c, damage, end)
		}
	})
	return func() {
		cancel()
		watching.Wait()
	}
}

// awaitDamage returns the first corruption that a check finds, or nil when ctx ends.
func (n *running) awaitDamage(ctx context.Context, c *controllerRole) error {
	var deleted <-chan struct{}
	if c != nil {
		deleted = c.log.StorageLost()
	}
	for {
		select {
		case <-ctx.Done():
			return nil
		case damage := <-n.integrity.found:
			return damage
		case <-deleted:
			deleted = nil
			clock.Sleep(ctx, deletionDelay)
		case <-time.After(aging.Scale(verifyInterval)):
		}
		if err := n.integrity.check(ctx); err != nil && !errors.Is(err, nodedir.ErrCorrupt) && ctx.Err() == nil {
			n.options.Logger.Warn("cannot verify the metadata log", "error", err)
		}
	}
}

// restartWhenSafe keeps a node with latent corruption running until the cluster can spare it. Its state in memory is intact, and stopping two such
// controllers together would lose the quorum permanently.
func (n *running) restartWhenSafe(ctx context.Context, c *controllerRole, damage error, end context.CancelCauseFunc) {
	for clock.Sleep(ctx, rand.N(restartBackoff)) {
		withdrawn := c != nil && c.storageLost() // The broker then has outdated metadata, and cannot perform a controlled shutdown.
		var blocked error
		if b := n.monitoredBroker.Load(); b != nil && !withdrawn {
			blocked = b.CheckRestartable()
		}
		if blocked == nil && c != nil {
			blocked = c.log.PrepareToLeave(ctx)
		}
		if blocked != nil {
			n.integrity.damage.Store(&metadataDamage{cause: newRepair(damage).Cause, blocked: blocked})
			continue
		}
		if withdrawn || n.scheduleRepair(damage) != nil {
			n.integrity.fail(damage)
		} else {
			end(damage)
		}
		return
	}
}

func (n *running) damageProblems() []problem.Problem {
	d := n.integrity.damage.Load()
	if d == nil {
		return nil
	}
	remedy := "wait for the node to restart and repair itself"
	if d.blocked != nil {
		remedy = fmt.Sprintf("do not stop the node; its repair waits because %v", d.blocked)
	}
	return []problem.Problem{{
		Kind: problem.MetadataLogCorrupt, Summary: fmt.Sprintf("the metadata log of node %d is corrupt: %s", n.cfg.ID, d.cause),
		Impact: "the node cannot start again unless a majority of the controllers is running without it", Remedy: remedy,
	}}
}

func (n *running) repairProblems() []problem.Problem {
	last, _ := readRepair(lastRepairPath(n.cfg)) // The check is repeated, and other checks report a failed disk.
	if last == nil {
		n.integrity.repairedAt.Store(0)
		return nil
	}
	n.integrity.repairedAt.Store(last.Time.Unix())
	return []problem.Problem{{
		Kind: problem.MetadataLogRepaired,
		Summary: fmt.Sprintf("node %d replaced its corrupt metadata log at %s, and moved the files to %s: %s",
			n.cfg.ID, last.Time.Format(time.RFC3339), corruptDir(n.cfg), last.Cause),
		Impact: "the disk may be failing, and the node stops if the corruption recurs within 24 hours of that repair",
		Remedy: fmt.Sprintf("check the disk, then delete %s on node %d", corruptDir(n.cfg), n.cfg.ID),
	}}
}

var (
	metadataCorruptDesc = prometheus.NewDesc("kvorum_metadata_log_corrupt", "1 if corruption in the node's metadata log awaits repair.", nil, nil)
	metadataRepairDesc  = prometheus.NewDesc("kvorum_metadata_log_repair_timestamp_seconds",
		"Time of the last repair of the metadata log whose corrupt files are retained, or 0.", nil, nil)
)

// Describe implements prometheus.Collector.
func (i *integrity) Describe(out chan<- *prometheus.Desc) { prometheus.DescribeByCollect(i, out) }

// Collect implements prometheus.Collector.
func (i *integrity) Collect(out chan<- prometheus.Metric) {
	corrupt := 0.0
	if i.damage.Load() != nil {
		corrupt = 1
	}
	out <- prometheus.MustNewConstMetric(metadataCorruptDesc, prometheus.GaugeValue, corrupt)
	out <- prometheus.MustNewConstMetric(metadataRepairDesc, prometheus.GaugeValue, float64(i.repairedAt.Load()))
}
