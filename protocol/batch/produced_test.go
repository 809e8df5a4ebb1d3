package batch

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"kvorum/internal/testkit/testtier"
	"kvorum/protocol/errcode"
)

const testNow = 1_700_000_000_000

// lenient returns the Rules for a topic with Kafka's default configs.
func lenient() *Rules {
	return &Rules{KeepCodec: true, MaxSize: 1 << 20, MaxBeforeMs: math.MaxInt64, MaxAfterMs: 3_600_000}
}

// threeRecords returns a batch of three keyed records with timestamps one second apart.
func threeRecords(c Codec) []byte {
	b := NewBuilder(c.Default())
	for i := range int64(3) {
		b.Add(testNow+1000*i, []byte("key"), []byte(strings.Repeat("value ", 20)), Header{"h", nil})
	}
	return b.AppendTo(nil, 0, -1)
}

// resealed returns a modified copy of a batch, with a recomputed length and checksum.
func resealed(b []byte, change func([]byte)) []byte {
	b = bytes.Clone(b)
	change(b)
	return seal(b, 0)
}

func put32(at int, x int32) func([]byte) {
	return func(b []byte) { binary.BigEndian.PutUint32(b[at:], uint32(x)) }
}

// rawRecords builds an uncompressed batch from encoded records.
func rawRecords(count int, records ...byte) []byte {
	return seal(append(appendHeader(nil, 0, -1, 0, count, testNow), records...), 0)
}

func TestValidateAcceptsInPlace(t *testing.T) {
	for _, c := range codecs {
		sent := threeRecords(c)
		original := bytes.Clone(sent)
		p, err := lenient().Validate(sent, testNow)
		if err != nil {
			t.Fatalf("%s: %v", c, err)
		}
		if p.Rebuilt || &p.Batch[0] != &sent[0] || !bytes.Equal(sent, original) {
			t.Errorf("%s: a valid batch was modified", c)
		}
		if p.MaxTimestampMs != testNow+2000 || p.MaxTimestampDelta != 2 || p.LogAppendTimeMs != -1 {
			t.Errorf("%s: %+v", c, p)
		}
	}
}

func TestValidateLogAppendTime(t *testing.T) {
	r := lenient()
	r.LogAppendTime = true
	for _, c := range codecs {
		p, err := r.Validate(threeRecords(c), 42)
		if err != nil {
			t.Fatal(err)
		}
		v, _, err := Next(p.Batch)
		if err != nil || v.CheckCRC() != nil || !v.LogAppendTime() || v.MaxTimestamp() != 42 || v.Codec() != c {
			t.Errorf("%s: %v, %v", c, err, v.CheckCRC())
		}
		if p.MaxTimestampMs != 42 || p.MaxTimestampDelta != 0 || p.LogAppendTimeMs != 42 {
			t.Errorf("%s: %+v", c, p)
		}
	}
}

// Validate corrects a wrong max timestamp in the batch header.
func TestValidateCorrectsMaxTimestamp(t *testing.T) {
	for _, c := range codecs {
		p, err := lenient().Validate(resealed(threeRecords(c), func(b []byte) { binary.BigEndian.PutUint64(b[offMaxTimestamp:], 7) }), testNow)
		if err != nil || p.Batch.MaxTimestamp() != testNow+2000 || p.Batch.CheckCRC() != nil {
			t.Errorf("%s: %v, %+v", c, err, p)
		}
	}
}

// Regardless of the producer's codec, the stored batch uses the topic's codec and holds the same records.
func TestValidateRecompresses(t *testing.T) {
	plain := threeRecords(None)[HeaderSize:]
	for _, from := range codecs {
		for _, to := range codecs {
			r := lenient()
			r.KeepCodec, r.Compression = false, to.Default()
			sent := threeRecords(from)
			original := bytes.Clone(sent)
			p, err := r.Validate(sent, testNow)
			if err != nil {
				t.Fatalf("%s to %s: %v", from, to, err)
			}
			if p.Rebuilt != (from != to) || p.Rebuilt && !bytes.Equal(sent, original) {
				t.Errorf("%s to %s: rebuilt %v", from, to, p.Rebuilt)
			}
			v, rest, err := Next(p.Batch)
			if err != nil || len(rest) > 0 || v.CheckCRC() != nil || v.Codec() != to || v.Count() != 3 || v.MaxTimestamp() != testNow+2000 {
				t.Fatalf("%s to %s: %v %v", from, to, err, v.CheckCRC())
			}
			if got, err := v.AppendInflated(nil, 1<<20); err != nil || !bytes.Equal(got, plain) {
				t.Errorf("%s to %s: records differ, %v", from, to, err)
			}
		}
	}
	r := lenient()
	r.KeepCodec, r.MaxSize = false, 400
	if _, err := r.Validate(threeRecords(Zstd), testNow); errcode.CodeOf(err) != errcode.MessageTooLarge {
		t.Error("want MESSAGE_TOO_LARGE for a batch that exceeds the limit after it is rebuilt, got", err)
	}
}

