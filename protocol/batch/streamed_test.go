package batch

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"kvorum/internal/testkit/testtier"
	"kvorum/protocol/errcode"
)

// max.message.bytes limits the compressed batch, so highly compressible records may be much larger.
func TestValidateLargeRecords(t *testing.T) {
	testtier.Sequential(t)
	const records, size = 70, 1 << 20 // the total exceeds DefaultInflateLimit
	value := bytes.Repeat([]byte("a document that repeats itself. "), size/32)
	for _, c := range codecs[1:] {
		b := NewBuilder(c.Default())
		for i := range int64(records) {
			b.Add(testNow+i, []byte("key"), value, Header{"h", nil})
		}
		sent := b.AppendTo(nil, 0, -1)
		r := lenient()
		r.MaxSize = 8 << 20
		p, err := r.Validate(sent, testNow)
		if err != nil || p.Rebuilt || p.MaxTimestampMs != testNow+records-1 || p.MaxTimestampDelta != records-1 {
			t.Errorf("%s: %d bytes with %d MiB of records: %+v, %v", c, len(sent), records, p.MaxTimestampMs, err)
		}
		r.InflateLimit = 66 << 20
		if _, err := r.Validate(sent, testNow); errcode.CodeOf(err) != errcode.MessageTooLarge ||
			!strings.Contains(err.Error(), "limit of 69206016 bytes, which applies regardless of max.message.bytes") {
			t.Errorf("%s over the limit: %v", c, err)
		}
		if c != LZ4 {
			continue
		}
		r.InflateLimit, r.KeepCodec, r.Compression = 0, false, Zstd.Default()
		if p, err := r.Validate(sent, testNow); err != nil || !p.Rebuilt || p.Batch.Codec() != Zstd || p.Batch.Count() != records {
			t.Errorf("recompressed: %v", err)
		}
	}
}

// An oversized block must be reported as too large rather than corrupt, because clients split only batches that are too large.
func TestValidateLargeBlock(t *testing.T) {
	block := make([]byte, 30<<20)
	binary.PutUvarint(block, 600<<20)
	v := seal(append(bytes.Clone(threeRecords(Snappy)[:HeaderSize]), block...), 0)
	r := lenient()
	r.MaxSize = 32 << 20
	if _, err := r.Validate(v, testNow); errcode.CodeOf(err) != errcode.MessageTooLarge {
		t.Error(err)
	}
}

// Streaming and in-memory validation return the same result for any input.
func TestStreamedValidationMatchesInMemory(t *testing.T) {
	r := rand.New(rand.NewPCG(5, 6))
	for _, c := range codecs[1:] {
		good := View(threeRecords(c))
		plain, err := good.AppendInflated(nil, 1<<20)
		if err != nil {
			t.Fatal(err)
		}
		for n := range 500 {
			records := bytes.Clone(plain)
			if n > 0 {
				records[r.IntN(len(records))] = byte(r.IntN(256))
			}
			if n%5 == 4 {
				records = records[:r.IntN(len(records))]
			}
			header := bytes.Clone(good[:HeaderSize])
			if n%2 == 1 {
				header[offAttributes+1] |= attrLogAppendTime
			}
			v := View(seal(append(header, c.Default().AppendCompressed(nil, records)...), 0))
			whole, streamed := recordCheck{rules: lenient(), view: v, nowMs: testNow}, recordCheck{rules: lenient(), view: v, nowMs: testNow}
			in, err := newInflater(c, v[HeaderSize:])
			if err != nil {
				if len(records) > 0 {
					t.Fatalf("%s: %v", c, err)
				}
				continue
			}
			a, b := whole.check(records), streamed.checkStreamed(in, 1<<20)
			_ = in.Close()
			if (a == nil) != (b == nil) || a == nil && (whole.maxTimestamp != streamed.maxTimestamp || whole.maxTimestampDelta != streamed.maxTimestampDelta ||
				whole.misnumbered != streamed.misnumbered) {
				t.Fatalf("%s of %x: got %v in memory and %v streamed", c, records, a, b)
			}
			var inMemory, read []Outline
			err = v.outlinesIn(records, func(o Outline) bool { inMemory = append(inMemory, o); return true })
			streamErr := v.streamOutlines(func(o Outline) bool { read = append(read, o); return true })
			if (err == nil) != (streamErr == nil) || !slices.Equal(inMemory, read) {
				t.Fatalf("outlines of %s of %x: got %v, %v in memory and %v, %v streamed", c, records, inMemory, err, read, streamErr)
			}
		}
	}
}

func TestMaxRecordSizeLimitsEachCompressedRecord(t *testing.T) {
	const largest = 1007 // a 1000-byte value and the record's other fields
	for _, c := range codecs {
		b := NewBuilder(c.Default())
		for _, size := range []int{900, 900, 1000} {
			b.Add(testNow, nil, make([]byte, size))
		}
		sent := b.AppendTo(nil, 0, -1)
		for limit, want := range map[int]errcode.Code{0: errcode.None, largest: errcode.None, largest - 1: errcode.InvalidRecord} {
			r := lenient()
			r.MaxRecordSize = limit
			if c == None {
				want = errcode.None
			} else if _, err := r.validateLarge(&recordCheck{rules: r, view: sent, nowMs: testNow}, MaxInflated); errcode.CodeOf(err) != want {
				t.Errorf("%s as a stream, limit %d: got %v, want %v", c, limit, err, want)
			}
			if _, err := r.Validate(sent, testNow); errcode.CodeOf(err) != want {
				t.Errorf("%s, limit %d: got %v, want %v", c, limit, err, want)
			}
		}
	}
}
