package metadata

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"kvorum/admin/internal/localdir"
	"kvorum/internal/bounded/readall"
	"kvorum/internal/jsonfile"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/metadatalog"
	"kvorum/metadatalog/nodedir"
	"kvorum/snapshot"
)

// source is the directory of one old controller.
type source struct {
	dir         string // log directory
	metadataDir string
	meta        *nodedir.MetaProperties
	segments    []logSegment
	checkpoints []checkpoint // intact checkpoints within the log, oldest first
	start       kafka.Offset
	end         kafka.EpochOffset // end of the log after Apache Kafka's log recovery
	highest     kafka.LeaderEpoch // highest epoch in any of its files
	staticIDs   []kafka.NodeID    // voters in its quorum-state file (kraft.version 0 only)
	notes       []string
	recovery    *recoveryManifest // the quorum recovery that wrote it, or nil
}

// ImportSource describes one source.
type ImportSource struct {
	Directory    string            `json:"directory"`
	NodeID       kafka.NodeID      `json:"node_id"`
	LogStart     kafka.Offset      `json:"log_start"`
	EndOffset    kafka.Offset      `json:"end_offset"`
	LastEpoch    kafka.LeaderEpoch `json:"last_epoch"`
	HighestEpoch kafka.LeaderEpoch `json:"highest_epoch"`
}

func (s *source) summary() ImportSource {
	return ImportSource{s.dir, s.meta.NodeID, s.start, s.end.Offset, s.end.Epoch, s.highest}
}

// better reports whether the log of s is preferred over the log of o.
func (s *source) better(o *source) bool {
	return cmp.Or(cmp.Compare(s.end.Epoch, o.end.Epoch), cmp.Compare(s.end.Offset, o.end.Offset),
		cmp.Compare(o.start, s.start), cmp.Compare(o.meta.NodeID, s.meta.NodeID)) > 0
}

// readSources reads all sources. They must belong to different, stopped nodes of one cluster.
func readSources(dirs []string) ([]*source, error) {
	if len(dirs) == 0 {
		return nil, errors.New("no source directory specified")
	}
	var sources []*source
	for _, dir := range dirs {
		s, err := readSource(dir)
		if err != nil {
			return nil, err
		}
		for _, o := range sources {
			switch {
			case o.meta.ClusterID != s.meta.ClusterID:
				return nil, fmt.Errorf("%s belongs to cluster %s, but %s belongs to cluster %s", s.dir, s.meta.ClusterID, o.dir, o.meta.ClusterID)
			case (o.recovery == nil) != (s.recovery == nil) || o.recovery != nil && o.recovery.Recovery != s.recovery.Recovery:
				return nil, fmt.Errorf("%s and %s were not written by the same quorum recovery", o.dir, s.dir)
			case o.meta.NodeID == s.meta.NodeID:
				return nil, fmt.Errorf("%s and %s both belong to node %d: specify one directory per controller", o.dir, s.dir, s.meta.NodeID)
			}
		}
		sources = append(sources, s)
	}
	return sources, nil
}

func readSource(dir string) (*source, error) {
	if filepath.Base(dir) == nodedir.MetadataDir {
		dir = filepath.Dir(dir)
	}
	s := &source{dir: dir, metadataDir: filepath.Join(dir, nodedir.MetadataDir)}
	var err error
	if s.meta, err = nodedir.ReadMeta(dir); err != nil {
		return nil, err
	}
	if s.recovery, err = manifestIn(dir); err != nil {
		return nil, err
	}
	if isDir(filepath.Join(s.metadataDir, nodedir.StoreDir)) {
		return nil, fmt.Errorf("%s belongs to a kvorum controller: only Apache Kafka directories can be imported", dir)
	}
	if err := localdir.CheckStopped(dir); err != nil {
		return nil, err
	}
	var found []checkpoint
	if s.segments, found, err = listMetadataDir(s.metadataDir); err != nil {
		return nil, fmt.Errorf("%s has no metadata log: specify a controller's metadata.log.dir (or the first of its log.dirs): %w", dir, err)
	}
	if err := s.readQuorumState(); err != nil {
		return nil, err
	}
	if err := s.readLog(); err != nil {
		return nil, err
	}
	return s, s.readCheckpoints(found)
}

// quorumState is the file in which a KRaft node stores its vote. Data version 0 is written while kraft.version is 0.
type quorumState struct {
	LeaderEpoch   kafka.LeaderEpoch `json:"leaderEpoch"`
	CurrentVoters []struct {
		VoterID kafka.NodeID `json:"voterId"`
	} `json:"currentVoters"`
	DataVersion int `json:"data_version"`
}

// maxQuorumState limits the size of the file, which is normally one line with a few voters.
const maxQuorumState = 64 << 10

func (s *source) readQuorumState() error {
	path := filepath.Join(s.metadataDir, nodedir.QuorumStateFile)
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		s.notes = append(s.notes, path+" does not exist: this controller has never voted")
		return nil
	}
	if err == nil && info.Size() > maxQuorumState {
		err = fmt.Errorf("%s is too large for a quorum-state file (%d bytes)", path, info.Size())
	}
	if err != nil {
		return err
	}
	text, err := readall.File(path)
	if err != nil {
		return err
	}
	var q quorumState
	if err := jsonfile.Unmarshal(text, &q); err != nil {
		return fmt.Errorf("invalid quorum-state file %s: %w", path, err)
	}
	if q.DataVersion > 1 || q.LeaderEpoch < 0 {
		return fmt.Errorf("invalid quorum-state file %s: unsupported version %d or negative epoch %d", path, q.DataVersion, q.LeaderEpoch)
	}
	s.highest = q.LeaderEpoch
	for _, v := range q.CurrentVoters {
		s.staticIDs = append(s.staticIDs, v.VoterID)
	}
	return nil
}