// Some clients send wrong offset deltas. The stored batch must have consecutive ones.
func TestValidateRenumbersRecords(t *testing.T) {
	for _, from := range codecs {
		for _, to := range codecs {
			b := NewBuilder(from.Default())
			b.SetProducer(7, 1, 40, true)
			for range 3 {
				b.Add(testNow, []byte("key"), nil, Header{"h", []byte("x")}, Header{"n", nil})
				b.count = 0 // give every record offset delta 0
			}
			b.count = 3
			want := NewBuilder(to.Default())
			want.SetProducer(7, 1, 40, true)
			for range 3 {
				want.Add(testNow, []byte("key"), nil, Header{"h", []byte("x")}, Header{"n", nil})
			}
			r := lenient()
			r.KeepCodec, r.Compression = from == to, to.Default()
			p, err := r.Validate(b.AppendTo(nil, 0, -1), testNow)
			if err != nil || !p.Rebuilt || !bytes.Equal(p.Batch, want.AppendTo(nil, 0, -1)) || p.MaxTimestampMs != testNow {
				t.Errorf("%s to %s: %v\n%x", from, to, err, p.Batch)
			}
		}
	}
}

// A batch may carry the append time of another log. A CreateTime topic converts it to CreateTime if the timestamp is within the limits. A
// LogAppendTime topic rejects it.
func TestValidateLogAppendTimeBatches(t *testing.T) {
	const stamp = testNow + 5000
	stamped := func() []byte {
		return resealed(threeRecords(LZ4), func(b []byte) {
			b[offAttributes+1] |= attrLogAppendTime
			binary.BigEndian.PutUint64(b[offMaxTimestamp:], stamp)
		})
	}
	p, err := lenient().Validate(stamped(), testNow)
	// The original append time remains the batch's max timestamp, which retention uses.
	want := resealed(threeRecords(LZ4), func(b []byte) { binary.BigEndian.PutUint64(b[offMaxTimestamp:], stamp) })
	if err != nil || p.Rebuilt || p.MaxTimestampMs != stamp || !bytes.Equal(p.Batch, want) {
		t.Errorf("%v, %+v", err, p)
	}
	r := lenient()
	r.KeepCodec, r.Compression = false, Gzip.Default()
	if p, err = r.Validate(stamped(), testNow); err != nil || p.Batch.LogAppendTime() || p.Batch.BaseTimestamp() != stamp || p.Batch.MaxTimestamp() != stamp {
		t.Errorf("recompressed: %v, %+v", err, p) // as in Apache Kafka, records keep the timestamp that consumers saw
	}
	r.MaxAfterMs = 4999
	if _, err := r.Validate(stamped(), testNow); errcode.CodeOf(err) != errcode.InvalidTimestamp {
		t.Errorf("timestamp too far in the future: got %v, want INVALID_TIMESTAMP", err)
	}
	r.LogAppendTime = true
	if _, err := r.Validate(stamped(), testNow); errcode.CodeOf(err) != errcode.InvalidTimestamp {
		t.Errorf("LogAppendTime topic: got %v, want INVALID_TIMESTAMP", err)
	}
}

