package core

import (
	"kvorum/broker/storage/producer"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// State is a coordinator's state machine for one partition. It holds the state built from the log and the transient state of its clients. It is owned
// by one goroutine and does not use a clock, locks or the log.
//
// Every record originates in Step, which applies its decision to the state immediately. The result must equal the state that Load builds from the
// same records, except for data that is not persisted, such as waiting requests.
type State interface {
	Fold
	// Clone returns a copy that is independent of the original. It is called for every batch, so it must take constant time, as btree.Map's Copy does.
	Clone() State
	// End returns the offset after the last record that was folded in, which is where the records of the next Step are appended. The core is the
	// partition's only writer.
	End() kafka.Offset
	// Step decides the effects of an event and applies them to the state. It must be deterministic, because the core may repeat the call on an earlier
	// Clone.
	Step(env Env, token Token, e Event) Effects
}

// Fold builds state from the records of a log, in offset order.
type Fold interface {
	// Advance moves the end offset past offsets that have no records.
	Advance(end kafka.Offset)
	// Load folds in one record. A nil value is a tombstone. producer is -1 unless the record is transactional. Load must not retain key or value. An
	// error means that the record is corrupt or has an unknown newer format. The state is then unchanged, and the partition is not served.
	Load(at kafka.Offset, producer kafka.ProducerID, key, value []byte) error
	// LoadEnd folds in the marker that ends a producer's transaction. For a log without transactional writes, it only advances the end offset.
	LoadEnd(at kafka.Offset, producer kafka.ProducerID, commit bool)
}

// Incomplete is a State that can be loaded even if some records are corrupt on all replicas. For other states, such a partition is not served.
type Incomplete interface {
	// Lose reports that records are missing between the last loaded record and the next one.
	Lose()
}

// Repairer is a State that recognizes the unreadable records that earlier releases wrote.
type Repairer interface {
	// Repair returns the records to load in place of a record that Load has rejected. It reports false unless the record has
	// exactly a known defect. The log is not changed.
	Repair(r Record) (replacement []Record, ok bool)
}

// Event is an input to a State: Loaded, Fired, RolledBack, or an event defined by the State and sent by its shell.
type Event any

// Loaded is the first event. The log has been read to its end, and this broker now coordinates the partition. The effects may contain only the timers
// and tasks that follow from the records; any write must be deferred to a timer.
type Loaded struct{}

// Fired reports that a timer has expired.
type Fired struct{ Timer Timer }

// RolledBack reports that an append failed, and that the state is again what it was before the batch. The requests have received an error:
// they are the requests of the batch and the earlier ones that the batch would have answered. The State must forget their tokens. The
// effects may set timers and answer other requests, but must not contain records.
type RolledBack struct{ Requests []Failed }

// Failed is a request that received an error because of a rollback.
type Failed struct {
	Token Token
	Event Event
}

// Env holds the external inputs of decisions. It is constant during a turn.
type Env struct {
	// NowMs is the time used for timers. It starts at the wall clock time and is monotonic.
	NowMs  int64
	WallMs int64 // wall clock time, used for record timestamps
	// UnconfirmedMs is how far WallMs is ahead of the latest time that another node has vouched for. See ConfirmedMs.
	UnconfirmedMs int64
	// StaleMetadata is true if no controller has recently confirmed the metadata image. A timer must then not remove the state of a topic that the image
	// lacks, and fires again after StaleRetryMs.
	StaleMetadata bool
	// World holds the other current inputs, such as configs and the metadata image. All decisions of a turn share the value, and it must not be
	// modified.
	World any
	// MaxBatch is the Log's maximum batch size, which every record must fit in. The core sets it.
	MaxBatch int
	// Flushes is the result of Log.Flushes. The core sets it.
	Flushes bool
}

// StaleRetryMs is the delay before a timer fires again if it had to wait because of Env.StaleMetadata.
const StaleRetryMs = 10_000

// ConfirmedMs returns the time by which state expires. Unlike WallMs, it has passed even if this node's clock is wrong.
func (e Env) ConfirmedMs() int64 { return e.WallMs - e.UnconfirmedMs }

// Token identifies a request that is waiting for its response. 0 means no request.
type Token uint64

// Record is one log record, with an encoded key and value. A nil value is a tombstone.
type Record struct {
	Key, Value []byte
}

// Effects is the output of a Step. First the records are appended, in order, as one batch. The timers are set once the append succeeds. The responses
// and tasks are released once everything up to End is committed. If the append fails, the state is restored to what it was before the Step, the
// effects are discarded, and the request fails, along with every request in Replies (see RolledBack).
type Effects struct {
	Records []Record
	// Transaction is the open transaction that the records belong to, or nil.
	Transaction *Transaction
	// Splittable allows the records to be appended in more than one batch, if they do not fit in one. If only some batches are appended, a timer
	// can fire for something that does not exist.
	Splittable bool
	// AtomicPrefix is the number of leading records that stay in one batch even if the rest are split.
	AtomicPrefix int
	Timers       []TimerChange
	// Replies holds responses for the token of this Step or for earlier tokens. Each token gets exactly one response.
	Replies []Reply
	// Tasks are passed to Options.Do and describe work outside the log. A task can be lost if this broker fails, so it must be derivable from the
	// records: on Loaded, the next State must issue the task again unless a record marks it as done.
	Tasks []any
}

// Transaction identifies the producer of a transactional write. Guard is the verification guard that allows the transaction to start in the log, or 0
// if the log does not require one.
type Transaction struct {
	Producer kafka.ProducerID
	Epoch    int16
	Guard    kafka.Guard
}

// Reply is the response to a request.
type Reply struct {
	Token    Token
	Response any
}

// TimerKind identifies the purpose of a timer. Each State defines its own values.
type TimerKind uint8

// Timer identifies a timer. Setting a timer that already exists reschedules it.
type Timer struct {
	Kind TimerKind
	// Of and Part identify the timer's owner, such as a group and a member, or a transactional ID.
	Of, Part string
}

// TimerChange sets or cancels a timer.
type TimerChange struct {
	Timer Timer
	AtMs  int64 // deadline on the Env.NowMs clock; 0 cancels the timer
	// RetryMs is the delay before the timer fires again if its records could not be appended. Zero means 500 ms.
	RetryMs int64
}

// Marker is a transaction marker to write to the partition. TransactionVersion comes from the request that carried the marker.
type Marker struct {
	batch.EndTxn
	TransactionVersion int16
	// Ends is the only transaction that the marker may end, or nil for any.
	Ends *producer.Transaction
}
