//go:build processes

package corruption

import (
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// kind is a kind of file. Its zero values select every case and the strictest checks, so each exception is visible in the tables.
type kind struct {
	name, pattern string
	// pick selects one of the matching files. The default is the last one.
	pick func(paths []string) string
	// topics and states limit the cases to those in which the file exists.
	topics []string
	states []state
	// An empty file has no content to damage, and a constant file has no older version.
	empty, constant bool
	// unread is true if no program depends on the content, so the damage may remain.
	unread bool
	// tiered is true if the file exists only with tiered storage.
	tiered bool
	// lazy is true if the node may leave the damage until the content changes and the node stops.
	lazy bool
	// superseded is true if the damage may remain once a later file of this kind exists.
	superseded bool
	// refusal matches the error with which the node may exit. The operator then restores the file.
	refusal string
	// change creates a new version of the file, if the common workload does not.
	change func(*nodeTest)
	// properties are the configs without which a short test does not create the file.
	properties map[string]string
}

func first(paths []string) string { return paths[0] }

// sealed returns the file of the second segment, or of the first one if compaction has merged them.
func sealed(paths []string) string { return paths[max(min(1, len(paths)-2), 0)] }

var uncompacted = []string{trimmed, flushed, retained, tiered, stray}

// These kinds describe the other files, so TestEveryPairOfFiles also damages them together.
var (
	manifestKind    = kind{name: "manifest", pattern: "kvorum-manifest"}
	journalKind     = kind{name: "journal", pattern: "kvorum-journal", change: (*nodeTest).purgeTopic}
	releaseMarkKind = kind{name: "release-mark", pattern: "kvorum+DO-NOT-REMOVE+data-needs-a-release-after-*", empty: true, constant: true}
)

// partitionKinds are the files in a partition's directory.
var partitionKinds = []kind{
	{name: "first-segment", pattern: "*.log", pick: first, topics: uncompacted, constant: true},
	{name: "sealed-segment", pattern: "*.log", pick: sealed},
	{name: "active-segment", pattern: "*.log"},
	{name: "sealed-index", pattern: "*.index", pick: sealed},
	{name: "active-index", pattern: "*.index"},
	{name: "sealed-timeindex", pattern: "*.timeindex", pick: sealed},
	{name: "active-timeindex", pattern: "*.timeindex"},
	{name: "first-txnindex", pattern: "*.txnindex", pick: first, topics: []string{tiered}, constant: true},
	{name: "sealed-txnindex", pattern: "*.txnindex", pick: sealed, topics: uncompacted},
	{name: "active-txnindex", pattern: "*.txnindex"},
	{name: "first-snapshot", pattern: "*.snapshot", pick: first, topics: []string{tiered}, constant: true},
	{name: "earlier-snapshot", pattern: "*.snapshot", pick: sealed, topics: uncompacted},
	{name: "latest-snapshot", pattern: "*.snapshot"},
	{name: "producer-history", pattern: "*.batches"},
	{name: "leader-epochs", pattern: "leader-epoch-checkpoint"},
	{name: "topic-id", pattern: "partition.metadata", constant: true},
	manifestKind,
	{name: "retained-topic", pattern: manifestKind.pattern, topics: []string{retained}, constant: true},
	{name: "stray-description", pattern: manifestKind.pattern, topics: []string{stray}, constant: true},
}

var unclean = []state{running, killed}

// brokerKinds are the other files in a log directory, except for the metadata log.
var brokerKinds = []kind{
	{name: "meta-properties", pattern: "meta.properties", constant: true, refusal: "meta.properties|is not formatted"},
	{name: "lock", pattern: ".lock", empty: true, constant: true},
	{name: "clean-shutdown", pattern: ".kafka_cleanshutdown", states: []state{stopped}},
	{name: "recovery-points", pattern: "recovery-point-offset-checkpoint"},
	{name: "log-start-offsets", pattern: "log-start-offset-checkpoint"},
	{name: "high-watermarks", pattern: "replication-offset-checkpoint"},
	{name: "cleaner-offsets", pattern: "cleaner-offset-checkpoint", change: (*nodeTest).rollCompacted},
	journalKind,
	releaseMarkKind,
	{name: "incarnation", pattern: "kvorum-incarnation"},
	{name: "journal-with-scrub-state", pattern: journalKind.pattern, change: (*nodeTest).scrub},
	{name: "write-ahead-log", pattern: walFiles, states: unclean, change: (*nodeTest).useWAL},
}

// tieringKinds are the files that tiered storage adds to a log directory.
var tieringKinds = []kind{
	{name: "remote-catalog", pattern: "kvorum-remote-catalog.?", tiered: true, lazy: true, change: (*nodeTest).upload},
	{name: "journal-with-deleted-topics", pattern: journalKind.pattern, tiered: true, change: (*nodeTest).deleteTiered},
}

var setAsideKind = kind{name: "set-aside-records", pattern: "kvorum-set-aside-*.records", constant: true}

const (
	walFiles     = "kvorum-wal/*.wal"
	metadataDir  = "__cluster_metadata-0/"
	raftDB       = metadataDir + "raft/*/*/logdb-0/"
	raftSnapshot = metadataDir + "raft/*/*/snapshot-part-*/*/snapshot-????????????????/"
	storeDB      = metadataDir + "store/db-*/"
)

var frequentSnapshots = map[string]string{"metadata.log.max.snapshot.interval.ms": "700"}

// metadataKinds are the files of the metadata log.
var metadataKinds = []kind{
	{name: "identity", pattern: metadataDir + "kvorum.node", constant: true},
	{name: "membership", pattern: metadataDir + "controllers.json", constant: true},
	{name: "inode", pattern: metadataDir + "kvorum-inode", constant: true},
	{name: "reserve", pattern: metadataDir + "kvorum-reserve", constant: true, unread: true},
	{name: "snapshot", pattern: metadataDir + "*.checkpoint", properties: frequentSnapshots, superseded: true},
	{name: "raft-lock", pattern: metadataDir + "raft/LOCK", empty: true, constant: true},
	{name: "raft-host", pattern: metadataDir + "raft/NODEHOST.ID", constant: true},
	{name: "raft-binding", pattern: metadataDir + "raft/dragonboat.ds", constant: true},
	{name: "raft-synced", pattern: metadataDir + "raft/kvorum-synced"},
	{name: "raft-db-lock", pattern: raftDB + "LOCK", empty: true, constant: true},
	{name: "raft-current", pattern: raftDB + "CURRENT"},
	{name: "raft-manifest", pattern: raftDB + "MANIFEST-*"},
	{name: "raft-options", pattern: raftDB + "OPTIONS-*"},
	{name: "raft-log", pattern: raftDB + "*.log"},
	{name: "raft-table", pattern: raftDB + "*.sst"},
	{name: "store-current", pattern: metadataDir + "store/metadata-store", constant: true},
	{name: "store-lock", pattern: storeDB + "LOCK", empty: true, constant: true},
	{name: "store-format-marker", pattern: storeDB + "marker.format-version.*", empty: true, constant: true},
	{name: "store-manifest-marker", pattern: storeDB + "marker.manifest.*", empty: true},
	{name: "store-manifest", pattern: storeDB + "MANIFEST-*"},
	{name: "store-options", pattern: storeDB + "OPTIONS-*"},
	{name: "store-log", pattern: storeDB + "*.log"},
	{name: "store-table", pattern: storeDB + "*.sst"},
}

// raftSnapshotKinds are the files of the metadata log that exist only after thousands of commits.
var raftSnapshotKinds = []kind{
	{name: "raft-snapshot", pattern: raftSnapshot + "*.gbsnap", constant: true, unread: true, change: (*nodeTest).snapshotRaft},
	{name: "raft-snapshot-metadata", pattern: raftSnapshot + "snapshot.metadata", constant: true, unread: true, change: (*nodeTest).snapshotRaft},
}

// exempt matches the files that no case damages.
var exempt = regexp.MustCompile(strings.Join([]string{
	// These files await their removal.
	`\.(log|index|timeindex|txnindex|snapshot|batches)\.deleted$`,
	// These files exist only during an operation. The crash tests of their packages cover them.
	`\.(tmp|dbtmp|part|cleaned|swap)$`, `kvorum-probe$`, `\.(generating|receiving)/|\.snapshot\.message$`,
	// These files result from the damage of another file.
	`\.checkpoint\.damaged$`, `^[0-9-]+\.checkpoint$`, `kvorum-wal-corrupt-`,
	`^` + metadataDir + `(corrupt/|kvorum-repair\.json$)`,
}, "|"))

// classify returns the kind of a file in a log directory. An exempt file has the zero kind.
func classify(name string) (_ kind, known bool) {
	for i, k := range slices.Concat(partitionKinds, brokerKinds, metadataKinds, raftSnapshotKinds, tieringKinds, []kind{setAsideKind}) {
		pattern := k.pattern
		if i < len(partitionKinds) {
			pattern = "*-[0-9]*/" + pattern
		}
		if matches, _ := path.Match(pattern, name); matches {
			return k, true
		}
	}
	return kind{}, exempt.MatchString(name)
}

// find returns the file to damage below dir, or "" if there is none.
func (k kind) find(dir string) string {
	paths, _ := filepath.Glob(filepath.Join(dir, k.pattern))
	paths = slices.DeleteFunc(paths, func(path string) bool {
		info, err := os.Stat(path)
		return err != nil || k.empty != (info.Size() == 0)
	})
	switch {
	case len(paths) == 0:
		return ""
	case k.pick != nil:
		return k.pick(paths)
	}
	return paths[len(paths)-1]
}

func (k kind) damages() []damage {
	all := []damage{deletion}
	if !k.empty {
		all = append(all, flippedBit, zeroedPage, truncation)
	}
	if !k.constant {
		all = append(all, olderVersion)
	}
	return all
}

func TestNewKindsOfFilesAreUnclassified(t *testing.T) {
	for _, name := range []string{"kvorum-new", "orders-0/00000000000000000000.new.deleted", metadataDir + "raft/new", "new/00000000000000000000.log"} {
		if k, known := classify(name); known {
			t.Errorf("%s is classified as %q", name, k.name)
		}
	}
}
