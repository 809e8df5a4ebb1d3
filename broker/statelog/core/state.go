package core

import (
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// State is what the log of one partition says, and what its clients are doing: the
// part of a coordinator that knows what it is about. It is a value in the hands of one
// goroutine; it uses no clock, lock or log.
//
// All that is written comes from Step, which folds in what it decides at once: what it
// leaves must be what Load makes of the same records, but for what no record says (who
// waits for an answer, say).
type State interface {
	Fold
	// Clone returns a copy that later steps of neither side change. It is taken for
	// each batch, so it has to take constant time: btree.Map's Copy does.
	Clone() State
	// End is the offset after the last record that was folded in: where the records of
	// the next Step go. Nobody but the core appends to the partition.
	End() kafka.Offset
	// Step decides what an event leads to, and folds it in. It may be asked the same
	// again, on a Clone from before, and has to decide the same.
	Step(env Env, token Token, e Event) Effects
}

// Fold is what the records of a log are folded into, in the order of their offsets.
type Fold interface {
	// Advance moves End on, where the log has offsets without records.
	Advance(end kafka.Offset)
	// Load folds in one record of the log, a tombstone with a nil value. producer is -1
	// unless the record belongs to a transaction. Nothing of key and value is kept. An
	// error says that the record is damaged or newer than what is known; the state is
	// as before then, and the partition is not served.
	Load(at kafka.Offset, producer kafka.ProducerID, key, value []byte) error
	// LoadEnd folds in the marker that ends a producer's transaction. In a log that no
	// transaction writes to it only advances.
	LoadEnd(at kafka.Offset, producer kafka.ProducerID, commit bool)
}

// Incomplete is a State that can be loaded although some records are damaged in all replicas.
// Without it such a partition is not served.
type Incomplete interface {
	// Lose says that records are missing between what was loaded and what comes next.
	Lose()
}

// Repairer is a State that recognizes the unreadable records that earlier releases wrote.
type Repairer interface {
	// Repair returns the records to load in place of a record that Load has rejected. It reports false unless the record has
	// exactly a known defect. The log is not changed.
	Repair(r Record) (replacement []Record, ok bool)
}

// Event is something that happened: Loaded, Fired, RolledBack, or what the shell of this kind of
// State has sent.
type Event any

// Loaded is the first event: the log has been read to its end, and this broker
// coordinates the partition from now on. Its effects are the timers and tasks that the
// records ask for; what has to be written is left to a timer.
type Loaded struct{}

// Fired says that a timer has reached its time.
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

// Env is what decisions need from the world, the same for all of one turn.
type Env struct {
	// NowMs is what timers go by: it starts as the wall clock's time, and is steady.
	NowMs  int64
	WallMs int64 // wall clock: what is written down, and aged by
	// World is what else decisions need, as it is now: a configuration, an image. It is
	// the same value for them all and must not change.
	World any
	// MaxBatch is that of the Log, which a record must fit. The core fills it in.
	MaxBatch int
}

// Token stands for a request that waits for its answer; 0: nobody does.
type Token uint64

// Record is one record of the log: the encoded key and value. A nil value is a
// tombstone.
type Record struct {
	Key, Value []byte
}

// Effects is what a Step wants done. The records go to the log as one batch, in their
// order, before anything else; the timers are set when the append has succeeded; the
// answers and tasks are given when everything up to End is committed. When the append
// fails, the state before the Step is the right one, the effects are void, and the
// request fails, as does every request in Answers (see RolledBack).
type Effects struct {
	Records []Record
	// Transaction is the open one that the records belong to; nil: none.
	Transaction *Transaction
	// Splittable records may go to the log in more than one batch.
	Splittable bool
	Timers     []TimerChange
	// Answers are for this Step's token or for those of earlier ones. Each token gets
	// one.
	Answers []Answer
	// Tasks are given to Options.Do, for what is to be done outside of the log. One that
	// is given may be lost with this broker, so it has to follow from the records: when
	// the next State is Loaded it gives the task again, unless a record says that it was
	// done.
	Tasks []any
}

// Transaction is who writes in a transaction. Guard is the leave of the log to begin it there;
// 0: the log asks for none.
type Transaction struct {
	Producer kafka.ProducerID
	Epoch    int16
	Guard    kafka.Guard
}

// Answer is what a request is answered with.
type Answer struct {
	Token    Token
	Response any
}

// TimerKind says what a timer is for; each kind of State numbers its own.
type TimerKind uint8

// Timer names a timer. There is one of each name: setting it moves it.
type Timer struct {
	Kind TimerKind
	// Of and Part say whose it is: a group and its member, a transactional id.
	Of, Part string
}

// TimerChange sets or stops a timer.
type TimerChange struct {
	Timer Timer
	AtMs  int64 // when it fires, by Env.NowMs; 0: never
	// RetryMs is after how long it fires again when what it has led to could not be
	// appended; 0: half a second.
	RetryMs int64
}

// Marker is the end of a producer's transaction, which is to be written to the
// partition. TransactionVersion is that of the request that it comes from.
type Marker struct {
	batch.EndTxn
	TransactionVersion int16
}