func TestValidateRejectsInvalidBatches(t *testing.T) {
	good := threeRecords(None)
	control := NewBuilder(Compression{})
	control.SetControl()
	control.Add(testNow, []byte{0, 0, 0, 0}, []byte{0})
	producer := NewBuilder(Compression{})
	producer.SetProducer(5, 0, -1, false)
	producer.Add(testNow, nil, nil)
	stamped := NewBuilder(Compression{})
	stamped.attributes |= attrLogAppendTime
	stamped.Add(-1, nil, nil)
	flip := func(b []byte) []byte { b = bytes.Clone(b); b[len(b)-1] ^= 1; return b }
	one := []byte{14, 0, 0, 0, 1, 2, 7, 0} // a record with a null key and a one-byte value
	for _, tc := range []struct {
		name    string
		records []byte
		want    errcode.Code
	}{
		{"nothing", nil, errcode.InvalidRecord},
		{"a few bytes", good[:5], errcode.InvalidRecord},
		{"truncated batch", good[:len(good)-1], errcode.InvalidRecord},
		{"two batches", append(bytes.Clone(good), good...), errcode.InvalidRecord},
		{"trailing bytes", append(bytes.Clone(good), 0), errcode.InvalidRecord},
		{"format 0", append(make([]byte, 16), make([]byte, 50)...), errcode.InvalidRecord},
		{"format 1", resealed(good, func(b []byte) { b[offMagic] = 1 }), errcode.InvalidRecord},
		{"format 3", resealed(good, func(b []byte) { b[offMagic] = 3 }), errcode.InvalidRecord},
		{"length too small", func() []byte { b := bytes.Clone(good); put32(offLength, 5)(b); return b }(), errcode.CorruptMessage},
		{"negative length", func() []byte { b := bytes.Clone(good); put32(offLength, -5)(b); return b }(), errcode.CorruptMessage},
		{"checksum", flip(good), errcode.CorruptMessage},
		{"base offset 1", resealed(good, func(b []byte) { b[7] = 1 }), errcode.InvalidRecord},
		{"count 0", resealed(good, put32(offCount, 0)), errcode.InvalidRecord},
		{"count -1", resealed(good, put32(offCount, -1)), errcode.InvalidRecord},
		{"count 2 of 3", resealed(good, put32(offCount, 2)), errcode.InvalidRecord},
		{"count 4 and delta 3 of 3", resealed(good, func(b []byte) { put32(offCount, 4)(b); put32(offLastDelta, 3)(b) }), errcode.InvalidRecord},
		{"count 2 and delta 1 of 3", resealed(good, func(b []byte) { put32(offCount, 2)(b); put32(offLastDelta, 1)(b) }), errcode.InvalidRecord},
		{"count 2 billion", resealed(good, func(b []byte) { put32(offCount, math.MaxInt32)(b); put32(offLastDelta, math.MaxInt32-1)(b) }),
			errcode.InvalidRecord},
		{"last offset delta overflow", resealed(good, func(b []byte) { put32(offCount, math.MinInt32)(b); put32(offLastDelta, math.MaxInt32)(b) }),
			errcode.InvalidRecord},
		{"control batch", control.AppendTo(nil, 0, -1), errcode.InvalidRecord},
		{"producer without sequence", producer.AppendTo(nil, 0, -1), errcode.InvalidRecord},
		{"LogAppendTime without a timestamp", stamped.AppendTo(nil, 0, -1), errcode.InvalidTimestamp},
		{"codec 5", resealed(good, func(b []byte) { b[offAttributes+1] = 5 }), errcode.UnsupportedCompressionType},
		{"not gzip", resealed(good, func(b []byte) { b[offAttributes+1] = 1 }), errcode.CorruptMessage},
		{"not zstd", resealed(good, func(b []byte) { b[offAttributes+1] = 4 }), errcode.CorruptMessage},
		{"one valid record", rawRecords(1, one...), errcode.None},
		{"offset delta 1 first", rawRecords(1, 14, 0, 0, 2, 1, 2, 7, 0), errcode.None},
		{"record length 0", rawRecords(1, 0), errcode.InvalidRecord},
		{"record length -1", rawRecords(1, 1), errcode.InvalidRecord},
		{"record length past the end", rawRecords(1, 16, 0, 0, 0, 1, 2, 7, 0), errcode.InvalidRecord},
		{"null value", rawRecords(1, 12, 0, 0, 0, 1, 1, 0), errcode.None},
		{"short record", rawRecords(1, 10, 0, 0, 0, 1, 1), errcode.InvalidRecord},
		{"key length -2", rawRecords(1, 14, 0, 0, 0, 3, 2, 7, 0), errcode.InvalidRecord},
		{"key length past the end", rawRecords(1, 14, 0, 0, 0, 100, 2, 7, 0), errcode.InvalidRecord},
		{"value length past the end", rawRecords(1, 14, 0, 0, 0, 1, 100, 7, 0), errcode.InvalidRecord},
		{"header count -1", rawRecords(1, 14, 0, 0, 0, 1, 2, 7, 1), errcode.InvalidRecord},
		{"header count past the end", rawRecords(1, 14, 0, 0, 0, 1, 2, 7, 2), errcode.InvalidRecord},
		{"null header key", rawRecords(1, 18, 0, 0, 0, 1, 2, 7, 2, 1, 1), errcode.InvalidRecord},
		{"a header", rawRecords(1, 18, 0, 0, 0, 1, 2, 7, 2, 0, 1), errcode.None},
		{"a byte after the headers", rawRecords(1, 20, 0, 0, 0, 1, 2, 7, 2, 0, 1, 0), errcode.InvalidRecord},
		{"a byte after a header count of 0", rawRecords(1, 16, 0, 0, 0, 1, 2, 7, 0, 0), errcode.InvalidRecord},
		{"unterminated varint", rawRecords(1, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff), errcode.InvalidRecord},
	} {
		_, err := lenient().Validate(tc.records, testNow)
		if errcode.CodeOf(err) != tc.want {
			t.Errorf("%s: got %v, want %s", tc.name, err, tc.want)
		}
		var r *Rejection
		if err != nil && !errors.As(err, &r) {
			t.Errorf("%s: %T", tc.name, err)
		}
	}
}

