package core

import "kvorum/internal/kafka"

// What is a thing that happens to a core.
type What uint8

// What there is to tell of a core, for logs and metrics.
const (
	Proven       What = iota // a record of its own is committed: Offset
	LoadedAll                // the log has been read up to Offset
	LoadFailed               // loading failed with Err, and is retried after ReloadAfterMs; Wanted is the end of an undecodable batch, or 0
	Passed                   // records that nobody has are left out, from Offset up to Wanted
	Repaired                 // the record at Offset, which an earlier release wrote, was repaired in memory: Err is its defect
	Appended                 // Requests were decided, which has made After of Before
	AppendFailed             // Requests were taken back: Err
	Overtaken                // somebody else has appended: a batch is at Offset and not at Wanted
	GaveUp                   // Requests were not committed in time
	Deposed                  // somebody else leads: Err
)

// Note tells of one thing that has happened. States are the core's: not to be changed,
// nor kept.
type Note struct {
	What           What
	Err            error
	Offset, Wanted kafka.Offset
	Requests       int
	Damaged        bool // the records at Offset are not what was written, which is why the load failed
	Before, After  State
}
