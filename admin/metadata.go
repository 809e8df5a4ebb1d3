package admin

import (
	"context"
	"strings"
	"time"

	"kvorum/admin/metadata"
	"kvorum/admin/restore"
	"kvorum/internal/kafka"
)

// Metadata is a read-only view of metadata on disk: the directory of a kvorum or Apache Kafka controller, one .log segment, or one .checkpoint file. See
// [metadata.Log].
type Metadata = metadata.Log

// OpenMetadata opens the metadata at path. See [metadata.Open].
func OpenMetadata(path string) (*Metadata, error) { return metadata.Open(path) }

// Author identifies the client that requested a change. See [metadata.Author].
type Author = metadata.Author

// Authors holds the changes recorded in the nodes' audit logs (docs/operate/audit.md). See [metadata.Authors].
type Authors = metadata.Authors

// ReadAuthors reads audit log files. See [metadata.ReadAuthors].
func ReadAuthors(files []string) (*Authors, error) { return metadata.ReadAuthors(files) }

// Backup describes a backup of a cluster's metadata, which is stored as a snapshot in Kafka's format. See [metadata.Backup].
type Backup = metadata.Backup

// Backup writes the committed metadata to dir, which must be empty or not exist, and makes dir accessible only to its owner. See [metadata.CreateBackup].
func (a Access) Backup(ctx context.Context, dir string, withoutSecrets bool) (*Backup, error) {
	return metadata.CreateBackup(ctx, a, dir, withoutSecrets)
}

// ReadBackup reads the backup in dir and verifies its checksum. See [metadata.ReadBackup].
func ReadBackup(dir string) (*Backup, *State, error) { return metadata.ReadBackup(dir) }

// Export writes the metadata of a stopped kvorum controller as a log directory that an Apache Kafka controller can start from. See [metadata.Export].
type Export = metadata.Export

// ExportResult describes what Export wrote. See [metadata.ExportResult].
type ExportResult = metadata.ExportResult

// Difference is a value in the metadata tree that differs between two states. See [metadata.Difference].
type Difference = metadata.Difference

// Diff calls each for every value at or below path that differs between two states. See [metadata.Diff].
func Diff(before, after *State, path string, each func(Difference) error) error {
	return metadata.Diff(before, after, path, each)
}

// Import formats one controller with the metadata of a stopped Apache Kafka quorum. See [metadata.Import].
type Import = metadata.Import

// ImportPlan describes what an import reads and what it writes. See [metadata.ImportPlan].
type ImportPlan = metadata.ImportPlan

// ImportSource describes one source. See [metadata.ImportSource].
type ImportSource = metadata.ImportSource

// Change is a metadata log record together with the resource that it changes. See [metadata.Change].
type Change = metadata.Change

// DumpFormat is the output format of Metadata.Dump. See [metadata.DumpFormat].
type DumpFormat = metadata.DumpFormat

// DumpText writes one human-readable line per batch and per record. DumpJSON writes one JSON object per record, each on its own line.
const (
	DumpText DumpFormat = metadata.DumpText
	DumpJSON            = metadata.DumpJSON
)

// JSONText returns text on one line if it is a JSON object, and encoded as a JSON string otherwise. See [metadata.JSONText].
func JSONText(text string) string { return metadata.JSONText(text) }

// FetchMetadata copies the committed metadata log from running kvorum or Apache Kafka controllers into an empty directory, which OpenMetadata can
// then read. The copy holds the latest snapshot and all later records, including at least those committed before the call. FetchMetadata fetches as
// an observer without an ID, which does not affect the quorum.
//
// bootstrap is a comma-separated list of controllers, as HOST:PORT. timeout limits each request and the search for the active controller.
func FetchMetadata(ctx context.Context, bootstrap string, timeout time.Duration, dir string) error {
	return Access{Brokers: strings.Split(bootstrap, ","), Timeout: timeout}.FetchMetadata(ctx, dir)
}

// FetchMetadata is like the FetchMetadata function, but supports TLS and SASL. See [metadata.Fetch].
func (a Access) FetchMetadata(ctx context.Context, dir string) error {
	return metadata.Fetch(ctx, a, dir)
}

// State is the metadata as of one offset. See [metadata.State].
type State = metadata.State

// EndOfLog is an offset that stands for the end of the metadata. See [metadata.EndOfLog].
const EndOfLog = metadata.EndOfLog

// FetchHistory is like FetchMetadata, but copies everything that the controllers still have: their oldest snapshot and all later records. See
// [metadata.FetchHistory].
func (a Access) FetchHistory(ctx context.Context, dir string) error {
	return metadata.FetchHistory(ctx, a, dir)
}

// History fetches the full metadata log of the running controllers and passes it to do. See [metadata.History].
func (a Access) History(ctx context.Context, do func(*Metadata) error) error {
	return metadata.History(ctx, a, do)
}

// Node is an entry in the metadata tree: a directory, or a leaf with a value. See [metadata.Node].
type Node = metadata.Node

