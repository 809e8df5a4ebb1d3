package object

import (
	"bytes"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"slices"
	"testing"

	"github.com/klauspost/compress/zstd"

	"kvorum/broker/remote/bucket"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

func TestReadsThePluginsObjects(t *testing.T) {
	for _, mode := range []string{"plain", "compressed", "encrypted-compressed"} {
		t.Run(mode, func(t *testing.T) {
			source := goldenSource()
			source.Segment.TxnIndexEmpty = mode == "plain"
			wantContent(t, pluginStore(t, mode), source)
		})
	}
}

func TestPlainUploadEqualsThePluginsExceptForChecksums(t *testing.T) {
	store, source := newStore(t), goldenSource()
	source.Segment.TxnIndexEmpty = true
	must(Upload(t.Context(), store, source, modeOptions("plain", 262144)))
	for _, kind := range kinds {
		got := get(t, store, kind)
		if kind == ManifestObject {
			got, _, _ = bytes.Cut(got, []byte(`,"kvorum":`))
			got = append(got, "}}"...)
		}
		if !bytes.Equal(got, testdata("plain"+string(kind))) {
			t.Errorf("the %s object differs", kind)
		}
	}
}

func TestRoundTrip(t *testing.T) {
	var log []byte
	for i := range 20 {
		log = batch.AppendData(log, kafka.Offset(i), 0, 0, [][]byte{bytes.Repeat([]byte(rand.Text()), i+1)})
	}
	source := goldenSource()
	source.Log, source.Segment.Size = bytes.NewReader(log), int32(len(log))
	source.Segment.Epochs = []kafka.EpochStart{{Epoch: 2}, {Epoch: 10, Start: 7}}
	source.Indexes[OffsetIndex], source.Indexes[TransactionIndex] = nil, []byte("aborted")
	for _, mode := range modes {
		for _, chunkSize := range []int{7, 1000, len(log) - 1, len(log), 4 << 20} {
			t.Run(fmt.Sprint(mode, "/", chunkSize), func(t *testing.T) {
				store := newStore(t)
				m := must(Upload(t.Context(), store, source, modeOptions(mode, chunkSize)))
				wantContent(t, store, source)
				if size := len(get(t, store, LogObject)); m.StoredSize() != int64(size) {
					t.Errorf("StoredSize is %d, but the object has %d bytes", m.StoredSize(), size)
				}
				for range 2 {
					if err := Delete(t.Context(), store, goldenLocation); err != nil {
						t.Fatal(err)
					}
				}
				for o, err := range store.List(t.Context(), "") {
					t.Errorf("after Delete, List yields %v, %v", o, err)
				}
			})
		}
	}
}

func TestShortFrameStatesItsContentSize(t *testing.T) {
	var h zstd.Header
	if err := h.Decode(must(compress(nil, []byte("x")))); err != nil || !h.HasFCS {
		t.Errorf("got header %+v and error %v", h, err)
	}
}

func TestCorruptSegmentGetsNoManifest(t *testing.T) {
	for name, damage := range map[string]func(log []byte, s *Source){
		"first batch":     func(log []byte, _ *Source) { log[100] ^= 1 },
		"last byte":       func(log []byte, _ *Source) { log[len(log)-1] ^= 1 },
		"huge length":     func(log []byte, _ *Source) { log[8] = 0x7f },
		"negative length": func(log []byte, _ *Source) { log[8] = 0xff },
		"old magic":       func(log []byte, _ *Source) { log[16] = 1 },
		"unknown magic":   func(log []byte, _ *Source) { log[16] = 3 },
		"partial batch":   func(_ []byte, s *Source) { s.Segment.Size-- },
		"short file":      func(_ []byte, s *Source) { s.Segment.Size++ },
	} {
		t.Run(name, func(t *testing.T) {
			store, source, log := newStore(t), goldenSource(), testdata("plain.log")
			source.Log = bytes.NewReader(log)
			damage(log, &source)
			_, err := Upload(t.Context(), store, source, modeOptions("plain", 4096))
			wantError(t, err, ErrCorrupt, LogObject)
			_, err = LoadManifest(t.Context(), store, goldenLocation)
			wantError(t, err, bucket.ErrNotFound, ManifestObject)
		})
	}
}

func TestFaultyObjectIsReportedByKey(t *testing.T) {
	stores := map[string]bucket.Store{"plugin": pluginStore(t, "encrypted-compressed")}
	for _, mode := range modes {
		stores[mode] = newStore(t)
		must(Upload(t.Context(), stores[mode], goldenSource(), modeOptions(mode, 262144)))
	}
	for name, store := range stores {
		for _, kind := range kinds {
			t.Run(name+string(kind), func(t *testing.T) {
				intact := get(t, store, kind)
				flipped := slices.Clone(intact)
				flipped[len(flipped)-1] ^= 1
				for _, data := range [][]byte{flipped, intact[:len(intact)-1], nil} {
					put(t, store, kind, data)
					_, _, err := readAll(t, store, testKeys())
					wantError(t, err, ErrCorrupt, kind)
				}
				if err := store.Delete(t.Context(), goldenLocation.Key(kind)); err != nil {
					t.Fatal(err)
				}
				_, _, err := readAll(t, store, testKeys())
				wantError(t, err, bucket.ErrNotFound, kind)
				put(t, store, kind, intact)
			})
		}
	}
}

func TestChunkOfTheWrongSizeIsCorrupt(t *testing.T) {
	for _, size := range []string{"262143", "262145"} {
		store := pluginStore(t, "compressed")
		put(t, store, ManifestObject, bytes.Replace(get(t, store, ManifestObject), []byte("262144"), []byte(size), 1))
		_, _, err := readAll(t, store, nil)
		wantError(t, err, ErrCorrupt, LogObject)
	}
}

func TestWrongKeyPairIsRejected(t *testing.T) {
	other := must(rsa.GenerateKey(rand.Reader, 2048))
	store := pluginStore(t, "encrypted-compressed")
	for _, keys := range []Keyring{nil, {"test": other}} {
		_, _, err := readAll(t, store, keys)
		wantError(t, err, ErrKey, ManifestObject)
	}
	_, err := Upload(t.Context(), store, goldenSource(), Options{Prefix: "c1/", ChunkSize: 4096, KeyID: "test"})
	wantError(t, err, ErrKey, LogObject)
	public := pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: must(x509.MarshalPKIXPublicKey(other.Public()))})
	if _, err := ParseKeyPair(public, testdata("test-only-private.pem")); err == nil {
		t.Error("ParseKeyPair accepted keys of different pairs")
	}
}