// readLog verifies every batch in the segments and finds the end of the log. It ignores a torn tail, as Apache Kafka does when it opens the log.
func (s *source) readLog() error {
	if len(s.segments) == 0 {
		return nil
	}
	s.start = s.segments[0].base
	s.end.Offset = s.start
	m := s.metadata()
	var torn *metadatalog.TornError
	for v, err := range m.segmentBatches(s.start) {
		switch {
		case errors.As(err, &torn) && torn.Offset >= s.segments[len(s.segments)-1].base:
			s.notes = append(s.notes, fmt.Sprintf("%v: ignoring the rest of the segment, as Apache Kafka would", err))
			return nil
		case err != nil:
			return err
		case v.Epoch() < s.end.Epoch:
			return fmt.Errorf("%s: the log is corrupt: the batch at offset %d has epoch %d but follows a batch with epoch %d",
				s.metadataDir, v.BaseOffset(), v.Epoch(), s.end.Epoch)
		}
		s.end = kafka.EpochOffset{Offset: v.EndOffset(), Epoch: v.Epoch()}
		s.highest = max(s.highest, v.Epoch())
	}
	return nil
}

// readCheckpoints collects the intact checkpoints of the log. A checkpoint beyond the end of the log was fetched from a leader, and the log restarts
// at it (as in KafkaRaftLog's constructor).
func (s *source) readCheckpoints(found []checkpoint) error {
	slices.SortFunc(found, func(a, b checkpoint) int {
		return cmp.Or(cmp.Compare(a.id.Epoch, b.id.Epoch), cmp.Compare(a.id.Offset, b.id.Offset))
	})
	for _, c := range found {
		s.highest = max(s.highest, c.id.Epoch)
		if err := verifyCheckpoint(c); errors.Is(err, snapshot.ErrCorrupt) {
			s.notes = append(s.notes, err.Error()+": skipping this checkpoint")
			continue
		} else if err != nil {
			return err
		}
		if kafka.Later(c.id, s.end) {
			s.segments, s.checkpoints, s.start, s.end = nil, nil, c.id.Offset, c.id
		}
		if c.id.Offset >= s.start && c.id.Offset <= s.end.Offset {
			s.checkpoints = append(s.checkpoints, c)
		}
	}
	if s.start > 0 && len(s.checkpoints) == 0 {
		return fmt.Errorf("%s starts at offset %d, and no intact checkpoint covers the earlier records", s.metadataDir, s.start)
	}
	return nil
}

func verifyCheckpoint(c checkpoint) error {
	r, err := snapshot.OpenFile(vfs.Default, c.path)
	if err != nil {
		return err
	}
	defer r.Close() // opened read-only
	if err := r.Verify(); err != nil {
		return fmt.Errorf("%s: %w", c.path, err)
	}
	if r.Epoch() != c.id.Epoch {
		return fmt.Errorf("%s: %w: its batches have epoch %d", c.path, snapshot.ErrCorrupt, r.Epoch())
	}
	return nil
}

// metadata returns a reader for the source.
func (s *source) metadata() *Log {
	return &Log{Path: s.metadataDir, segments: s.segments, checkpoints: s.checkpoints}
}

// digest hashes the imported batches and checkpoint names. The result is short enough to compare by eye.
func digest(m *Log, s *source) (string, error) {
	sum := sha256.New()
	for _, c := range s.checkpoints {
		sum.Write([]byte(filepath.Base(c.path)))
	}
	for v, err := range m.Batches(s.start, s.end.Offset) {
		if err != nil {
			return "", err
		}
		sum.Write(v)
	}
	return hex.EncodeToString(sum.Sum(nil)[:8]), nil
}

// copyLog appends the source's batches to an empty store, byte for byte.
func (s *source) copyLog(store *metadatalog.Store) error {
	if s.start > 0 {
		if err := store.Reset(kafka.EpochOffset{Offset: s.start, Epoch: s.epochBefore()}, 0, nil); err != nil {
			return err
		}
	}
	// Small batches are written together, because separate writes would cost one disk flush per record.
	const chunk = 4 << 20
	var pending []byte
	write := func(last bool) error {
		err := store.Append(metadatalog.Append{Batches: pending, Sync: last})
		pending = pending[:0]
		return err
	}
	for v, err := range s.metadata().Batches(s.start, s.end.Offset) {
		if err == nil && len(pending)+len(v) > chunk {
			err = write(false)
		}
		if err != nil {
			return err
		}
		pending = append(pending, v...)
	}
	return write(true)
}

// epochBefore returns the epoch of the record before the log start offset. That is the epoch of the checkpoint that ends there or, without such a
// checkpoint, its upper bound: the epoch of the first batch.
func (s *source) epochBefore() kafka.LeaderEpoch {
	for _, c := range s.checkpoints {
		if c.id.Offset == s.start {
			return c.id.Epoch
		}
	}
	for v, err := range s.metadata().segmentBatches(s.start) {
		if err == nil {
			return v.Epoch()
		}
		break
	}
	return s.end.Epoch
}
