package scrub

import (
	"cmp"

	"kvorum/broker/repair"
	"kvorum/broker/storage"
	"kvorum/protocol/scrubbing"
)

// addRepairs adds the open corruption and the number of repairs to a status.
func (s *Scrubber) addRepairs(status *scrubbing.Status, selected func(topic string) bool) {
	repairs := s.cfg.Replicas.Repairs().Status()
	status.Repairs = repairs.Repaired
	for _, d := range repairs.Open {
		if selected(d.Partition.Topic) {
			status.Findings = append(status.Findings, s.findingsOf(d)...)
		}
	}
}

func (s *Scrubber) findingsOf(d repair.Damage) (all []scrubbing.Finding) {
	f := scrubbing.Finding{
		Topic: d.Partition.Topic, Partition: d.Partition.Partition, Range: scrubbing.Range{From: d.From, To: max(d.From, d.To)},
		State: scrubbing.Blocked, Detail: cmp.Or(d.Reason, "the replica must be copied from the leader"),
	}
	switch {
	case d.State == repair.Repairing || s.cfg.Dirs.Moves.Repairing(d.Partition):
		f.State, f.Detail = scrubbing.Repairing, d.Err.Error()
	case d.State == repair.Unrecoverable:
		f.State, f.Detail = scrubbing.Lost, d.Explain()
	}
	if len(d.Lost) == 0 {
		return []scrubbing.Finding{f}
	}
	for _, lost := range d.Lost {
		f.From, f.To = lost.From, lost.To
		all = append(all, f)
	}
	return all
}

// awaitsRepair reports whether a log has corruption for which no repair has been attempted yet.
func (s *Scrubber) awaitsRepair(l *storage.Log) bool {
	_, found := s.cfg.Replicas.Repairs().Find(l, func(d repair.Damage) bool { return d.State == repair.Repairing })
	return found
}