func TestValidateSize(t *testing.T) {
	b := threeRecords(LZ4)
	r := lenient()
	r.MaxSize = len(b)
	if _, err := r.Validate(b, testNow); err != nil {
		t.Error(err)
	}
	r.MaxSize--
	if _, err := r.Validate(b, testNow); errcode.CodeOf(err) != errcode.MessageTooLarge {
		t.Error(err)
	}
	// A decompression bomb is rejected as too large, so that a legitimate client would split the batch.
	bomb := NewBuilder(Zstd.Default())
	bomb.Add(testNow, nil, make([]byte, 3<<20))
	r = lenient()
	r.InflateLimit = 2 << 20
	if _, err := r.Validate(bomb.AppendTo(nil, 0, -1), testNow); errcode.CodeOf(err) != errcode.MessageTooLarge {
		t.Error(err)
	}
}

func TestRecordErrors(t *testing.T) {
	b := NewBuilder(Gzip.Default())
	for i := range 2500 {
		key := []byte("key")
		if i%2 == 1 {
			key = nil
		}
		b.Add(testNow, key, nil)
	}
	r := lenient()
	r.Compacted = true
	_, err := r.Validate(b.AppendTo(nil, 0, -1), testNow)
	var rejection *Rejection
	if !errors.As(err, &rejection) || rejection.Wire.Code != errcode.InvalidRecord || len(rejection.Records) != maxRecordErrors ||
		rejection.Records[1].Index != 3 || !strings.Contains(rejection.Wire.Message, "1250 of 2500") {
		t.Fatalf("%v", err)
	}

	times := NewBuilder(Compression{})
	for _, at := range []int64{testNow - 1001, testNow - 1000, testNow, testNow + 500, testNow + 501, -1} {
		times.Add(at, nil, nil)
	}
	data := times.AppendTo(nil, 0, -1)
	r.MaxBeforeMs, r.MaxAfterMs = 1000, 500
	_, err = r.Validate(bytes.Clone(data), testNow)
	if errcode.CodeOf(err) != errcode.InvalidRecord {
		t.Fatal(err) // within a record, a missing key takes precedence
	}
	mixed := NewBuilder(Compression{})
	mixed.Add(testNow, nil, nil)
	mixed.Add(testNow+501, []byte("key"), nil)
	mixed.Add(testNow, nil, nil)
	if _, err := r.Validate(mixed.AppendTo(nil, 0, -1), testNow); errcode.CodeOf(err) != errcode.InvalidTimestamp {
		t.Fatal(err) // across records, an invalid timestamp takes precedence
	}
	r.Compacted = false
	_, err = r.Validate(bytes.Clone(data), testNow)
	if !errors.As(err, &rejection) || rejection.Wire.Code != errcode.InvalidTimestamp || len(rejection.Records) != 2 ||
		rejection.Records[0].Index != 0 || rejection.Records[1].Index != 4 ||
		rejection.Wire.Message != "One or more records have been rejected due to invalid timestamp" {
		t.Fatalf("%+v", rejection)
	}
	r.LogAppendTime = true
	if _, err := r.Validate(bytes.Clone(data), testNow); err != nil {
		t.Error("a LogAppendTime topic must accept any timestamp, got", err)
	}
}

