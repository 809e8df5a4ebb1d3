package batch

import (
	"errors"

	"kvorum/protocol/errcode"
)

// Rejection is the error for a rejected batch. It holds a Kafka error and, if individual records are invalid, their errors. ProduceResponse carries
// these per partition from version 8 (RecordValidationException in Apache Kafka).
type Rejection struct {
	Wire    *errcode.Error
	Records []RecordError
}

// RecordError describes an invalid record by its zero-based index in the batch.
type RecordError struct {
	Index   int32
	Message string
}

// maxRecordErrors limits the number of record errors in a response. Otherwise each invalid 7-byte record would add about 100 bytes to the response.
// Clients fail the unlisted records together with their batch.
const maxRecordErrors = 1000

// Error returns the text of the Kafka error.
func (r *Rejection) Error() string { return r.Wire.Error() }

// Unwrap returns the Kafka error, so that errcode.CodeOf and errcode.From find it.
func (r *Rejection) Unwrap() error { return r.Wire }

func reject(code errcode.Code, format string, args ...any) *Rejection {
	return &Rejection{Wire: errcode.New(code, format, args...)}
}

func rejectSize(size, limit int) *Rejection {
	return reject(errcode.MessageTooLarge, "record batch of %d bytes exceeds the topic's max.message.bytes of %d", size, limit)
}

func rejectRecordSize(size int64, limit int) *Rejection {
	return reject(errcode.InvalidRecord, "decompressed record of %d bytes exceeds the topic's max.decompressed.message.bytes of %d", size, limit)
}

// rejectInflate converts a decompression error. A batch that exceeds the limit gets MESSAGE_TOO_LARGE, which makes clients split it. Any other
// failure gets CORRUPT_MESSAGE.
func rejectInflate(err error) *Rejection {
	if errors.Is(err, ErrTooLarge) {
		return reject(errcode.MessageTooLarge, "%v, which applies regardless of max.message.bytes; send smaller batches (batch.size)", err)
	}
	return reject(errcode.CorruptMessage, "%v", err)
}
