package batch

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"runtime"
	"sync"

	"kvorum/protocol/errcode"
)

// Rules holds the topic configs that apply to produced batches. Validate does not modify it, so a partition can reuse one value until its
// configuration changes.
type Rules struct {
	// Compression is compression.type and the level of its codec. It is ignored if KeepCodec is set (compression.type=producer).
	Compression Compression
	KeepCodec   bool
	// MaxSize is max.message.bytes, which limits the stored size of a whole batch.
	MaxSize int
	// MaxRecordSize is max.decompressed.message.bytes, which limits each record of a compressed batch, excluding its length prefix. 0 means no limit.
	MaxRecordSize int
	// Compacted is true if cleanup.policy includes compact. Every record must then have a key.
	Compacted bool
	// LogAppendTime is message.timestamp.type=LogAppendTime.
	LogAppendTime bool
	// MaxBeforeMs and MaxAfterMs are message.timestamp.before.max.ms and message.timestamp.after.max.ms. They apply only to CreateTime.
	MaxBeforeMs, MaxAfterMs int64
	// InflateLimit limits the decompressed size of a batch's records, in bytes. 0 means MaxInflated.
	InflateLimit int
}

const (
	// DefaultInflateLimit is the largest decompressed size that is validated in memory. It is 64 times the default max.message.bytes, which few batches
	// exceed. Larger batches are validated as a stream.
	DefaultInflateLimit = 64 << 20
	// MaxInflated limits the decompressed size of a produced batch. Apache Kafka has no such limit, and every reader of a batch bears the cost of
	// decompressing it.
	//
	// The limit is above what producers send. The Java producer closes a batch at batch.size (compressed) and never includes a record larger than
	// max.request.size (uncompressed). librdkafka's batches are at most message.max.bytes (uncompressed). A batch within the default max.message.bytes
	// needs a compression ratio of 500 to reach the limit, which LZ4 and Snappy cannot achieve.
	//
	// Validation needs little memory for such a batch, but recompression and log compaction hold all of it in memory. A larger batch is rejected with
	// MESSAGE_TOO_LARGE, which makes clients split it.
	MaxInflated = 512 << 20
)

// Produced is a batch that has passed Validate.
type Produced struct {
	// Batch is the batch to append. It aliases the validated input, unless Rebuilt is true. A rebuilt batch is newly allocated and owned by the caller.
	Batch   View
	Rebuilt bool
	// MaxTimestampMs is the largest record timestamp or the log append time. It is -1 if no record has a timestamp. MaxTimestampDelta is the offset
	// delta of the first record with that timestamp.
	MaxTimestampMs    int64
	MaxTimestampDelta int32
	// LogAppendTimeMs is the value for the Produce response: nowMs for LogAppendTime, and -1 otherwise.
	LogAppendTimeMs int64
}

// Validate checks whether records, the records field of one partition in a Produce request, may be appended. nowMs is the broker's current time. It
// applies the rules for client appends from Apache Kafka's ProduceRequest.validateRecords, UnifiedLog.analyzeAndValidateRecords and LogValidator:
//   - There is exactly one complete batch of format v2, with base offset 0.
//   - The batch is within the size limit and has a valid checksum.
//   - It has the declared number of records, and no control records.
//   - It has a sequence number if it has a producer ID.
//   - Keys, timestamps and record sizes satisfy r.
//
// If the offset deltas are not 0 to n-1, the records are renumbered, because some clients set them incorrectly. Apache Kafka does the same for
// compressed batches, but stores the wrong offsets of uncompressed ones. If the topic uses CreateTime, a batch that carries the append time of
// another log is accepted and converted to CreateTime.
//
// Validate does not retain records. It modifies the bytes in place only if it accepts the batch, and only if the topic uses LogAppendTime or the
// declared max timestamp does not match the records. It then updates only the attributes, the max timestamp and the checksum. The caller must set the
// base offset and leader epoch (Restamp), including for a rebuilt batch.
//
// The error is a *Rejection. Accepting a batch does not allocate unless the batch must be rebuilt. At most GOMAXPROCS batches are decompressed
// concurrently. Other calls wait for a free slot and never block on anything else.
func (r *Rules) Validate(records []byte, nowMs int64) (Produced, error) {
	v, rejection := r.checkHeader(records)
	if rejection != nil {
		return Produced{}, rejection
	}
	codec := v.Codec()
	w := recordCheck{rules: r, view: v, nowMs: nowMs}
	if codec == None && (r.KeepCodec || r.Compression.Codec == None) {
		if rejection := w.check(v[HeaderSize:]); rejection != nil {
			return Produced{}, rejection
		}
		if w.misnumbered {
			return r.rewrite(&w, v[HeaderSize:])
		}
		return w.stamp(v, false), nil
	}
	s := borrowScratch()
	defer s.release()
	limit := r.InflateLimit
	if limit == 0 {
		limit = MaxInflated
	}
	inflated := []byte(v[HeaderSize:])
	if codec != None {
		var err error
		s.buf, err = inflate(codec, s.buf[:0], v[HeaderSize:], min(limit, DefaultInflateLimit))
		if limit > DefaultInflateLimit && errors.Is(err, ErrTooLarge) {
			return r.validateLarge(&w, limit)
		}
		if err != nil {
			return Produced{}, rejectInflate(err)
		}
		inflated = s.buf
		if rejection := r.checkRecordSizes(inflated); rejection != nil {
			return Produced{}, rejection
		}
	}
	if rejection := w.check(inflated); rejection != nil {
		return Produced{}, rejection
	}
	keep := r.KeepCodec || r.Compression.Codec == codec
	switch {
	case w.misnumbered, !keep && v.LogAppendTime():
		return r.rewrite(&w, inflated)
	case keep:
		return w.stamp(v, false), nil
	}
	return r.rebuild(&w, inflated)
}

