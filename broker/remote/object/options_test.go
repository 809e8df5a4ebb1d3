package object

import (
	"bytes"
	"crypto/x509"
	"encoding/binary"
	"encoding/pem"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"

	"kvorum/config"
	"kvorum/protocol/batch"
)

func TestOptionsOfLoadsKeyFiles(t *testing.T) {
	for id, key := range testKeys() {
		files := config.KeyPairFiles{Public: filepath.Join(t.TempDir(), "public"), Private: filepath.Join(t.TempDir(), "private")}
		c := config.RemoteStorage{ChunkSize: 4096, KeyPairID: id, KeyPairs: map[string]config.KeyPairFiles{id: files}}
		if _, err := OptionsOf(c); err == nil || !strings.Contains(err.Error(), files.Private) {
			t.Errorf("missing files give %v", err)
		}
		public, private := must(x509.MarshalPKIXPublicKey(&key.PublicKey)), must(x509.MarshalPKCS8PrivateKey(key))
		for path, der := range map[string][]byte{files.Public: public, files.Private: private} {
			if err := os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: "KEY", Bytes: der}), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		store, source := newStore(t), goldenSource()
		if !must(Upload(t.Context(), store, source, must(OptionsOf(c)))).Encrypted() {
			t.Error("the segment is not encrypted")
		}
	}
}

func TestKeyFilesAsEditorsSaveThem(t *testing.T) {
	utf16 := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM)
	for name, save := range map[string]func(string) string{
		"UTF-8 with BOM": func(text string) string { return "\ufeff" + text },
		"UTF-16 with CRLF": func(text string) string {
			return must(utf16.NewEncoder().String(strings.ReplaceAll(text, "\n", "\r\n")))
		},
		"CR":                  func(text string) string { return strings.ReplaceAll(text, "\n", "\r") },
		"indented and padded": func(text string) string { return "  " + strings.ReplaceAll(text, "\n", "\u00a0 \n\n\t") },
	} {
		files := config.KeyPairFiles{Public: filepath.Join(t.TempDir(), "public"), Private: filepath.Join(t.TempDir(), "private")}
		for path, sample := range map[string]string{files.Public: "test-only-public.pem", files.Private: "test-only-private.pem"} {
			if err := os.WriteFile(path, []byte(save(string(testdata(sample)))), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		o, err := OptionsOf(config.RemoteStorage{KeyPairs: map[string]config.KeyPairFiles{"test": files}})
		if err != nil || !o.Keys["test"].Equal(testKeys()["test"]) {
			t.Errorf("%s: the key pair is not loaded: %v", name, err)
		}
	}
}

func TestCompressionHeuristic(t *testing.T) {
	const attributesLow = 22
	plain := batch.AppendData(nil, 0, 0, 0, [][]byte{{1}})
	compressed := bytes.Clone(plain)
	compressed[attributesLow] |= byte(batch.Zstd)
	o := Options{Compress: true, CompressHeuristic: true}
	if !o.compresses(bytes.NewReader(plain)) || o.compresses(bytes.NewReader(compressed)) || !(Options{Compress: true}).compresses(bytes.NewReader(compressed)) {
		t.Error("compression must be skipped only by the heuristic, and only for a compressed batch")
	}
}

func TestCustomMetadata(t *testing.T) {
	store, source, o := newStore(t), goldenSource(), modeOptions("encrypted-compressed", 4096)
	m := must(Upload(t.Context(), store, source, o))
	name := Name{Partition: source.Partition, Start: source.Segment.Start, ID: source.Segment.ID}
	if custom := o.Custom(name, m); custom != nil {
		t.Errorf("got %x without fields", custom)
	}
	o.CustomFields = config.CustomFields{Size: true, Prefix: true, Key: true}
	var stored int
	for _, kind := range kinds {
		stored += len(get(t, store, kind))
	}
	// The size follows the number of fields, its tag and its length.
	if size, _ := binary.Varint(o.Custom(name, m)[3:]); size != int64(stored) {
		t.Errorf("got size %d, want %d", size, stored)
	}
	for _, source.Segment.Custom = range [][]byte{o.Custom(name, m), CustomPrefix(o.Prefix)} {
		if got := must(Locate("other/", source.Partition, source.Segment)); got != name.Location(o.Prefix) {
			t.Errorf("got location %s", got)
		}
	}
}
