package backup

import (
	"bytes"
	"crypto/rand"
	"crypto/rsa"
	"encoding/json"
	"errors"
	"sync"
	"testing"

	"kvorum/broker/remote/backup/format"
)

var testKey = sync.OnceValue(func() *rsa.PrivateKey {
	key, err := rsa.GenerateKey(rand.Reader, minKeyBits)
	if err != nil {
		panic(err)
	}
	return key
})

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestEnvelope(t *testing.T) {
	t.Parallel()
	keys := []*rsa.PrivateKey{testKey()}
	for _, key := range []*rsa.PublicKey{nil, &testKey().PublicKey} {
		for _, content := range [][]byte{nil, []byte("a secret")} {
			envelope, err := Seal("name", content, key)
			check(t, err)
			if got, err := Open("name", envelope, len(content), keys); err != nil || !bytes.Equal(got, content) {
				t.Errorf("got %q and %v, want %q", got, err, content)
			}
			if _, err := Open("name", envelope, len(content), nil); errors.Is(err, ErrKey) != (key != nil) {
				t.Errorf("without a key: %v", err)
			}
			if _, err := Open("other", envelope, len(content), keys); !errors.Is(err, ErrCorrupt) {
				t.Errorf("under another name: %v", err)
			}
			if _, err := Open("name", envelope, len(content)-1, keys); !errors.Is(err, ErrCorrupt) {
				t.Errorf("above the limit: %v", err)
			}
			for i := range envelope {
				changed := bytes.Clone(envelope)
				changed[i] ^= 1
				_, flipped := Open("name", changed, len(content), keys)
				if _, truncated := Open("name", envelope[:i], len(content), keys); !errors.Is(flipped, ErrCorrupt) || !errors.Is(truncated, ErrCorrupt) {
					t.Fatalf("byte %d: got %v after a change and %v after a truncation", i, flipped, truncated)
				}
			}
		}
	}
}

// FuzzOpen adds a valid checksum, because the checksum does not keep out a deliberate change.
func FuzzOpen(f *testing.F) {
	for _, key := range []*rsa.PublicKey{nil, &testKey().PublicKey} {
		envelope, err := Seal("name", []byte(`{"chunks":[{"base":0,"end":1,"bytes":1}],"end":1}`), key)
		check(f, err)
		f.Add(envelope[:len(envelope)-len(checksum("", nil))])
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		const limit = 1 << 16
		content, _ := Open("name", append(data, checksum("name", data)...), limit, []*rsa.PrivateKey{testKey()})
		if len(content) > limit {
			t.Fatalf("got %d bytes", len(content))
		}
		for _, d := range []format.Document{new(format.Generation), new(format.Report), new(format.Metadata)} {
			if json.Unmarshal(content, d) == nil {
				_ = d.Validate()
			}
		}
	})
}

func FuzzNames(f *testing.F) {
	f.Add(format.LogObject{Epoch: 3, Serial: 7, Kind: format.ChunkObject}.Name())
	f.Add("../a b")
	f.Fuzz(func(t *testing.T, name string) {
		if o, ok := format.ParseLogObject(name); ok && (o.Partition < 0 || o.Epoch < 0 || o.Serial < 0) {
			t.Errorf("%q is parsed as %+v", name, o)
		}
		if id, ok := format.UnescapeID(format.EscapeID(name)); ok && id != name {
			t.Errorf("%q is unescaped as %q", name, id)
		}
	})
}
