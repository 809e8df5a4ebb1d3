package metadata

import (
	"errors"
	"fmt"
	"slices"

	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/metadatalog/replay"
	"kvorum/snapshot"
	"kvorum/snapshot/loader"
)

// State is the metadata as of one offset.
type State struct {
	Image *image.Image
	// KRaftVersion and Voters come from the latest control records. Voters is nil if the log has none (kraft.version 0).
	KRaftVersion int16
	Voters       *record.KRaftVoters
	// OpenTransaction is the first offset of an unfinished metadata transaction, whose records are not in Image, or kafka.NoOffset if there is none.
	OpenTransaction kafka.Offset
	// Damaged holds the errors of corrupt checkpoints that were skipped.
	Damaged []error
}

// EndOfLog is an offset that stands for the end of the metadata.
const EndOfLog = kafka.Offset(1<<63 - 1)

// StateAt folds the metadata up to and including the batch that contains offset at. Pass EndOfLog for the latest state. StateAt starts from the
// latest intact checkpoint that ends at or before at+1, or from offset 0. For a standalone checkpoint, it always returns the checkpoint's state.
func (m *Log) StateAt(at kafka.Offset) (*State, error) {
	s := new(State)
	r := replay.New(s.observe)
	if err := m.loadCheckpoint(s, r, at); err != nil {
		return nil, err
	}
	return m.advance(s, r, at)
}

// StatesAt returns the results of Log.StateAt for two offsets. It replays the log once, from the checkpoint of the earlier offset.
//
// Unstable: StatesAt is exported only for kvorum's own packages.
func StatesAt(m *Log, a, b kafka.Offset) (atA, atB *State, err error) {
	if a > b {
		atB, atA, err = StatesAt(m, b, a)
		return atA, atB, err
	}
	s := new(State)
	r := replay.New(s.observe)
	if err := m.loadCheckpoint(s, r, a); err != nil {
		return nil, nil, err
	}
	if atA, err = m.advance(s, r, a); err != nil {
		return nil, nil, err
	}
	atB, err = m.advance(s, r, b)
	return atA, atB, err
}

// advance replays the log up to the batch that contains offset at, and returns a copy of s. s must be the observer of r.
func (m *Log) advance(s *State, r *replay.Replayer, at kafka.Offset) (*State, error) {
	s.OpenTransaction = kafka.NoOffset
	if m.alone {
		s.Image = r.Image()
		return new(*s), nil
	}
	for v, err := range m.Batches(r.NextOffset(), max(at, at+1)) { // EndOfLog+1 overflows
		if err == nil && v.BaseOffset() > r.NextOffset() {
			err = fmt.Errorf("%s starts at offset %d, and no intact checkpoint covers the earlier records: specify the directory that contains both",
				m.Path, v.BaseOffset())
		}
		if err == nil {
			_, err = r.Feed(v)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", m.Path, err)
		}
	}
	if began, open := r.InTransaction(); open {
		s.OpenTransaction = began
	}
	s.Image = r.Image()
	if at != EndOfLog && s.Image.At().Offset < 0 {
		return nil, fmt.Errorf("%s has no records up to offset %d", m.Path, at)
	}
	return new(*s), nil
}

func (s *State) observe(_ kafka.Offset, _ kafka.LeaderEpoch, c record.Control) {
	switch c := c.(type) {
	case *record.KRaftVersion:
		s.KRaftVersion = c.KRaftVersion
	case *record.KRaftVoters:
		s.Voters = c
	}
}

// loadCheckpoint loads the latest intact checkpoint that contains no offset after at.
func (m *Log) loadCheckpoint(s *State, r *replay.Replayer, at kafka.Offset) error {
	for _, c := range slices.Backward(m.checkpoints) {
		if !m.alone && c.id.Offset-1 > at {
			continue
		}
		err := loadCheckpointFile(c, r)
		if err == nil {
			return nil
		}
		if m.alone || !errors.Is(err, snapshot.ErrCorrupt) {
			return err
		}
		s.Damaged = append(s.Damaged, err)
	}
	return nil
}

// loadCheckpointFile loads one file, including its footer. A file without a valid checkpoint name has no known log position, so it is loaded as if it
// ended at offset 0.
func loadCheckpointFile(c checkpoint, r *replay.Replayer) error {
	file, err := snapshot.OpenFile(vfs.Default, c.path)
	if err != nil {
		return err
	}
	defer file.Close() // opened read-only
	s, err := loader.ReadSnapshot(c.id, file)
	if err != nil {
		return fmt.Errorf("%s: %w", c.path, err)
	}
	r.Load(s)
	return nil
}
