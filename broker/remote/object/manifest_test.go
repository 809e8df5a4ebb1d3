package object

import (
	"bytes"
	"encoding/base64"
	"errors"
	"slices"
	"strings"
	"testing"
)

func TestChunkSizeEncoding(t *testing.T) {
	vector := []int64{1088, 1278, 1436, 1156}
	frame := must(base64.StdEncoding.DecodeString("KLUv/SATmQAAAAAABAAABEACAAAAvgFcAAAEhA=="))
	if got := must(decodeSizes(frame, 4)); !slices.Equal(got, vector) {
		t.Errorf("got %v, want %v", got, vector)
	}
	if !bytes.Equal(must(decompress(must(encodeSizes(vector)), 100)), must(decompress(frame, 100))) {
		t.Error("the encoding differs from the plugin's")
	}
	for _, sizes := range [][]int64{{5}, {5, 5, 5}, {1, 256, 9}, {1, 257, 9}, {1, 1 << 20, 9}, {1, 1 << 27, 9}} {
		if got := must(decodeSizes(must(encodeSizes(sizes)), len(sizes))); !slices.Equal(got, sizes) {
			t.Errorf("got %v, want %v", got, sizes)
		}
	}
	for _, frame := range [][]byte{nil, frame, must(compress(nil, make([]byte, 1<<20)))} {
		if _, err := decodeSizes(frame, 3); !errors.Is(err, ErrCorrupt) {
			t.Errorf("got error %v, want ErrCorrupt", err)
		}
	}
}

func TestInvalidManifestIsRejected(t *testing.T) {
	for _, edit := range [][2]string{
		{`"version":"1"`, `"version":"2"`},
		{`"fixed"`, `"other"`},
		{`"originalChunkSize":262144`, `"originalChunkSize":0`},
		{`"originalChunkSize":262144`, `"originalChunkSize":2147483648`},
		{`262144,"originalFileSize":1033345`, `1,"originalFileSize":2000000000`},
		{`1033345`, `-1`},
		{`246913`, `246914`},
		{`"size":528`, `"size":268435457`},
		{`"position":528`, `"position":-1`},
		{`"leaderEpoch"`, `"other"`},
		{`"txnIdxEmpty":true`, `"kvorum":{}`},
		{`{`, strings.Repeat(" ", MaxManifestSize) + `{`},
	} {
		data := strings.Replace(string(testdata("plain.rsm-manifest")), edit[0], edit[1], 1)
		if _, err := ParseManifest([]byte(data)); !errors.Is(err, ErrCorrupt) {
			t.Errorf("with %.60q: got error %v, want ErrCorrupt", edit[1], err)
		}
	}
}

func TestChunkLimitAppliesToTheStoredChunks(t *testing.T) {
	if n, err := (&chunkIndex{ChunkSize: 512 << 20, FileSize: 1 << 20}).count(); n != 1 || err != nil {
		t.Errorf("a small segment with a large chunk.size has %d chunks (%v), want 1", n, err)
	}
	if _, err := (&chunkIndex{ChunkSize: 512 << 20, FileSize: MaxChunkSize + 1}).count(); !errors.Is(err, ErrCorrupt) {
		t.Errorf("got error %v, want ErrCorrupt", err)
	}
}

func FuzzParseManifest(f *testing.F) {
	for _, mode := range []string{"plain", "compressed", "encrypted-compressed"} {
		f.Add(testdata(mode + ".rsm-manifest"))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		m, err := ParseManifest(data)
		if err != nil {
			if !errors.Is(err, ErrCorrupt) {
				t.Fatalf("got error %v, want ErrCorrupt", err)
			}
			return
		}
		m.Describe()
		if m.Chunks() > MaxChunks || !slices.IsSorted(m.positions) || int64(m.Chunks())*m.ChunkSize() < m.Size() {
			t.Fatal("the chunk index is inconsistent")
		}
		if m.Encrypted() {
			if _, err := (Keyring{}).unwrap(m.doc.Encryption, nil); err == nil {
				t.Fatal("an empty keyring decrypted the data key")
			}
		}
	})
}
