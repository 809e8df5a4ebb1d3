package storage

import "kvorum/internal/kafka"

// Owner is the part of a broker that a log depends on. A Log starts no goroutine and knows nothing about other logs, so it asks its owner for background work
// and for everything that belongs to the log directory or to the cluster metadata.
//
// Any method may be called with the log's locks held. It may use the log's accessors, such as Partition and LogEnd, but must not modify the log.
type Owner interface {
	// Schedule requests background work.
	Schedule(*Log, Task)
	// SegmentCreated reports that an empty log has a segment file now.
	SegmentCreated(*Log)
	// ManifestCommitted reports what may be expected of the log's manifest from now on. The owner need not make it durable.
	ManifestCommitted(ManifestExpectation)
	// Lost reports that the log has lost records, if Options.DetectLoss is set. Open calls it before the evidence changes.
	Lost(Loss)
	// Failed reports that a read or a write has failed. The log returns KAFKA_STORAGE_ERROR from then on.
	Failed(*Log, error)

	// LowerRecoveryPoint is called by a truncation below the recovery point, before any bytes are removed. The new recovery point must be durable when
	// it returns, or recovery after a crash would trust data that was never fsynced.
	LowerRecoveryPoint(kafka.Offset) error
	// CheckDirName returns an error while a removed log still has the name of the directory that a new log is about to create.
	CheckDirName() error
	// RecordTopicID reports whether the owner has a durable copy of a new log's topic ID, from which it restores partition.metadata after a power loss. Many
	// logs can share the fsyncs of that copy. Without one, the log fsyncs partition.metadata before it creates a segment file.
	RecordTopicID() (bool, error)
	// SyncParent makes the name of the partition directory durable. Many logs can share one fsync. partition.metadata is durable by then, so the owner can
	// discard its copy of the topic ID.
	SyncParent() error

	// ConfirmsUntiered reports whether up-to-date metadata confirms that the topic is not tiered (see package tier).
	ConfirmsUntiered() bool
	// ProducerReset returns the partition's producer reset in the broker's latest metadata.
	ProducerReset() kafka.ProducerReset
	// EverMirrored reports whether the topic is or was a mirror topic in that metadata.
	EverMirrored() bool
}

// Task is background work that a log needs.
type Task uint8

const (
	// FlushTask is a call of Flush, after a roll or a truncation.
	FlushTask Task = iota
	// TimedFlushTask is the periodic flush of a log whose config sets flush.ms.
	TimedFlushTask
	// RepairTask is the repair of a log that is corrupt or may lack its prefix.
	RepairTask
	// RetentionTask is a call of SelectExpired, which picks up the new claim of another replica.
	RetentionTask
)

// Standalone is the owner of a log outside a broker. It has no checkpoints, runs no background work, and trusts the log's config. Other owners can embed it.
type Standalone struct{}

// Schedule does nothing.
func (Standalone) Schedule(*Log, Task) {}

// SegmentCreated does nothing.
func (Standalone) SegmentCreated(*Log) {}

// ManifestCommitted does nothing.
func (Standalone) ManifestCommitted(ManifestExpectation) {}

// Lost does nothing. Log.Loss also returns the loss.
func (Standalone) Lost(Loss) {}

// Failed does nothing. Log.Err also returns the error.
func (Standalone) Failed(*Log, error) {}

// LowerRecoveryPoint does nothing.
func (Standalone) LowerRecoveryPoint(kafka.Offset) error { return nil }

// CheckDirName returns nil.
func (Standalone) CheckDirName() error { return nil }

// RecordTopicID returns false.
func (Standalone) RecordTopicID() (bool, error) { return false, nil }

// SyncParent does nothing, so the partition directory must be durable already.
func (Standalone) SyncParent() error { return nil }

// ConfirmsUntiered returns true.
func (Standalone) ConfirmsUntiered() bool { return true }

// ProducerReset returns no reset.
func (Standalone) ProducerReset() kafka.ProducerReset { return kafka.ProducerReset{} }

// EverMirrored returns false.
func (Standalone) EverMirrored() bool { return false }