// checkRecordSizes applies MaxRecordSize to decompressed records. It stops as soon as the remaining bytes are within the limit, so it costs nothing
// by default. It leaves malformed records to recordCheck.
func (r *Rules) checkRecordSizes(b []byte) *Rejection {
	for r.recordTooLarge(int64(len(b))) {
		size, n := varint(b)
		if n <= 0 || size <= 0 || size > int64(len(b)-n) {
			break
		}
		if r.recordTooLarge(size) {
			return rejectRecordSize(size, r.MaxRecordSize)
		}
		b = b[n+int(size):]
	}
	return nil
}

func (r *Rules) recordTooLarge(size int64) bool {
	return r.MaxRecordSize > 0 && size > int64(r.MaxRecordSize)
}

// rebuild recompresses the records of a valid batch with the topic's codec.
func (r *Rules) rebuild(w *recordCheck, inflated []byte) (Produced, error) {
	size := HeaderSize + len(inflated)
	if r.Compression.Codec != None {
		size = HeaderSize + len(inflated)/2
	}
	b := append(make([]byte, 0, size), w.view[:HeaderSize]...)
	b[offAttributes+1] = b[offAttributes+1]&^attrCompression | byte(r.Compression.Codec)
	b = seal(r.Compression.AppendCompressed(b, inflated), 0)
	if len(b) > r.MaxSize {
		return Produced{}, rejectSize(len(b), r.MaxSize)
	}
	return w.stamp(View(b), true), nil
}

// rewrite rebuilds a valid batch record by record (LogValidator.buildRecordsAndAssignOffsets). It assigns consecutive offset deltas, and gives each
// record the timestamp that a consumer of the original batch would have seen.
func (r *Rules) rewrite(w *recordCheck, inflated []byte) (Produced, error) {
	v, compression := w.view, r.Compression
	if r.KeepCodec {
		compression = v.Codec().Default()
	}
	b := NewBuilder(compression)
	b.SetProducer(v.ProducerID(), v.ProducerEpoch(), v.BaseSequence(), v.Transactional())
	w.maxTimestamp = noTimestamp
	it := v.RecordsIn(inflated)
	it.anyOffset = true
	for i := int32(0); it.Next(); i++ {
		record, timestamp := it.Record(), v.MaxTimestamp()
		if !v.LogAppendTime() {
			timestamp = v.BaseTimestamp() + record.TimestampDelta
		}
		if timestamp > w.maxTimestamp {
			w.maxTimestamp, w.maxTimestampDelta = timestamp, i
		}
		var headers []Header
		for key, value := range record.Headers() {
			headers = append(headers, Header{string(key), value})
		}
		b.Add(timestamp, record.Key, record.Value, headers...)
	}
	if it.Err() != nil {
		return Produced{}, reject(errcode.InvalidRecord, "%v", it.Err())
	}
	created := View(b.AppendTo(nil, 0, v.Epoch()))
	if len(created) > r.MaxSize {
		return Produced{}, rejectSize(len(created), r.MaxSize)
	}
	return w.stamp(created, true), nil
}