// Recovery creates a new quorum from copies of the metadata after a majority of the controllers has been permanently lost. Every broker has such a
// copy. See docs/internals/design/0011-lost-majority.md.
type Recovery struct {
	// FromBrokers fetches the copy of the running broker with the latest metadata.
	FromBrokers bool
	// Copies are .checkpoint files under their own names, backups, log directories of stopped nodes, and
	// log directories of Apache Kafka brokers, which may be running. They may also be log directories of stopped
	// nodes that have lost their metadata log but not their partitions.
	Copies []string
	// Take selects a copy even if other copies are more recent; "" selects the latest copy.
	Take string
	// ClusterID is the cluster ID to use if no copy records one.
	ClusterID string
	// Controllers lists the new quorum as ID@HOST:PORT:DIRECTORY-ID,... If it is empty, the old quorum's IDs and addresses are used. Controllers whose
	// directories are among Copies then keep their directory IDs, and the others get new ones.
	Controllers string
	// Lost lists unresponsive brokers that the recovery does not wait for.
	Lost []kafka.BrokerID
	// AcceptLoss lets partitions start empty if no log of them is found.
	AcceptLoss bool
	// To is the output directory. It receives one subdirectory per controller. Format each controller by importing all of them.
	To string
}

// RecoveryPlan describes the input and the outcome of a recovery. See [metadata.RecoveryPlan].
type RecoveryPlan = metadata.RecoveryPlan

// Plan reads the copies, and asks the brokers in the latest copy for their metadata offsets. Nothing is written.
func (r *Recovery) Plan(ctx context.Context, a Access) (*RecoveryPlan, error) {
	return r.internal().Plan(ctx, a)
}

// RecoveryBroker describes a registered broker's position in the metadata log. See [metadata.RecoveryBroker].
type RecoveryBroker = metadata.RecoveryBroker

// RecoveryCopy is one copy of the metadata. See [metadata.RecoveryCopy].
type RecoveryCopy = metadata.RecoveryCopy

// RecoveryState describes a broker's copy of the metadata and the quorum recovery that it takes part in. See [metadata.RecoveryState].
type RecoveryState = metadata.RecoveryState

// RecoveryStates returns the recovery state of every broker. See [metadata.RecoveryStates].
func (a Access) RecoveryStates(ctx context.Context) ([]RecoveryState, error) {
	return metadata.RecoveryStates(ctx, a)
}

// GiveUpRecovery releases the brokers' promises to a recovery. See [metadata.GiveUpRecovery].
func (a Access) GiveUpRecovery(ctx context.Context, id kafka.UUID) ([]RecoveryState, error) {
	return metadata.GiveUpRecovery(ctx, a, id)
}

// BegunRecovery returns the ID of the recovery whose output directory is dir. See [metadata.BegunRecovery].
func BegunRecovery(dir string) (kafka.UUID, error) { return metadata.BegunRecovery(dir) }

// Run plans the recovery, obtains each broker's promise to follow only the new quorum, and writes a directory for each controller. After a failure,
// run it again with the same output directory. Brokers that have promised stop fetching metadata, so the same copy is selected.
func (r *Recovery) Run(ctx context.Context, a Access) (*RecoveryPlan, error) {
	return r.internal().Run(ctx, a)
}

// RestoredKind is a kind of resource that can be restored from a backup. See [restore.Kind].
type RestoredKind = restore.Kind

// Kinds of resources in a backup.
const (
	RestoreUsers   RestoredKind = restore.Users
	RestoreACLs    RestoredKind = restore.ACLs
	RestoreQuotas  RestoredKind = restore.Quotas
	RestoreConfigs RestoredKind = restore.Configs // cluster-wide broker, group and client metrics configs
	RestoreTopics  RestoredKind = restore.Topics
	// RestoreGuardrails also restores the owners of the topics that the same call restores.
	RestoreGuardrails RestoredKind = restore.Guardrails
)

// RestoredKinds lists all kinds in restore order. See [restore.Kinds].
var RestoredKinds = restore.Kinds

// RestoredState is the outcome for one item of a backup. See [restore.State].
type RestoredState = restore.State

// Outcomes of a restore. An item that differs from the backup is left unchanged in the cluster.
const (
	RestoredSame      RestoredState = restore.RestoredSame
	RestoredDifferent RestoredState = restore.RestoredDifferent
	RestoredUnknown   RestoredState = restore.RestoredUnknown // it exists, but the cluster does not disclose its value
	RestoredMissing   RestoredState = restore.RestoredMissing // dry run only
	RestoredNow       RestoredState = restore.RestoredNow
	RestoredNot       RestoredState = restore.RestoredNot
)

// Restored is the result for one item of a backup. See [restore.Result].
type Restored = restore.Result

// Restore creates the resources of a backup that are missing from a running cluster. See [restore.FromBackup].
func (c *Cluster) Restore(ctx context.Context, from *State, kinds []RestoredKind, dryRun bool) ([]Restored, error) {
	return restore.FromBackup(ctx, c, from, kinds, dryRun)
}

func (r *Recovery) internal() *metadata.Recovery { return (*metadata.Recovery)(r) }
