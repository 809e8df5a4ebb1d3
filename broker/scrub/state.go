package scrub

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"
	"sync"

	"kvorum/broker/replica"
	"kvorum/broker/scrub/core"
	"kvorum/broker/storage/sidecar"
	"kvorum/internal/bounded/jsondoc"
	"kvorum/internal/kafka"
)

// state holds one entry for each local replica, and stores the entries in a journal.
type state struct {
	table  sidecar.Table
	logger *slog.Logger
	saving sync.Mutex // orders the writes

	mu       sync.Mutex // never held during I/O
	replicas map[core.Key]*core.Replica
	dirty    bool
	// lost is true if the stored entries were lost. The first replicas are then scrubbed immediately, to find their mismatches again.
	lost bool
	// missing is true if there were none, as after an upgrade. The first replicas are then scrubbed soon.
	missing bool
}

func loadState(table sidecar.Table, logger *slog.Logger) *state {
	rows, lost := table.Rows()
	s := &state{table: table, logger: logger, replicas: map[core.Key]*core.Replica{}, lost: lost, missing: !lost && len(rows) == 0}
	for _, row := range rows {
		var r core.Replica
		if jsondoc.Decode([]byte(row), &r) != nil {
			s.lost = true
			continue
		}
		r.Resume(nowMs())
		s.replicas[r.Key] = &r
	}
	if s.lost {
		logger.Warn("the scrub state is lost, scrubbing all replicas")
	}
	return s
}

// track makes the entries match the hosted partitions, and calls visit for each one.
func (s *state) track(hosted func() []*replica.Partition, visit func(*core.Replica, *replica.Partition)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now, current := nowMs(), make(map[core.Key]*core.Replica, len(s.replicas))
	add := func(key core.Key, topic string) *core.Replica {
		r := s.replicas[key]
		if r == nil {
			r, s.dirty = &core.Replica{Key: key, SinceMs: now, Requested: s.lost, Unknown: s.missing}, true
		}
		r.Topic, r.SinceMs = topic, min(r.SinceMs, now) // The clock may have been set back.
		current[key] = r
		return r
	}
	add(core.NodeFiles, kafka.MetadataTopic)
	for _, p := range hosted() {
		r := add(core.Key{TopicID: p.TopicID(), Partition: p.Name().Partition}, p.Name().Topic)
		mismatches, history, tracked := len(r.Mismatches), r.History, r.Tracked
		visit(r, p)
		s.dirty = s.dirty || len(r.Mismatches) != mismatches || r.History != history || r.Tracked != tracked
	}
	s.replicas, s.dirty, s.lost, s.missing = current, s.dirty || len(current) != len(s.replicas), false, false
}

// each calls visit for every entry. It does not mark the state as changed.
func (s *state) each(visit func(*core.Replica)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range s.replicas {
		visit(r)
	}
}

// get returns a copy of an entry.
func (s *state) get(key core.Key) (core.Replica, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if r := s.replicas[key]; r != nil {
		return clone(r), true
	}
	return core.Replica{}, false
}

func clone(r *core.Replica) core.Replica {
	c := *r
	c.Mismatches = slices.Clone(r.Mismatches)
	return c
}

// update changes an entry, if it exists.
func (s *state) update(key core.Key, change func(*core.Replica)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if r := s.replicas[key]; r != nil {
		change(r)
		s.dirty = true
	}
}

// request requests a pass of the selected topics.
func (s *state) request(selected func(topic string) bool) {
	now := nowMs()
	s.each(func(r *core.Replica) {
		if selected(r.Topic) || r.Key == core.NodeFiles {
			r.Request(now)
			s.dirty = true
		}
	})
}

// save makes the entries durable if they have changed. After a failure, the next call tries again.
func (s *state) save() {
	s.saving.Lock()
	defer s.saving.Unlock()
	s.mu.Lock()
	if !s.dirty || s.lost {
		s.mu.Unlock()
		return
	}
	all := make([]core.Replica, 0, len(s.replicas))
	for _, r := range s.replicas {
		all = append(all, clone(r))
	}
	s.dirty = false
	s.mu.Unlock()
	rows := make(map[string]string, len(all))
	for _, r := range all {
		row, _ := json.Marshal(r) // Every field has an encoding.
		rows[fmt.Sprint(r.TopicID, "-", r.Partition)] = string(row)
	}
	if err := s.table.StoreRows(rows); err != nil {
		s.logger.Warn("cannot save the scrub state", "error", err)
		s.mu.Lock()
		s.dirty = true
		s.mu.Unlock()
	}
}
