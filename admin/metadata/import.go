package metadata

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"kvorum/admin/advice"
	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/metadatalog"
	"kvorum/metadatalog/nodedir"
	"kvorum/metadatalog/record"
	"kvorum/migration/kraft"
	"kvorum/protocol/batch"
)

// Import formats one controller with the metadata of a stopped Apache Kafka quorum. Run it on every controller with the same sources, or with copies
// of them. All controllers then have the same log, which Raft verifies before the quorum starts. The sources are not modified.
type Import struct {
	// Sources are the log directories (metadata.log.dir) of a majority of the old
	// controllers.
	Sources []string
	// ClusterID, if set, is the cluster that the sources must belong to.
	ClusterID string
	// NodeID, LogDirs and MetadataLogDir are as in Format. The node must be a voter in the imported log, but its own directory does not have to be a
	// source.
	NodeID         kafka.NodeID
	LogDirs        []string
	MetadataLogDir string
	// StaticVoters (controller.quorum.voters) and Listener (the controller listener's name) supply the voter addresses for a log with kraft.version 0,
	// which does not record them. Controllers, if set, also supplies the directory IDs. It is required if the directory of any voter is not among the
	// sources.
	StaticVoters []config.Voter
	Listener     string
	Controllers  []nodedir.Voter
}

// epochMargin is the gap between the highest known epoch and the new quorum's epochs. A controller whose directory is lost may have campaigned in
// higher epochs, and a broker that saw them would never follow the new quorum.
const epochMargin = 1000

// ImportPlan describes what an import reads and what it writes.
type ImportPlan struct {
	ClusterID string         `json:"cluster_id"`
	Sources   []ImportSource `json:"sources"`
	// TakenFrom is the source whose log is imported: the one with the highest last epoch, then the highest end offset, as in a KRaft election.
	TakenFrom   string            `json:"taken_from"`
	LogStart    kafka.Offset      `json:"log_start"`
	EndOffset   kafka.Offset      `json:"end_offset"`
	LastEpoch   kafka.LeaderEpoch `json:"last_epoch"`
	Checkpoints []string          `json:"checkpoints"`
	// Digest is a hash of the imported batches. It must be the same on every controller.
	Digest string `json:"digest"`
	// EpochBase is the epoch that the new quorum's epochs start above.
	EpochBase       kafka.LeaderEpoch `json:"epoch_base"`
	KRaftVersion    int16             `json:"kraft_version"`
	Voters          []nodedir.Voter   `json:"voters"`
	MetadataVersion string            `json:"metadata_version"`
	Topics          int               `json:"topics"`
	Partitions      int               `json:"partitions"`
	Brokers         int               `json:"brokers"`
	Notes           []string          `json:"notes,omitempty"`

	taken *source
	// recovery is the quorum recovery that wrote the sources, or nil if Apache Kafka wrote them. kept lists the existing directories of this node that
	// remain in use.
	recovery *recoveryManifest
	kept     []string
	// upgrade is the batch that upgrades a log from kraft.version 0 to 1, or nil if none is needed.
	upgrade []byte
}

// Plan reads and validates the sources and returns what Run would do. It writes nothing.
func (i *Import) Plan() (*ImportPlan, error) {
	if i.MetadataLogDir == "" {
		return nil, errors.New("import: neither log.dirs nor metadata.log.dir is set")
	}
	sources, err := readSources(i.Sources)
	if err != nil {
		return nil, fmt.Errorf("import: %w", err)
	}
	plan := &ImportPlan{ClusterID: sources[0].meta.ClusterID, recovery: sources[0].recovery}
	if i.ClusterID != "" && i.ClusterID != plan.ClusterID {
		return nil, fmt.Errorf("import: %s belongs to cluster %s, not %s", sources[0].dir, plan.ClusterID, i.ClusterID)
	}
	if err := plan.choose(sources); err != nil {
		return nil, fmt.Errorf("import: %w", err)
	}
	state, err := plan.fold()
	if err == nil {
		err = i.resolveVoters(plan, sources, state)
	}
	if err != nil {
		return nil, fmt.Errorf("import the log of %s: %w", plan.TakenFrom, err)
	}
	if err := i.checkTargets(plan); err != nil {
		return nil, fmt.Errorf("import: %w", err)
	}
	return plan, nil
}

// choose selects the log that would win a KRaft election among the sources: the highest last epoch, then the highest end offset. Logs that match in
// both hold the same records. Ties go to the lowest start offset and then the lowest node ID, so every controller selects the same log.
func (p *ImportPlan) choose(sources []*source) error {
	best, highest := sources[0], kafka.LeaderEpoch(0)
	for _, s := range sources {
		if s.better(best) {
			best = s
		}
		highest = max(highest, s.highest)
		p.Sources = append(p.Sources, s.summary())
		p.Notes = append(p.Notes, s.notes...)
	}
	if best.end.Offset == 0 {
		return advice.Errorf(advice.FormatEmpty, "nothing to import: no source directory contains a record")
	}
	if highest > 1<<31-1-2*epochMargin {
		return fmt.Errorf("epoch %d is too close to the maximum epoch", highest)
	}
	p.taken, p.TakenFrom, p.EpochBase = best, best.dir, highest+epochMargin
	p.LogStart, p.EndOffset, p.LastEpoch = best.start, best.end.Offset, best.end.Epoch
	for _, c := range best.checkpoints {
		p.Checkpoints = append(p.Checkpoints, filepath.Base(c.path))
	}
	return nil
}

