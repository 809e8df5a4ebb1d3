package core

import "kvorum/internal/kafka"

// NoteKind is the kind of a notification.
type NoteKind uint8

// Notification kinds, used for logging and metrics.
const (
	LeadershipConfirmed NoteKind = iota // the leadership confirmation record at Offset is committed
	LoadedAll                           // the log has been loaded up to Offset
	LoadFailed                          // loading failed with Err, and is retried after ReloadAfterMs; Wanted is the end of an undecodable batch, or 0
	RecordsSkipped                      // records from Offset up to Wanted are corrupt on all replicas and were skipped
	Repaired                            // the record at Offset, which an earlier release wrote, was repaired in memory: Err is its defect
	Appended                            // Requests were processed, changing the state from Before to After
	AppendFailed                        // Requests were rolled back because of Err
	UnexpectedAppend                    // another writer appended, so a batch landed at Offset instead of Wanted
	CommitTimedOut                      // Requests were not committed in time
	LeadershipLost                      // leadership was lost because of Err
)

// Note is a notification from a core. The receiver must not modify or retain its states.
type Note struct {
	Kind           NoteKind
	Err            error
	Offset, Wanted kafka.Offset
	Requests       int
	Corrupt        bool // the load failed because the records at Offset are corrupt
	Before, After  State
}
