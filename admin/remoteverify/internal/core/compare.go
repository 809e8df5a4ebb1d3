// Package core compares the objects in a bucket with the catalog of remote segments and with the offsets of the partitions.
package core

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"kvorum/admin/remoteverify/report"
	remote "kvorum/broker/remote/core"
	"kvorum/internal/kafka"
)

// AbandonedAfterMs is the age at which an unfinished copy no longer counts as an upload in progress.
const AbandonedAfterMs = 60 * 60 * 1000

// Segment is a segment that was in the catalog at any time during the verification, in its latest state.
type Segment struct {
	Partition remote.Partition
	remote.Segment
	// Location is the key of the segment's objects without the suffix.
	Location string
	// Defect is what the inspection of the objects found, if anything. Only segments that were finished before the bucket was listed are inspected.
	Defect *report.Finding
}

// Object is a listed object whose key names a segment.
type Object struct {
	Partition     remote.Partition
	Key, Location string
	Size          int64
}

// RemoteRange is the range of offsets that a partition can read only from remote storage.
type RemoteRange struct{ LogStart, LocalStart kafka.Offset }

// Observation is the input of Compare. The cluster keeps changing, so the parts must be observed in this order: the local start offsets, the objects,
// the segments, and then the log start offsets and topics. A broker records a copy before it writes an object or deletes a local segment, and it raises
// the log start offset and records a deletion before it deletes an object. The later observations thus explain every change in the earlier ones.
type Observation struct {
	Objects  []Object
	Segments []Segment
	Ranges   map[remote.Partition]RemoteRange
	// Existing and Restorable hold the IDs of the current topics, and of the deleted topics that can be restored.
	Existing, Restorable map[kafka.TopicID]bool
	// StartedMs is the time at which the verification started.
	StartedMs int64
}

// Compare returns the inconsistencies in an observation.
func Compare(o Observation) *report.Report {
	r := &report.Report{Findings: []report.Finding{}, DeletedTopics: []report.DeletedTopic{}, Unchecked: []string{}}
	owners, copies, deleted := map[string]*Segment{}, map[remote.Partition][]*Segment{}, map[kafka.TopicID]report.DeletedTopic{}
	for i := range o.Segments {
		s := &o.Segments[i]
		id := s.Partition.TopicID
		if owners[s.Location] = s; s.State != remote.CopyStarted {
			// A deletion counts too, because a new leader may not have learned the log start offset that allowed it.
			copies[s.Partition] = append(copies[s.Partition], s)
		}
		if s.State != remote.CopyFinished {
			continue
		}
		if o.Existing[id] {
			r.Segments, r.Bytes = r.Segments+1, r.Bytes+int64(s.Size)
		} else {
			d := deleted[id]
			deleted[id] = report.DeletedTopic{Name: s.Partition.Topic, ID: id, Segments: d.Segments + 1, Bytes: d.Bytes + int64(s.Size), Restorable: o.Restorable[id]}
		}
		if s.Defect != nil && (o.Existing[id] || o.Restorable[id]) && s.Last >= o.Ranges[s.Partition].LogStart {
			add(r, s.Defect.Kind, s.Partition, s.Defect.Key, "offsets %d to %d: %s", s.Start, s.Last, s.Defect.Detail)
		}
	}
	for _, object := range o.Objects {
		switch s := owners[object.Location]; {
		case s == nil:
			add(r, report.Orphan, object.Partition, object.Key, "no segment in the catalog owns these %d bytes", object.Size)
		case s.State == remote.CopyStarted && s.EventMs < o.StartedMs-AbandonedAfterMs:
			add(r, report.Abandoned, object.Partition, object.Key, "broker %d did not finish the copy that wrote these %d bytes", s.Broker, object.Size)
		}
	}
	for p, needed := range o.Ranges {
		addHoles(r, p, needed, copies[p])
	}
	slices.SortFunc(r.Findings, func(a, b report.Finding) int {
		return cmp.Or(cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.Key, b.Key), cmp.Compare(a.Detail, b.Detail))
	})
	r.DeletedTopics = slices.AppendSeq(r.DeletedTopics, maps.Values(deleted))
	slices.SortFunc(r.DeletedTopics, func(a, b report.DeletedTopic) int { return cmp.Or(cmp.Compare(a.Name, b.Name), a.ID.Compare(b.ID)) })
	return r
}

func addHoles(r *report.Report, p remote.Partition, needed RemoteRange, copies []*Segment) {
	next := needed.LogStart
	expectUpTo := func(end kafka.Offset) {
		if end = min(end, needed.LocalStart); next < end {
			add(r, report.Hole, p, "", "offsets %d to %d are neither on the leader's disk nor in the catalog", next, end-1)
		}
	}
	slices.SortFunc(copies, func(a, b *Segment) int { return cmp.Compare(a.Start, b.Start) })
	for _, s := range copies {
		expectUpTo(s.Start)
		next = max(next, s.Last+1)
	}
	expectUpTo(needed.LocalStart)
}

func add(r *report.Report, kind report.Kind, p remote.Partition, key, format string, args ...any) {
	r.Findings = append(r.Findings, report.Finding{Kind: kind, Partition: p.TopicPartition.String(), Key: key, Detail: fmt.Sprintf(format, args...)})
}
