package core

import (
	"kvorum/broker/storage/producer"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// Log is a partition that this broker leads, in one leader epoch. The core is its only writer.
type Log interface {
	// Start and End return the log start offset and the log end offset.
	Start() kafka.Offset
	End() kafka.Offset
	// HighWatermark returns the offset below which all records are committed. It fails once this broker is no longer the leader in the epoch, because
	// records appended in the epoch may since have been truncated and replaced by another leader's committed records. It also fails while the
	// log is offline.
	HighWatermark() (kafka.Offset, error)
	// MaxBatch returns the maximum batch size in bytes (max.message.bytes).
	MaxBatch() int
	// Flushes reports whether the replicas flush records before they are committed, so that a power loss removes no committed record.
	Flushes() bool
	// Append appends one batch, with the checks of acks=all, and returns the offset of its first record. It rejects the batch while the ISR is too
	// small, and fails with NOT_LEADER_OR_FOLLOWER or FENCED_LEADER_EPOCH once this broker is no longer the leader in the epoch. After an error, either
	// nothing was appended, this broker is no longer the leader, or the log is offline (KAFKA_STORAGE_ERROR). Append does not retain records.
	Append(records []byte, o AppendOptions) (first kafka.Offset, err error)
	// Read appends complete batches to dst, starting with the batch that contains from. It reads as many as fit in maxBytes, but at least one. At the
	// end of the log, it appends nothing.
	Read(dst []byte, from kafka.Offset, maxBytes int) ([]byte, error)
}

// AppendOptions holds the information that the log needs in addition to a batch's bytes.
type AppendOptions struct {
	NowMs int64
	// TransactionVersion is the transaction version of the request that a marker came from. It is 0 for other batches.
	TransactionVersion int16
	// Guard is the verification guard of a transactional write. It is 0 for other batches.
	Guard kafka.Guard
	// Ends is Marker.Ends. It is nil for other batches.
	Ends *producer.Transaction
}

// lost reports whether a log error means that this broker has lost leadership or its log is offline, which makes the state obsolete.
func lost(err error) bool {
	switch errcode.CodeOf(err) {
	case errcode.NotLeaderOrFollower, errcode.FencedLeaderEpoch, errcode.UnknownLeaderEpoch, errcode.KafkaStorageError,
		errcode.UnknownTopicOrPartition, errcode.UnknownTopicID:
		return true
	}
	return false
}

// appendError returns the error code that a client receives when the append for its request fails
// (CoordinatorOperationExceptionHelper.handleOperationException).
func appendError(err error) errcode.Code {
	switch code := errcode.CodeOf(err); {
	case lost(err):
		return errcode.NotCoordinator
	case code == errcode.MessageTooLarge, code == errcode.RecordListTooLarge, code == errcode.InvalidFetchSize, code == errcode.InvalidRecord:
		return errcode.UnknownServerError
	case code == errcode.InvalidProducerEpoch, code == errcode.OutOfOrderSequenceNumber, code == errcode.InvalidTxnState,
		code == errcode.ProducerFenced, code == errcode.InvalidProducerIDMapping, code == errcode.TransactionCoordinatorFenced,
		code == errcode.ConcurrentTransactions:
		return code // from a transactional write or a marker
	default:
		return errcode.CoordinatorNotAvailable
	}
}
