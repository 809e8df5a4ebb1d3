package batch

import (
	"bytes"
	"fmt"
	"os"
	"testing"
)

// apacheBuilder returns a builder with the records of testdata/codecs.bin. Kind 0 is 100 compressible records that fill more than one snappy or lz4
// block. Kind 1 is 3 records of random bytes in a transaction.
func apacheBuilder(c Compression, kind int) *Builder {
	b := NewBuilder(c)
	n, size := 100, 900
	if kind == 1 {
		n, size = 3, 1500
	}
	b.SetProducer(77, 3, 12, kind == 1)
	for i := range n {
		var key, value []byte
		if i%3 != 0 {
			key = fmt.Appendf(nil, "key%d", i)
		}
		if i%7 != 0 {
			value = apacheValue(i, size, kind)
		}
		var headers []Header
		if i%5 == 0 {
			headers = []Header{{"h", []byte{1, 2}}, {"n", nil}}
		}
		b.Add(1_700_000_000_000+int64(i*37%500), key, value, headers...)
	}
	return b
}

func apacheValue(i, size, kind int) []byte {
	v := make([]byte, size)
	s := uint64(i)*7919 + 1
	for j := range v {
		s = s*6364136223846793005 + 1442695040888963407
		if v[j] = byte(s >> 56); kind == 0 {
			v[j] = "a record of a topic; "[j%21]
		}
	}
	return v
}

// TestReadsApacheKafkaBatches checks that batches built by Apache Kafka with every codec and level pass validation, and decompress to the bytes that
// Builder produces for the same records. Uncompressed batches must be identical.
func TestReadsApacheKafkaBatches(t *testing.T) {
	data, err := os.ReadFile("testdata/codecs.bin")
	if err != nil {
		t.Fatal(err)
	}
	n := 0
	for v, err := range All(data) {
		if err != nil {
			t.Fatal(err)
		}
		want := apacheBuilder(Compression{}, n%2).AppendTo(nil, 0, 5)
		if n < 2 && !bytes.Equal(v, want) {
			t.Errorf("batch %d: Apache Kafka built\n%x, Builder built\n%x", n, v[:200], want[:200])
		}
		got, err := v.AppendInflated(nil, 1<<20)
		if err != nil || !bytes.Equal(got, want[HeaderSize:]) {
			t.Errorf("batch %d (%s): %v", n, v.Codec(), err)
		}
		if p, err := lenient().Validate(bytes.Clone(v), testNow); err != nil || p.MaxTimestampMs != v.MaxTimestamp() {
			t.Errorf("batch %d (%s): %v", n, v.Codec(), err)
		}
		n++
	}
	if n != 20 {
		t.Errorf("got %d batches, want 20", n)
	}
}