// If no record has a timestamp, the batch's max timestamp is -1.
func TestNoTimestamps(t *testing.T) {
	b := NewBuilder(Compression{})
	b.Add(-1, nil, nil)
	b.Add(-1, nil, nil)
	r := lenient()
	r.MaxBeforeMs = 1000
	if p, err := r.Validate(b.AppendTo(nil, 0, -1), testNow); err != nil || p.MaxTimestampMs != -1 || p.MaxTimestampDelta != 0 {
		t.Errorf("%+v, %v", p, err)
	}
}

func TestSingleBatch(t *testing.T) {
	if v, err := SingleBatch(threeRecords(Zstd), 7); err != nil || v.Codec() != Zstd {
		t.Error(err)
	}
	if _, err := SingleBatch(threeRecords(Zstd), 6); errcode.CodeOf(err) != errcode.UnsupportedCompressionType {
		t.Error(err)
	}
	if _, err := SingleBatch(nil, 7); errcode.CodeOf(err) != errcode.InvalidRecord {
		t.Error(err)
	}
}

// Validate accepts exactly the non-empty batches that RecordIter accepts when it ignores offset deltas.
func TestValidateAgreesWithRecordIter(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		b, _, times := drawBatch(t, Compression{})
		data := b.AppendTo(nil, 0, -1)
		for range rapid.IntRange(0, 2).Draw(t, "edits") {
			at := rapid.IntRange(HeaderSize, len(data)-1).Draw(t, "at")
			data[at] ^= byte(1) << rapid.IntRange(0, 7).Draw(t, "bit")
		}
		data = seal(data, 0)
		agree(t, data)
		if _, err := lenient().Validate(b.AppendTo(nil, 0, -1), slices.Max(times)); err != nil {
			t.Fatal(err)
		}
	})
}

// agree compares Validate with RecordIter on a batch with a valid header.
func agree(t interface{ Fatalf(string, ...any) }, data []byte) {
	r := lenient()
	r.LogAppendTime = true // accepts any timestamp
	p, err := r.Validate(bytes.Clone(data), testNow)
	it, want, maxTimestamp := View(data).Records(), int32(0), int64(-1)
	it.anyOffset = true
	for it.Next() {
		maxTimestamp = max(maxTimestamp, View(data).BaseTimestamp()+it.Record().TimestampDelta)
		want++
	}
	ok := it.Err() == nil && want == View(data).Count()
	if ok != (err == nil) {
		t.Fatalf("RecordIter: %d of %d records, %v; Validate: %v", want, View(data).Count(), it.Err(), err)
	}
	if !ok {
		return
	}
	if p, err = (&Rules{KeepCodec: true, MaxSize: 1 << 30, MaxBeforeMs: math.MaxInt64, MaxAfterMs: math.MaxInt64}).Validate(data, testNow); err != nil ||
		p.MaxTimestampMs != maxTimestamp {
		t.Fatalf("got %+v, %v, want max timestamp %d", p, err, maxTimestamp)
	}
}