// fold replays the whole log to verify that it is readable and that kvorum supports its feature levels.
func (p *ImportPlan) fold() (*State, error) {
	m := p.taken.metadata()
	state, err := m.StateAt(p.EndOffset - 1)
	if err != nil {
		return nil, err
	}
	if p.Digest, err = digest(m, p.taken); err != nil {
		return nil, err
	}
	im := state.Image
	p.KRaftVersion, p.MetadataVersion = state.KRaftVersion, im.MetadataVersion().String()
	p.Topics, p.Partitions, p.Brokers = im.TopicCount(), im.PartitionCount(), im.BrokerCount()
	if state.OpenTransaction != kafka.NoOffset {
		p.Notes = append(p.Notes, fmt.Sprintf("the metadata transaction that started at offset %d is still open: the first active controller will abort it",
			state.OpenTransaction))
	}
	return state, kraft.Supported(im)
}

// Run plans the import and writes this node's directories. It builds the log in a temporary directory, renames that directory once it is complete and
// durable, and writes meta.properties last. An interrupted import therefore leaves an unformatted directory and can be run again.
func (i *Import) Run() (*ImportPlan, error) {
	plan, err := i.Plan()
	if err != nil {
		return nil, err
	}
	own, ok := voterOf(plan.Voters, i.NodeID)
	if !ok {
		panic(fmt.Sprintf("admin: node %d is not a voter in the plan", i.NodeID))
	}
	target := filepath.Join(i.MetadataLogDir, nodedir.MetadataDir)
	building := target + ".import"
	if err := clearBuilding(building, target); err != nil {
		return nil, fmt.Errorf("import: remove the files of an earlier import: %w", err)
	}
	if err := plan.write(building); err != nil {
		return nil, fmt.Errorf("import the log of %s: %w", plan.TakenFrom, err)
	}
	if err := i.writeIdentity(plan, building); err != nil {
		return nil, fmt.Errorf("import: %w", err)
	}
	if slices.Contains(plan.kept, i.MetadataLogDir) {
		err = setAside(target, building)
	}
	if err == nil {
		err = moveInto(building, target)
	}
	if err != nil {
		return nil, fmt.Errorf("import: %w", err)
	}
	for _, dir := range i.dirs() {
		if slices.Contains(plan.kept, dir) {
			continue // rewriting meta.properties would change the broker's identity
		}
		id := own.DirectoryID
		if dir != i.MetadataLogDir {
			if id, err = randomDirectory(dir); err != nil {
				return nil, fmt.Errorf("import: %w", err)
			}
		}
		meta := &nodedir.MetaProperties{Version: 1, ClusterID: plan.ClusterID, NodeID: i.NodeID, DirectoryID: id}
		if err := nodedir.WriteMeta(dir, meta); err != nil {
			return nil, fmt.Errorf("import: %w", err)
		}
	}
	return plan, nil
}

// dirs returns all directories of the node, with the metadata log directory last.
func (i *Import) dirs() []string {
	dirs := slices.DeleteFunc(slices.Clone(i.LogDirs), func(d string) bool { return d == i.MetadataLogDir })
	return append(dirs, i.MetadataLogDir)
}

// batchAfter builds a control batch to append to the imported log.
func batchAfter(end kafka.Offset, epoch kafka.LeaderEpoch, timestampMs int64, controls ...record.Control) ([]byte, error) {
	encoded, err := record.EncodeControls(controls...)
	if err != nil {
		return nil, err
	}
	return batch.AppendControl(nil, end, epoch, timestampMs, encoded), nil
}

// write creates the metadata directory with the store and the checkpoints. All of it is durable when write returns.
func (p *ImportPlan) write(dir string) error {
	store, err := metadatalog.Open(filepath.Join(dir, nodedir.StoreDir), metadatalog.Options{})
	if err != nil {
		return err
	}
	err = p.taken.copyLog(store)
	if err == nil && (store.EndOffset() != p.EndOffset || store.LastEpoch() != p.LastEpoch) {
		err = fmt.Errorf("%s changed while it was being read: it ended at offset %d in epoch %d and now ends at offset %d in epoch %d: stop its controller",
			p.TakenFrom, p.EndOffset, p.LastEpoch, store.EndOffset(), store.LastEpoch())
	}
	if err == nil && p.upgrade != nil {
		err = store.Append(metadatalog.Append{Batches: p.upgrade, Sync: true})
	}
	if err := errors.Join(err, store.Close()); err != nil {
		return err
	}
	return copyCheckpoints(p.taken.checkpoints, dir)
}
