package scrub

import (
	"errors"
	"io/fs"
	"log/slog"
	"slices"
	"sync"

	"kvorum/broker/replica"
	"kvorum/broker/scrub/core"
	"kvorum/broker/storage/sidecar"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

// state holds one entry for each local replica, and stores the entries in a file.
type state struct {
	dir    sidecar.Dir
	logger *slog.Logger
	saving sync.Mutex // orders the writes of the file

	mu       sync.Mutex // never held during I/O
	replicas map[core.Key]*core.Replica
	dirty    bool
	// lost is true if the file was unreadable. The first replicas are then scrubbed immediately, to find their mismatches again.
	lost bool
	// missing is true if there was no file, as after an upgrade. The first replicas are then scrubbed soon.
	missing bool
}

func loadState(files vfs.FS, dir string, logger *slog.Logger) *state {
	s := &state{dir: sidecar.Dir{FS: files, Path: dir}, logger: logger, replicas: map[core.Key]*core.Replica{}}
	var stored []core.Replica
	data, err := s.dir.Read(sidecar.ScrubState)
	if err == nil {
		stored, err = core.DecodeState(data)
	}
	if s.missing = errors.Is(err, fs.ErrNotExist); err != nil && !s.missing {
		logger.Warn("cannot read the scrub state, scrubbing all replicas", "file", s.dir.At(sidecar.ScrubState.Name), "error", err)
		s.lost, s.dirty = true, true
	}
	for _, r := range stored {
		r.Resume(nowMs())
		s.replicas[r.Key] = &r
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
	data, err := core.EncodeState(all)
	if err == nil {
		err = s.dir.Replace(sidecar.ScrubState, data)
	}
	if err != nil {
		s.logger.Warn("cannot save the scrub state", "file", s.dir.At(sidecar.ScrubState.Name), "error", err)
		s.mu.Lock()
		s.dirty = true
		s.mu.Unlock()
	}
}
