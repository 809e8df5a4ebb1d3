package repair

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"kvorum/broker/storage/logdirs"
	"kvorum/internal/aging"
	"kvorum/internal/kafka"
	"kvorum/internal/problem"
)

// repairNotice is how long health mentions a completed repair.
const repairNotice = 24 * time.Hour

// moveReplica is the remedy for a disk that cannot hold a copy.
const moveReplica = "replace the replica with `kvorum partitions move`"

// recentRepairs holds the time of each partition's last repair by this process.
type recentRepairs map[kafka.TopicPartition]time.Time

func (r recentRepairs) add(tp kafka.TopicPartition, now time.Time) {
	maps.DeleteFunc(r, func(_ kafka.TopicPartition, at time.Time) bool { return now.Sub(at) > aging.Scale(repairNotice) })
	r[tp] = now
}

// Problems reports the open corruption, the recent repairs and the unreliable disks. It does not block.
func (r *Repairer) Problems() (all []problem.Problem) {
	for _, d := range r.Status().Open {
		all = append(all, d.problem(r.cfg.Self))
	}
	all = append(all, r.snapshotProblems()...)
	for _, dir := range r.cfg.Dirs.Unreliable() {
		all = append(all, problem.Problem{
			Kind: problem.DiskUnreliable,
			Summary: fmt.Sprintf("broker %d has found at least %d corrupt segments in %s within %d days",
				r.cfg.Self, logdirs.UnreliableSegments, dir, logdirs.UnreliableDays),
			Impact: "the disk may be failing, and records are lost if their other copies fail too",
			Remedy: "check the kernel log and the disk's SMART data, and replace the disk",
		})
	}
	now := r.cfg.Clock.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	repaired := problem.Problem{
		Kind:    problem.CorruptionRepaired,
		Summary: fmt.Sprintf("broker %d has repaired corrupt records in the last 24 hours", r.cfg.Self),
		Impact:  "the repaired replicas are intact again",
		Remedy:  "find out what changed the files, and check the rest with `kvorum cluster scrub`",
	}
	for tp, at := range r.repaired {
		if now.Sub(at) <= aging.Scale(repairNotice) {
			repaired.Partitions = append(repaired.Partitions, tp.String())
		}
	}
	if slices.Sort(repaired.Partitions); len(repaired.Partitions) > 0 {
		all = append(all, repaired)
	}
	return all
}

func (d Damage) problem(self kafka.BrokerID) problem.Problem {
	p := problem.Problem{
		Kind: problem.LogCorrupt, Partitions: []string{d.Partition.String()},
		Summary: fmt.Sprintf("broker %d has corrupt records: %s", self, d.Explain()),
		Impact:  "while this replica is the leader, consumers and new replicas wait at the corrupt records",
		Remedy:  "wait for the repair",
	}
	skip := fmt.Sprintf("kvorum partitions skip-corrupt %s", d.Partition)
	switch {
	case d.State == Waiting && len(d.Lost) == 0:
		p.Remedy = "make sure that the broker has disk space for a copy of one segment, or " + moveReplica
	case d.State == Waiting && d.leads:
		p.Remedy = "start all replicas; if this persists, give up the records with `" + skip + " --force`"
	case d.State == Waiting:
		p.Remedy = "start all replicas, and resolve any corruption that the leader reports"
	case d.offline:
		p.Summary = fmt.Sprintf("a corrupt log on broker %d is offline: %v", self, d.Err)
		p.Remedy = "if another replica is intact, wait for the copy, which needs disk space for the partition; otherwise repair the file, which the broker " +
			"reads again every minute; as a last resort, stop the brokers, move the partition's directory out of their log directories, start them, " +
			"and give up its records with `kvorum cluster losses accept " + d.Partition.Topic + "`"
	case d.State == Rebuilding:
		p.Remedy = "wait; if this persists, make sure that another broker is the leader, and that this one has disk space for a second copy of the partition, " +
			"or " + moveReplica
		if d.leads && d.incompatible {
			p.Remedy += "; if the other replicas are corrupt too, accept copies that may revive deleted keys with `" + skip + " --force`"
		}
	case d.State == Unrecoverable:
		if d.needsForce {
			skip += " --force"
		}
		p.Kind, p.Summary = problem.RecordsUnrecoverable, fmt.Sprintf("partition %s is corrupt: %s", d.Partition, d.Explain())
		p.Impact = "consumers and new replicas cannot read past these offsets"
		p.Remedy = "give up the records with `" + skip + "`"
		if d.incompatible {
			p.Remedy = "accept such a copy with `" + skip + "`"
		}
	}
	return p
}
