package balancer

import (
	"fmt"
	"maps"
	"slices"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	api "kvorum/protocol/balancer"
	"kvorum/protocol/load"
)

// This file handles the failed log directories of brokers that keep running. The controller removes such a directory from the broker's registration, and
// the replicas in it count as lost after kvorum.balancer.broker.down.ms, like the replicas of a broker that is down.

// dirDeadline is when the replicas in a broker's failed log directories count as lost. Every broker has one, because only an evaluation can tell whether
// there are such replicas.
type dirDeadline struct {
	// sinceMs is when the broker's directories last changed, or when this process first saw the broker.
	sinceMs int64
	passed  bool
}

// assessDirectories fills in the deadlines of the assessment.
func (b *Balancer) assessDirectories() {
	a := &b.assessment
	a.deadlines = make(map[kafka.BrokerID]dirDeadline, b.in.Image.BrokerCount())
	for broker := range b.in.Image.Brokers() {
		d := dirDeadline{sinceMs: b.history.brokers[broker.ID].dirsChangedMs}
		lostMs := d.sinceMs + b.settings.BrokerDownMs
		if d.passed = b.in.NowMs >= lostMs || b.waived(d.sinceMs); !d.passed {
			a.expiresMs = earliest(a.expiresMs, lostMs)
		}
		a.deadlines[broker.ID] = d
	}
}

// directoriesOutdatePlan reports whether a broker's directories have changed since an earlier assessment, or whether replicas have come to count as lost.
func (b *Balancer) directoriesOutdatePlan(before map[kafka.BrokerID]dirDeadline) bool {
	for id, old := range before {
		d := b.assessment.deadlines[id]
		if d.sinceMs != old.sinceMs || d.passed != old.passed && b.evaluation != nil && b.evaluation.failed[id] > 0 {
			return true
		}
	}
	return false
}

// inFailedDir reports whether a replica is assigned to a log directory that its broker no longer has. A replica that its broker has assigned to
// kafka.DirectoryLost does not count: the broker is repairing it, and it may have the only intact copy of some records.
func inFailedDir(im *image.Image, part *image.Partition, id kafka.BrokerID) bool {
	dir := part.Directory(id)
	if dir.Reserved() {
		return false
	}
	broker := im.Broker(id)
	return broker != nil && !broker.HasDirectory(dir)
}

// lostWithDir reports whether a replica has been in a failed log directory for long enough to be replaced.
func (b *Balancer) lostWithDir(part *image.Partition, id kafka.BrokerID) bool {
	return b.assessment.deadlines[id].passed && inFailedDir(b.in.Image, part, id)
}

// failedReplicas returns the brokers whose replica counts as lost although the planner does not see the broker as lost: the replica's log directory has
// failed, or the lost broker is being decommissioned. It also counts the replicas in failed directories in e.
func (t *Task) failedReplicas(part *image.Partition, e *evaluation) (lost []int32) {
	for _, id := range part.Replicas {
		failed := inFailedDir(t.Image, part, id)
		if failed {
			e.failed[id]++
		}
		if failed && t.planning.deadlines[id].passed || t.stored.isDraining(id) && stateOf(t.planning.states, id) == api.BrokerLost {
			lost = append(lost, int32(id))
		}
	}
	return lost
}

// risksDuplicates reports whether an Apache Kafka broker has a failed log directory. Such a broker receives no replicas. It could otherwise get a partition
// back that is still on the failed disk, and unlike a kvorum broker, it would fail to start with both copies once that disk works again.
func risksDuplicates(report load.Broker) bool {
	return report.SizesOnly && slices.ContainsFunc(report.Dirs, func(d load.Dir) bool { return d.Offline })
}

// describeFailedDirs returns a hold for each broker whose failed directories may still return, and a warning for each other broker that has any.
func (v *View) describeFailedDirs() (holds []api.Hold, warnings []string) {
	for _, id := range slices.Sorted(maps.Keys(v.evaluation.failed)) {
		text := fmt.Sprintf("broker %d has %s in a failed log directory", id, count(v.evaluation.failed[id], "replica", "replicas"))
		switch d := v.deadlines[id]; {
		case !v.settings.auto():
			warnings = append(warnings, text+"; repair or replace the disk, or set kvorum.balancer.mode=auto to replace such replicas")
		case d.passed:
			warnings = append(warnings, text)
		default:
			holds = append(holds, api.Hold{
				Kind: api.HoldFailedDirectory, Brokers: []int32{int32(id)}, SinceMs: d.sinceMs, UntilMs: d.sinceMs + v.settings.BrokerDownMs,
				Message: text + ", which counts as lost unless it returns within kvorum.balancer.broker.down.ms", Command: resumeNowCommand,
			})
		}
	}
	return holds, warnings
}
