package core

import "kvorum/internal/kafka"

// What is the kind of a notification.
type What uint8

// Notification kinds, used for logging and metrics.
const (
	Proven       What = iota // the leadership confirmation record at Offset is committed
	LoadedAll                // the log has been loaded up to Offset
	LoadFailed               // loading failed with Err, and is retried after ReloadAfterMs; Wanted is the end of an undecodable batch, or 0
	Passed                   // records from Offset up to Wanted are corrupt on all replicas and were skipped
	Repaired                 // the record at Offset, which an earlier release wrote, was repaired in memory: Err is its defect
	Appended                 // Requests were processed, changing the state from Before to After
	AppendFailed             // Requests were rolled back because of Err
	Overtaken                // another writer appended, so a batch landed at Offset instead of Wanted
	GaveUp                   // Requests were not committed in time
	Deposed                  // leadership was lost because of Err
)

// Note is a notification from a core. The receiver must not modify or retain its states.
type Note struct {
	What           What
	Err            error
	Offset, Wanted kafka.Offset
	Requests       int
	Damaged        bool // the load failed because the records at Offset are corrupt
	Before, After  State
}
