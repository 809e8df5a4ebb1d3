// Package periodic counts the successful completions of background tasks, which a node exports as kvorum_task_completions_total. A task that always
// fails, or never finds its work, is otherwise invisible until a disk fills.
//
// A task calls Done after its work has taken effect, not when its timer fires. A task in a pure core counts in the core's own statistics instead. The
// counters belong to the process, like the Go runtime's metrics, and no decision depends on them.
package periodic

import "sync/atomic"

// Metric is the name of the counter. Its label "task" holds the name of a Task.
const Metric = "kvorum_task_completions_total"

// Task identifies a background task.
type Task uint8

// The comment of each task describes one completion.
const (
	Checkpoint              Task = iota // wrote an offset checkpoint of a log directory
	WALCheckpoint                       // flushed the logs that had entries in the write-ahead log
	Retention                           // removed expired segments
	LocalRetention                      // removed local segments of a tiered partition
	FileDeletion                        // deleted a file or directory after its delay
	Compaction                          // compacted a log other than the next two
	OffsetsCompaction                   // compacted a partition of __consumer_offsets
	TransactionsCompaction              // compacted a partition of __transaction_state
	ProducerExpiry                      // removed idle producer IDs from a log
	TransactionalIDExpiry               // appended the tombstones of idle transactional IDs
	TokenExpiry                         // proposed the removal of expired delegation tokens
	DeletedTopicExpiry                  // ended the restore window of a log
	ShareStatePrune                     // advanced the log start offset of a partition of __share_group_state
	CoordinatorConfirmation             // passed a confirmed time to the coordinators
	SetAsideCheck                       // checked the set-aside records, and deleted any that had expired
	StrayCheck                          // checked the stray and retained logs
	PurgeQuery                          // received the purged topics of another broker
	Scrub                               // finished the scrub of a replica
	MetadataVerification                // found the metadata log intact
	LeaderRebalance                     // proposed preferred leaders
	ControllerSnapshot                  // wrote a metadata snapshot
	ControllerLogTrim                   // deleted a snapshot and the metadata log before it
	BrokerLogTrim                       // did the same on a node that is only a broker
	RaftCompaction                      // compacted the Raft log after a snapshot
	RemoteAudit                         // verified a remote segment
	RemoteRetention                     // deleted remote segments of an existing topic
	RemoteSweep                         // deleted remote segments of a deleted topic
	CatalogCheckpoint                   // wrote a background checkpoint of the remote segment catalog
	MetadataBackup                      // finished a backup round for the metadata and offsets
	LogBackup                           // finished a backup round for the compacted partitions
	BackupSweep                         // checked all backups, and deleted any that were obsolete
	MirrorSync                          // finished a periodic synchronization of a mirror

	// Tasks is the number of tasks.
	Tasks
)

var names = [Tasks]string{
	Checkpoint:              "checkpoint",
	WALCheckpoint:           "wal_checkpoint",
	Retention:               "retention",
	LocalRetention:          "local_retention",
	FileDeletion:            "file_deletion",
	Compaction:              "compaction",
	OffsetsCompaction:       "offsets_compaction",
	TransactionsCompaction:  "transactions_compaction",
	ProducerExpiry:          "producer_expiry",
	TransactionalIDExpiry:   "transactional_id_expiry",
	TokenExpiry:             "token_expiry",
	DeletedTopicExpiry:      "deleted_topic_expiry",
	ShareStatePrune:         "share_state_prune",
	CoordinatorConfirmation: "coordinator_confirmation",
	SetAsideCheck:           "set_aside_check",
	StrayCheck:              "stray_check",
	PurgeQuery:              "purge_query",
	Scrub:                   "scrub",
	MetadataVerification:    "metadata_verification",
	LeaderRebalance:         "leader_rebalance",
	ControllerSnapshot:      "controller_snapshot",
	ControllerLogTrim:       "controller_log_trim",
	BrokerLogTrim:           "broker_log_trim",
	RaftCompaction:          "raft_compaction",
	RemoteAudit:             "remote_audit",
	RemoteRetention:         "remote_retention",
	RemoteSweep:             "remote_sweep",
	CatalogCheckpoint:       "catalog_checkpoint",
	MetadataBackup:          "metadata_backup",
	LogBackup:               "log_backup",
	BackupSweep:             "backup_sweep",
	MirrorSync:              "mirror_sync",
}

var completions [Tasks]atomic.Int64

// String returns the task's label value.
func (t Task) String() string { return names[t] }

// Done counts one completion.
func (t Task) Done() { completions[t].Add(1) }

// DoneIf counts one completion if succeeded is true.
func (t Task) DoneIf(succeeded bool) {
	if succeeded {
		t.Done()
	}
}

// Completions returns the number of completions since the process started.
func (t Task) Completions() int64 { return completions[t].Load() }