// FuzzValidate checks that no input causes a panic, that a rejected batch is not modified, and that an accepted batch has the declared number of
// records.
func FuzzValidate(f *testing.F) {
	for _, c := range codecs {
		f.Add(threeRecords(c), false)
		f.Add(threeRecords(c), true)
	}
	f.Fuzz(func(t *testing.T, data []byte, seal1 bool) {
		if seal1 && len(data) >= HeaderSize {
			data = seal(bytes.Clone(data), 0)
		}
		original := bytes.Clone(data)
		r := lenient()
		r.InflateLimit = 1 << 20
		p, err := r.Validate(data, testNow)
		if err != nil {
			if errcode.CodeOf(err) == errcode.UnknownServerError || !bytes.Equal(data, original) {
				t.Fatalf("got error %v, input modified: %v", err, !bytes.Equal(data, original))
			}
			return
		}
		v, rest, err := Next(p.Batch)
		if err != nil || len(rest) > 0 || v.CheckCRC() != nil {
			t.Fatal(err, rest, v.CheckCRC())
		}
		inflated, err := v.AppendInflated(nil, 1<<20)
		if err != nil || countRecords(t, v, inflated) != v.Count() {
			t.Fatal(err)
		}
	})
}

// FuzzPlainRecord checks that the fast path accepts no record that anyRecord rejects, and that both return the same results.
func FuzzPlainRecord(f *testing.F) {
	for _, index := range []int32{0, 1, 63, 64, 8191, 8192, 1<<20 - 1} {
		b := NewBuilder(None.Default())
		b.Add(testNow, []byte("key"), []byte("value"))
		record := bytes.Clone(b.AppendTo(nil, 0, -1)[HeaderSize:])
		f.Add(append(record[:3:3], append(binary.AppendVarint(nil, int64(index)), record[4:]...)...), index)
		f.Add(append(record, 0, 0, 0, 0), int32(0))
	}
	f.Fuzz(func(t *testing.T, data []byte, index int32) {
		if index < 0 {
			return
		}
		size, delta, hasKey := plainRecord(data, index)
		if size == 0 {
			return
		}
		size1, delta1, offset, hasKey1 := anyRecord(data)
		if int64(index) != offset || size != size1 || delta != delta1 || hasKey != hasKey1 {
			t.Fatalf("%x at index %d: plainRecord returned size %d, timestamp delta %d, key %v; anyRecord returned %d, %d, %v", data, index, size, delta, hasKey, size1,
				delta1, hasKey1)
		}
	})
}

// The fast path handles all records of a typical batch, except possibly the last.
func TestPlainRecords(t *testing.T) {
	b := NewBuilder(None.Default())
	for i := range 10_000 {
		b.Add(testNow+int64(i)/10, nil, make([]byte, 100))
	}
	data := View(b.AppendTo(nil, 0, -1))
	rest := []byte(data[HeaderSize:])
	for i := range data.Count() {
		size, _, _ := plainRecord(rest, i)
		if size == 0 && i < data.Count()-1 {
			t.Fatalf("record %d did not use the fast path", i)
		}
		if size == 0 {
			size, _, _, _ = anyRecord(rest)
		}
		rest = rest[size:]
	}
	if len(rest) > 0 {
		t.Errorf("%d bytes remain", len(rest))
	}
}

func benchmarkBatch(c Codec, n, size int) []byte {
	b := NewBuilder(c.Default())
	value := make([]byte, size)
	rnd := rand.NewChaCha8([32]byte{})
	_, _ = rnd.Read(value)
	for i := range n {
		b.Add(testNow+int64(i), nil, value)
	}
	return b.AppendTo(nil, 0, -1)
}

func BenchmarkValidate(b *testing.B) {
	for _, c := range codecs {
		for _, shape := range []struct {
			name    string
			n, size int
		}{{"1000x100", 1000, 100}, {"100x1024", 100, 1024}} {
			data := benchmarkBatch(c, shape.n, shape.size)
			b.Run(c.String()+"/"+shape.name, func(b *testing.B) {
				r := lenient()
				b.SetBytes(int64(len(data)))
				b.ReportAllocs()
				for b.Loop() {
					if _, err := r.Validate(data, testNow); err != nil {
						b.Fatal(err)
					}
				}
			})
		}
	}
}

// Validating a typical batch does not allocate, whether or not it is compressed.
func TestValidateDoesNotAllocate(t *testing.T) {
	testtier.WithoutRace(t, "sync.Pool drops items")
	for _, c := range codecs {
		data, r := benchmarkBatch(c, 100, 100), lenient()
		if n := testing.AllocsPerRun(100, func() {
			if _, err := r.Validate(data, testNow); err != nil {
				t.Fatal(err)
			}
		}); n >= 1 {
			t.Errorf("%s: got %v allocations, want 0", c, n)
		}
	}
}
