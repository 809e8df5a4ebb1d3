package batch

import (
	"encoding/binary"
	"fmt"

	"kvorum/protocol/errcode"
)

// recordCheck validates the records of a produced batch. It is a specialized version of RecordIter that does not return the records, because it runs
// for every record that a cluster stores. It takes about 15 ns per record.
type recordCheck struct {
	rules *Rules
	view  View
	nowMs int64

	maxTimestamp      int64 // -1 if no record has a timestamp
	maxTimestampDelta int32
	misnumbered       bool         // some offset delta differs from its record's index
	code              errcode.Code // error code for the whole batch
	bad               int          // number of invalid records
	errors            []RecordError
}

// noTimestamp is the timestamp value of a record without a timestamp.
const noTimestamp = -1

// check validates all records, so that the response can report every invalid one.
func (w *recordCheck) check(b []byte) *Rejection {
	w.maxTimestamp = noTimestamp
	base, count := w.view.BaseTimestamp(), w.view.Count()
	stamped := w.view.LogAppendTime()
	oldest, latest := w.timeLimits()
	for i := range count {
		size, delta, hasKey := plainRecord(b, i)
		if size == 0 {
			var offset int64
			if size, delta, offset, hasKey = anyRecord(b); size == 0 {
				return w.malformed(i)
			}
			w.misnumbered = w.misnumbered || offset != int64(i)
		}
		b = b[size:]
		timestamp := base + delta
		if stamped {
			timestamp = w.view.MaxTimestamp() // as in Apache Kafka's DefaultRecord.readFrom
		}
		if timestamp > w.maxTimestamp {
			w.maxTimestamp, w.maxTimestampDelta = timestamp, i
		}
		if stamped || timestamp < oldest || timestamp > latest || !hasKey && w.rules.Compacted {
			w.checkRules(i, timestamp, hasKey)
		}
	}
	if len(b) > 0 {
		return reject(errcode.InvalidRecord, "%d bytes after the %d records that the batch declares", len(b), count)
	}
	return w.rejection()
}

// checkRules records an error if the record's key or timestamp violates the topic's rules.
func (w *recordCheck) checkRules(i int32, timestamp int64, hasKey bool) {
	oldest, latest := w.timeLimits()
	switch {
	case !hasKey && w.rules.Compacted:
		w.addError(errcode.InvalidRecord, i, "a compacted topic does not accept records without a key")
	case timestamp != noTimestamp && (timestamp < oldest || timestamp > latest):
		w.addError(errcode.InvalidTimestamp, i, fmt.Sprintf("timestamp %d is outside the allowed range of %d to %d", timestamp, oldest, latest))
	case w.view.LogAppendTime() && (w.rules.LogAppendTime || timestamp == noTimestamp):
		w.addError(errcode.InvalidTimestamp, i, "a producer may not set the timestamp type to LogAppendTime")
	}
}

// timeLimits returns the earliest and latest timestamps that the topic accepts.
func (w *recordCheck) timeLimits() (oldest, latest int64) {
	const least, most = -1 << 63, 1<<63 - 1
	if w.rules.LogAppendTime {
		return least, most
	}
	if oldest = w.nowMs - w.rules.MaxBeforeMs; w.rules.MaxBeforeMs > w.nowMs {
		oldest = least // the limit would be before the Unix epoch
	}
	if latest = w.nowMs + w.rules.MaxAfterMs; latest < w.nowMs {
		latest = most
	}
	return oldest, latest
}

// plainRecord is a fast path for anyRecord that handles the common case: lengths below 8 KiB, a small timestamp delta and no headers. It returns size
// 0 for any other record, even a valid one. It must never accept a record that anyRecord rejects.
func plainRecord(b []byte, index int32) (size int, timestampDelta int64, hasKey bool) {
	length, at := shortVarint(b, 0)
	if at == 0 {
		return 0, 0, false
	}
	end := at + int(length)
	timestampDelta, at = shortVarint(b, at+1) // skip the attributes
	if at == 0 || index >= 1<<20 || len(b)-at < 4 {
		return 0, 0, false
	}
	// The offset delta must equal index, so compare its encoded bytes instead of decoding it.
	want, mask, n := shortZigzag(uint32(index))
	if (binary.LittleEndian.Uint32(b[at:])^want)&mask != 0 {
		return 0, 0, false
	}
	keyLen, at := shortVarint(b, at+n)
	if at == 0 || keyLen < -1 {
		return 0, 0, false
	}
	valueLen, at := shortVarint(b, at+int(max(keyLen, 0)))
	if at == 0 || valueLen < -1 {
		return 0, 0, false
	}
	at += int(max(valueLen, 0))
	if at >= len(b) || b[at] != 0 || at+1 != end { // the record must end with a header count of 0
		return 0, 0, false
	}
	return end, timestampDelta, keyLen >= 0
}

