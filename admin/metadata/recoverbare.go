package metadata

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"kvorum/admin/internal/localdir"
	"kvorum/broker/storage"
	"kvorum/broker/storage/logdirs"
	"kvorum/broker/storage/setaside"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/metadatalog/historyid"
	"kvorum/metadatalog/nodedir"
)

// logDirectory is a formatted log directory. It is bare if it has no metadata log, although its partitions may be intact.
type logDirectory struct {
	history historyid.Copy // from the journal
	path    string
	meta    *nodedir.MetaProperties
	// partitions lists the partitions that have a directory in it.
	partitions []storedLog
	// retained lists the logs of deleted topics that the broker can restore.
	retained []logdirs.RetainedLog
}

// storedLog is a partition directory. topicID is zero if the directory has no readable topic ID.
type storedLog struct {
	kafka.TopicPartition
	topicID kafka.TopicID
}

// noteBare reports whether path is a bare directory, and adds it to the plan if so.
func (p *RecoveryPlan) noteBare(path string) (bool, error) {
	if !isDir(path) {
		return false, nil
	}
	meta, err := nodedir.ReadMeta(path)
	if errors.Is(err, nodedir.ErrNotFormatted) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	if hasLog, err := hasMetadataLog(path); hasLog || err != nil {
		return false, err
	}
	if err := errors.Join(localdir.CheckStopped(path), p.noteCluster(path, meta.ClusterID)); err != nil {
		return false, err
	}
	d, err := readLogDirectory(path, meta)
	if err != nil {
		return false, err
	}
	p.bare, p.WithoutMetadata = append(p.bare, *d), append(p.WithoutMetadata, path)
	return true, nil
}

// readLogDirectory lists the logs in a log directory.
func readLogDirectory(path string, meta *nodedir.MetaProperties) (*logDirectory, error) {
	history, err := logdirs.HistoryIn(vfs.Default, path)
	if err != nil {
		return nil, err
	}
	d := &logDirectory{path: path, meta: meta, history: history}
	partitions, err := partitionsIn(path)
	if err != nil {
		return nil, err
	}
	ids := logdirs.TopicIDsIn(vfs.Default, path)
	for _, tp := range partitions {
		log := storedLog{TopicPartition: tp}
		// One unreadable file must not stop the recovery. The plan reports the log as a stray.
		if id, ok, _ := ids.Of(tp); ok {
			log.topicID = id
		}
		d.partitions = append(d.partitions, log)
	}
	d.retained, err = logdirs.RetainedIn(vfs.Default, path)
	return d, err
}

// highestEpochIn returns the highest leader epoch that can be read from a log. It includes the last batch, because leader-epoch-checkpoint is stale after
// a crash.
func highestEpochIn(logDir string, log storedLog) kafka.LeaderEpoch {
	files := storage.SetAside{Path: filepath.Join(logDir, log.String()), Stray: new(storage.StrayDetails)}
	_ = setaside.InspectStray(vfs.Default, &files) // The broker cannot use an unreadable log either.
	return files.Stray.HighestEpoch
}

// partitionsIn lists the partitions that have a directory in a log directory.
func partitionsIn(logDir string) (partitions []kafka.TopicPartition, err error) {
	entries, err := os.ReadDir(logDir)
	if err != nil {
		return nil, fmt.Errorf("list the partitions in %s: %w", logDir, err)
	}
	for _, e := range entries {
		if tp, ok := logdirs.PartitionOf(e.Name()); ok && e.IsDir() {
			partitions = append(partitions, tp)
		}
	}
	return partitions, nil
}

// showsNoReplicas reports whether a broker should have replicas, but none of its specified directories holds a partition. Either the partitions are
// lost, or the operator has copied only the metadata; the files do not show which.
func (p *RecoveryPlan) showsNoReplicas(id kafka.BrokerID) bool {
	node := kafka.NodeID(id)
	return !slices.ContainsFunc(p.Copies, func(c RecoveryCopy) bool { return c.node == node && c.logs != nil && len(c.logs.partitions) > 0 }) &&
		!slices.ContainsFunc(p.bare, func(d logDirectory) bool { return d.meta.NodeID == node && len(d.partitions) > 0 }) &&
		p.hasReplicas(id)
}

// survivesBare reports whether a broker's bare directories are its original disks, and not empty replacements. A registered directory ID is no proof
// if the broker should have replicas: a disk can be formatted with the old ID.
func (p *RecoveryPlan) survivesBare(id kafka.BrokerID) bool {
	registered := false
	for _, d := range p.bare {
		if d.meta.NodeID != kafka.NodeID(id) {
			continue
		}
		if len(d.partitions) > 0 {
			return true
		}
		if b := p.image.Broker(id); b != nil && slices.Contains(b.Directories, d.meta.DirectoryID) {
			registered = true
		}
	}
	return registered && !p.hasReplicas(id)
}

// hasReplicas reports whether the copy assigns any partition to a broker.
func (p *RecoveryPlan) hasReplicas(id kafka.BrokerID) bool {
	for t := range p.image.Topics() {
		for _, part := range t.Partitions() {
			if slices.Contains(part.Replicas, id) {
				return true
			}
		}
	}
	return false
}

// findStrays lists the partitions in bare directories that the new quorum does not assign to their brokers.
func (p *RecoveryPlan) findStrays() {
	for _, d := range p.bare {
		for _, log := range d.partitions {
			// The broker also treats a directory with an unreadable topic ID as a stray.
			if !isReplica(p.image.Partition(log.topicID, log.Partition), kafka.BrokerID(d.meta.NodeID)) {
				p.Stray = append(p.Stray, log.String())
			}
		}
	}
	slices.Sort(p.Stray)
	p.Stray = slices.Compact(p.Stray)
}
