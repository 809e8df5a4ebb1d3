package metadata

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"

	"kvorum/admin/advice"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/nodedir"
	"kvorum/snapshot"
)

// Export writes the metadata of a stopped kvorum controller as a log directory that an Apache Kafka controller can start from. It reverses an Import.
type Export struct {
	// Source is the controller's log directory. To is the directory to write, which must be empty or not exist.
	Source, To string
	// NodeID is the controller that will use the new directory. It must be a voter in the log.
	NodeID kafka.NodeID
	// SegmentBytes is the size of a .log file; 0 means Kafka's default.
	SegmentBytes int64
	// TakePending includes the changes at the end of the Raft log that Source does not know to be committed, and ignores an unreadable Raft log. Without
	// it, both conditions are errors. Set it only if the controllers can no longer be started, and use the controller with the longest log.
	TakePending bool
}

// ExportResult describes what Export wrote.
type ExportResult struct {
	ClusterID   string            `json:"cluster_id"`
	NodeID      kafka.NodeID      `json:"node_id"`
	DirectoryID kafka.DirectoryID `json:"directory_id"`
	LogStart    kafka.Offset      `json:"log_start"`
	EndOffset   kafka.Offset      `json:"end_offset"`
	LastEpoch   kafka.LeaderEpoch `json:"last_epoch"`
	// QuorumEpoch is the epoch that the new quorum's elections start above. Brokers reject epochs lower than the highest they have seen, and the latest
	// elections may be recorded only on other controllers.
	QuorumEpoch kafka.LeaderEpoch `json:"quorum_epoch"`
	Checkpoints []string          `json:"checkpoints"`
	// Doubt explains why acknowledged changes may be missing. It is empty if none can be missing.
	Doubt string `json:"doubt,omitempty"`
}

// Run performs the export. It folds the whole log first, so it writes nothing if the log is corrupt. It writes meta.properties last, so a controller
// cannot start from an interrupted export.
func (e *Export) Run() (_ *ExportResult, err error) {
	m, err := openPath(e.Source, e.TakePending)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, m.Close()) }()
	if m.store == nil {
		return nil, fmt.Errorf("export: %s is not a kvorum controller's directory", e.Source)
	}
	doubt := m.Complete()
	if doubt != nil && !e.TakePending {
		return nil, advice.Errorf(advice.TakePending,
			"export: %w; if the controllers can no longer be started, export the longest log with its pending changes", doubt)
	}
	if m.stopped.Epoch > math.MaxInt32-2*epochMargin {
		return nil, fmt.Errorf("export: epoch %d is too close to the maximum epoch", m.stopped.Epoch)
	}
	meta, err := nodedir.ReadMeta(filepath.Dir(m.Path))
	if err != nil {
		return nil, fmt.Errorf("export: %w", err)
	}
	own, err := e.voter(m)
	if err != nil {
		return nil, fmt.Errorf("export: %w", err)
	}
	if entries, err := os.ReadDir(e.To); len(entries) > 0 || err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("export: %s must be an empty directory or not exist", e.To)
	}
	result := &ExportResult{
		ClusterID: meta.ClusterID, NodeID: e.NodeID, DirectoryID: own.DirectoryID,
		LogStart: m.store.LogStart(), EndOffset: m.store.EndOffset(), LastEpoch: m.store.LastEpoch(), QuorumEpoch: m.stopped.Epoch + epochMargin,
	}
	if doubt != nil {
		result.Doubt = doubt.Error()
	}
	if err := e.write(m, result); err != nil {
		return nil, fmt.Errorf("export: %w", err)
	}
	return result, nil
}

// voter folds the log and returns the voter with e.NodeID.
func (e *Export) voter(m *Log) (own nodedir.Voter, err error) {
	state, err := m.StateAt(EndOfLog)
	if err != nil {
		return own, err
	}
	voters, err := votersOfLog(state.Voters)
	if err != nil {
		return own, err
	}
	own, ok := voterOf(voters, e.NodeID)
	if !ok {
		return own, fmt.Errorf("node %d is not one of the voters %v in the metadata log", e.NodeID, voterIDs(voters))
	}
	return own, nil
}

func (e *Export) write(m *Log, r *ExportResult) error {
	dir := filepath.Join(e.To, nodedir.MetadataDir)
	view, err := m.store.View()
	if err != nil {
		return err
	}
	if err := errors.Join(view.ExportDir(nil, dir, e.SegmentBytes), view.Close()); err != nil {
		return err
	}
	checkpoints := e.checkpoints(m, r)
	if r.LogStart > 0 && len(checkpoints) == 0 {
		return fmt.Errorf("the log starts at offset %d, and no intact checkpoint covers the earlier records", r.LogStart)
	}
	if err := copyCheckpoints(checkpoints, dir); err != nil {
		return err
	}
	for _, c := range checkpoints {
		r.Checkpoints = append(r.Checkpoints, filepath.Base(c.path))
	}
	if err := nodedir.WriteFile(filepath.Join(dir, nodedir.QuorumStateFile), quorumStateText(r.QuorumEpoch)); err != nil {
		return err
	}
	return nodedir.WriteMeta(e.To, &nodedir.MetaProperties{Version: 1, ClusterID: r.ClusterID, NodeID: r.NodeID, DirectoryID: r.DirectoryID})
}

// checkpoints returns the intact checkpoints within the log's offset range. An Apache Kafka controller fails to start if its latest checkpoint is
// corrupt.
func (e *Export) checkpoints(m *Log, r *ExportResult) (out []checkpoint) {
	for _, c := range m.checkpoints {
		if c.id.Offset >= r.LogStart && c.id.Offset <= r.EndOffset && verifyCheckpoint(c) == nil {
			out = append(out, c)
		}
	}
	return out
}

// copyCheckpoints verifies the checkpoints and writes them durably to dir.
func copyCheckpoints(checkpoints []checkpoint, dir string) error {
	target, err := snapshot.OpenDir(nil, dir)
	if err != nil {
		return err
	}
	for _, c := range checkpoints {
		f, err := os.Open(c.path)
		if err != nil {
			return err
		}
		if err := errors.Join(target.Install(c.id, f), f.Close()); err != nil {
			return err
		}
	}
	return nil
}

// quorumStateText returns the quorum-state file of a node that knows the epoch but neither leads nor has voted in it (QuorumStateData version 1, for
// kraft.version 1). The first election uses a higher epoch.
func quorumStateText(epoch kafka.LeaderEpoch) []byte {
	text, err := json.Marshal(struct {
		LeaderID         kafka.NodeID      `json:"leaderId"`
		LeaderEpoch      kafka.LeaderEpoch `json:"leaderEpoch"`
		VotedID          kafka.NodeID      `json:"votedId"`
		VotedDirectoryID kafka.DirectoryID `json:"votedDirectoryId"`
		DataVersion      int               `json:"data_version"`
	}{kafka.NoNode, epoch, kafka.NoNode, kafka.ZeroUUID, 1})
	if err != nil {
		panic("admin: " + err.Error()) // marshaling numbers and IDs cannot fail
	}
	return text
}