// shortVarint reads a one-byte or two-byte varint and returns the position after it. The position is 0 if the varint is longer or fewer than four
// bytes remain.
func shortVarint(b []byte, at int) (x int64, next int) {
	if len(b)-at < 4 {
		return 0, 0
	}
	u := uint32(b[at])
	if u < 0x80 {
		return int64(u>>1) ^ -int64(u&1), at + 1
	}
	v := uint32(b[at+1])
	if v >= 0x80 {
		return 0, 0
	}
	u = u&0x7f | v<<7
	return int64(u>>1) ^ -int64(u&1), at + 2
}

// shortZigzag encodes x, which must be below 1<<20, as a zig-zag varint in the low bytes of a little-endian word. It also returns the mask and the
// number of those bytes.
func shortZigzag(x uint32) (word, mask uint32, n int) {
	switch {
	case x < 1<<6:
		return x << 1, 0xff, 1
	case x < 1<<13:
		return x<<1&0x7f | 0x80 | x>>6<<8, 0xffff, 2
	}
	return x<<1&0x7f | 0x80 | (x>>6&0x7f|0x80)<<8 | x>>13<<16, 0xffffff, 3
}

// anyRecord validates the record at the start of b and returns its size including the length prefix, or 0 if it is malformed.
func anyRecord(b []byte) (size int, timestampDelta, offsetDelta int64, hasKey bool) {
	length, n := varint(b)
	if n <= 0 || length <= 0 || length > int64(len(b)-n) {
		return 0, 0, 0, false
	}
	size = n + int(length)
	timestampDelta, offsetDelta, hasKey, ok := checkBody(b[n:size])
	if !ok {
		return 0, 0, 0, false
	}
	return size, timestampDelta, offsetDelta, hasKey
}

// checkBody validates one record, from its attributes to its last header.
func checkBody(b []byte) (timestampDelta, offsetDelta int64, hasKey, ok bool) {
	at := 1 // skip the attributes, which have no defined bits
	if len(b) < 6 {
		return 0, 0, false, false
	}
	timestampDelta, n := varint(b[at:])
	if at += n; n <= 0 {
		return 0, 0, false, false
	}
	offsetDelta, n = varint(b[at:])
	if at += n; n <= 0 || offsetDelta != int64(int32(offsetDelta)) {
		return 0, 0, false, false
	}
	keyLen, n := varint(b[at:])
	if at += n; n <= 0 || keyLen < -1 || keyLen > int64(len(b)-at) {
		return 0, 0, false, false
	}
	at += int(max(keyLen, 0))
	valueLen, n := varint(b[at:])
	if at += n; n <= 0 || valueLen < -1 || valueLen > int64(len(b)-at) {
		return 0, 0, false, false
	}
	at += int(max(valueLen, 0))
	headers, n := varint(b[at:])
	if at += n; n <= 0 || headers < 0 || headers > int64(len(b)-at) {
		return 0, 0, false, false
	}
	if headers > 0 && !checkHeaders(b[at:], headers) || headers == 0 && at != len(b) {
		return 0, 0, false, false
	}
	return timestampDelta, offsetDelta, keyLen >= 0, true
}

// checkHeaders reports whether b consists of exactly n valid headers. Each takes at least two bytes.
func checkHeaders(b []byte, n int64) bool {
	for range n {
		for minimum := range int64(2) { // the key must not be null, but the value may be
			size, k := varint(b)
			if k <= 0 || size < -minimum || size > int64(len(b)-k) {
				return false
			}
			b = b[k+int(max(size, 0)):]
		}
	}
	return len(b) == 0
}

// varint is binary.Varint with fast paths for one and two bytes.
func varint(b []byte) (int64, int) {
	if len(b) > 0 && b[0] < 0x80 {
		return int64(b[0]>>1) ^ -int64(b[0]&1), 1
	}
	if len(b) > 1 && b[1] < 0x80 {
		u := uint64(b[0]&0x7f) | uint64(b[1])<<7
		return int64(u>>1) ^ -int64(u&1), 2
	}
	return binary.Varint(b)
}

func (w *recordCheck) malformed(i int32) *Rejection {
	return reject(errcode.InvalidRecord, "record %d of %d is malformed: its declared lengths do not match its size", i, w.view.Count())
}

// addError records an invalid record. As in LogValidator.processRecordErrors, any invalid timestamp makes INVALID_TIMESTAMP the error code of the
// whole batch.
func (w *recordCheck) addError(code errcode.Code, i int32, message string) {
	w.bad++
	if w.code != errcode.InvalidTimestamp {
		w.code = code
	}
	if len(w.errors) < maxRecordErrors {
		w.errors = append(w.errors, RecordError{Index: i, Message: message})
	}
}

func (w *recordCheck) rejection() *Rejection {
	if w.bad == 0 {
		return nil
	}
	first := w.errors[0]
	r := reject(w.code, "%d of %d records were rejected; the first is record %d: %s", w.bad, w.view.Count(), first.Index, first.Message)
	if w.code == errcode.InvalidTimestamp { // this is Apache Kafka's message; the record errors have the details
		r = reject(w.code, "One or more records have been rejected due to invalid timestamp")
	}
	r.Records = w.errors
	return r
}
