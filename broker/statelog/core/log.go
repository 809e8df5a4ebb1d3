package core

import (
	"kvorum/internal/kafka"
	"kvorum/protocol/errors"
)

// Log is a partition that this broker leads, in one leader epoch. A core is the only
// one that appends to it.
type Log interface {
	// Start and End are the log's offsets, End exclusive.
	Start() kafka.Offset
	End() kafka.Offset
	// HighWatermark is the offset below which all is committed. It fails once this
	// broker no longer leads in the epoch: the log may have been cut since below what
	// was appended in it, and another leader's records committed in its place.
	HighWatermark() (kafka.Offset, error)
	// MaxBatch is how long a batch may be, in bytes (max.message.bytes).
	MaxBatch() int
	// Append appends one batch, as acks=all does: it is refused while the ISR is
	// too small, and with NOT_LEADER_OR_FOLLOWER or FENCED_LEADER_EPOCH once this
	// broker no longer leads in the epoch. It returns the offset of the first record.
	// When it fails nothing was appended, or this broker leads no longer
	// (KAFKA_STORAGE_ERROR: the log is offline). The batch is the caller's again
	// afterwards.
	Append(records []byte, o AppendOptions) (first kafka.Offset, err error)
	// Read appends whole batches to dst, from the one that holds from on: as many
	// as maxBytes take, but at least one. None at the end of the log.
	Read(dst []byte, from kafka.Offset, maxBytes int) ([]byte, error)
}

// AppendOptions are what a log has to know of a batch beside its bytes.
type AppendOptions struct {
	NowMs int64
	// TransactionVersion is that of the request that a marker comes from, 0 for everything
	// else.
	TransactionVersion int16
	// Guard is that of a Transaction, 0 for everything else.
	Guard kafka.Guard
}

// lost reports whether an error of the log says that somebody else leads now, so
// that the state is of no use any more.
func lost(err error) bool {
	switch errors.CodeOf(err) {
	case errors.NotLeaderOrFollower, errors.FencedLeaderEpoch, errors.UnknownLeaderEpoch, errors.KafkaStorageError,
		errors.UnknownTopicOrPartition, errors.UnknownTopicID:
		return true
	}
	return false
}

// appendError is what a client is told when the append for its request failed
// (CoordinatorOperationExceptionHelper.handleOperationException).
func appendError(err error) errors.Code {
	switch code := errors.CodeOf(err); {
	case lost(err):
		return errors.NotCoordinator
	case code == errors.MessageTooLarge, code == errors.RecordListTooLarge, code == errors.InvalidFetchSize, code == errors.InvalidRecord:
		return errors.UnknownServerError
	case code == errors.InvalidProducerEpoch, code == errors.OutOfOrderSequenceNumber, code == errors.InvalidTxnState,
		code == errors.ProducerFenced, code == errors.InvalidProducerIDMapping, code == errors.TransactionCoordinatorFenced:
		return code // of a transactional write, or of a marker
	default:
		return errors.CoordinatorNotAvailable
	}
}
