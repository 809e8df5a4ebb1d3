package zstd

import (
	"bytes"
	"math/rand/v2"
	"testing"
)

// TestFrames checks that compressible and incompressible data round-trip using the buffers provided.
func TestFrames(t *testing.T) {
	random := make([]byte, 1<<20+1)
	_, _ = rand.NewChaCha8([32]byte{}).Read(random)
	for _, n := range []int{1, 100, 4096, 128 << 10, 128<<10 + 1, len(random)} {
		for _, src := range [][]byte{random[:n], bytes.Repeat([]byte("kvorum "), n)[:n]} {
			place := make([]byte, CompressBound(n))
			frame, err := NewCtx().CompressLevel(place, src, 3)
			if err != nil || &frame[0] != &place[0] {
				t.Fatalf("%d bytes were compressed to a %d-byte frame outside the %d-byte buffer: %v", n, len(frame), len(place), err)
			}
			back := make([]byte, n)
			if got, err := NewCtx().DecompressInto(back, frame); err != nil || got != n || !bytes.Equal(back, src) {
				t.Errorf("%d bytes were decompressed to %d: %v", n, got, err)
			}
			if _, err := NewCtx().DecompressInto(back[:n-1], frame); err == nil {
				t.Errorf("%d bytes were decompressed into a %d-byte buffer without an error", n, n-1)
			}
		}
	}
}

// TestWriter checks that a frame written in several parts decompresses as a whole.
func TestWriter(t *testing.T) {
	var frame bytes.Buffer
	w := NewWriterLevel(&frame, 3)
	for _, part := range []string{"one ", "record"} {
		if _, err := w.Write([]byte(part)); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	if got, err := Decompress(nil, frame.Bytes()); err != nil || string(got) != "one record" {
		t.Errorf("read %q: %v", got, err)
	}
	if _, err := Decompress(nil, []byte("no frame")); err == nil {
		t.Error("an invalid frame was accepted")
	}
}