// stamp writes the timestamp type and max timestamp that the log requires into a valid batch.
func (w *recordCheck) stamp(v View, rebuilt bool) Produced {
	p := Produced{Batch: v, Rebuilt: rebuilt, MaxTimestampMs: w.maxTimestamp, MaxTimestampDelta: w.maxTimestampDelta, LogAppendTimeMs: -1}
	attributes := v.Attributes() &^ attrLogAppendTime
	if w.rules.LogAppendTime {
		attributes |= attrLogAppendTime
		p.MaxTimestampMs, p.MaxTimestampDelta, p.LogAppendTimeMs = w.nowMs, 0, w.nowMs
	}
	if v.MaxTimestamp() == p.MaxTimestampMs && v.Attributes() == attributes {
		return p
	}
	binary.BigEndian.PutUint16(v[offAttributes:], uint16(attributes))
	binary.BigEndian.PutUint64(v[offMaxTimestamp:], uint64(p.MaxTimestampMs))
	binary.BigEndian.PutUint32(v[offCRC:], crc32.Checksum(v[offAttributes:], castagnoli))
	return p
}

// SingleBatch returns the single batch that a partition in a Produce request of this version must contain (ProduceRequest.validateRecords). It does
// not verify the checksum or the records. The error is a *Rejection.
func SingleBatch(records []byte, version int16) (View, error) {
	v, rejection := single(records)
	if rejection != nil {
		return nil, rejection
	}
	if v.Codec() == Zstd && version < 7 {
		return nil, reject(errcode.UnsupportedCompressionType, "zstd requires Produce version 7 or later, but the request has version %d", version)
	}
	return v, nil
}

func single(records []byte) (View, *Rejection) {
	if len(records) < LogOverhead {
		return nil, reject(errcode.InvalidRecord, "no record batch: each partition in a Produce request must have one")
	}
	size := int64(int32(binary.BigEndian.Uint32(records[offLength:]))) + LogOverhead
	switch {
	case len(records) > offMagic && int8(records[offMagic]) != magicV2:
		return nil, reject(errcode.InvalidRecord, "unsupported record format %d: only record batches of format 2 are accepted", int8(records[offMagic]))
	case size < HeaderSize:
		return nil, reject(errcode.CorruptMessage, "record batch declares %d bytes, which is less than the minimum batch size", size)
	case size > int64(len(records)):
		return nil, reject(errcode.InvalidRecord, "record batch declares %d bytes, but only %d are present", size, len(records))
	case size < int64(len(records)):
		return nil, reject(errcode.InvalidRecord, "%d bytes after the record batch: each partition must have exactly one batch", int64(len(records))-size)
	}
	return View(records), nil
}

// checkHeader validates everything in a batch except its records.
func (r *Rules) checkHeader(records []byte) (View, *Rejection) {
	v, rejection := single(records)
	if rejection != nil {
		return nil, rejection
	}
	switch {
	case v.BaseOffset() != 0:
		return nil, reject(errcode.InvalidRecord, "base offset is %d, expected 0", v.BaseOffset())
	case v.Size() > r.MaxSize:
		return nil, rejectSize(v.Size(), r.MaxSize)
	}
	if sum := crc32.Checksum(v[offAttributes:], castagnoli); sum != v.CRC() {
		return nil, reject(errcode.CorruptMessage, "batch checksum is %08x, but the header declares %08x", sum, v.CRC())
	}
	switch count := v.Count(); {
	case v.lastOffsetDelta() < 0 || count <= 0 || int64(count) != int64(v.lastOffsetDelta())+1:
		return nil, reject(errcode.InvalidRecord, "record count %d does not match last offset delta %d", count, v.lastOffsetDelta())
	case v.Control():
		return nil, reject(errcode.InvalidRecord, "clients may not write control records")
	case v.ProducerID() >= 0 && v.BaseSequence() < 0:
		return nil, reject(errcode.InvalidRecord, "invalid sequence %d for producer ID %d", v.BaseSequence(), v.ProducerID())
	case !v.Codec().Valid():
		return nil, reject(errcode.UnsupportedCompressionType, "unknown compression %s", v.Codec())
	}
	return v, nil
}

// scratch is a buffer for decompressing a batch during validation.
type scratch struct{ buf []byte }

// maxScratch is the capacity of the largest buffer that is returned to the pool. Larger batches are rare.
const maxScratch = 8 << 20

// inflating limits the number of buffers that hold decompressed batches concurrently, because a malicious batch of a few KiB can expand to the full
// limit. Decompression is CPU-bound, so more than GOMAXPROCS would not be faster.
var (
	inflating = make(chan struct{}, runtime.GOMAXPROCS(0))
	scratches = sync.Pool{New: func() any { return new(scratch) }}
)

func borrowScratch() *scratch {
	inflating <- struct{}{}
	return scratches.Get().(*scratch)
}

func (s *scratch) release() {
	if cap(s.buf) > maxScratch {
		s.buf = nil
	}
	scratches.Put(s)
	<-inflating
}
