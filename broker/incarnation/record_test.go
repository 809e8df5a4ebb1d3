package incarnation

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"reflect"
	"strings"
	"testing"

	"kvorum/internal/kafka"
)

func sample() *Record {
	return &Record{ID: old, Epoch: 50, Previous: kafka.NoBrokerEpoch, ShutdownRequested: true, Directories: []kafka.DirectoryID{dirA, dirB},
		Place: Place{Boot: "8e1bfc7a-0f5c-4a33-9d43-a9a1f0b2d1c4", Device: 1 << 40, Inode: 77, Born: 1_700_000_000_123_456_789, Mount: 1 << 33},
		Doubt: Rebooted, Unflushed: Unflushed{Topics: []string{"clicks", "logs"}}}
}

const sampleFile = `version=2
incarnation.id=AAAAAAAAAAAAAAAAAAAAAg
broker.epoch=50
previous.broker.epoch=-1
leaving=true
directories=AQAAAAAAAAAAAAAAAAAACg,AQAAAAAAAAAAAAAAAAAACw
boot=8e1bfc7a-0f5c-4a33-9d43-a9a1f0b2d1c4
device=1099511627776
inode=77
born=1700000000123456789
mount=8589934592
doubt=reboot
unflushed=clicks,logs
`

func TestVersion1VouchesForNoTopic(t *testing.T) {
	text := strings.NewReplacer("version=2", "version=1", "mount=", "namespace=mnt:[4026531841]\nmount=", "doubt=reboot\nunflushed=clicks,logs\n", "").
		Replace(sampleFile)
	want := sample()
	want.Doubt, want.Unflushed = NoDoubt, Unflushed{All: true}
	got, err := Parse(fmt.Appendf([]byte(text), "crc=%08x\n", crc32.Checksum([]byte(text), castagnoli)))
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("Parse returned %+v, %v", got, err)
	}
}

func TestIncarnationFileRoundTrip(t *testing.T) {
	data := sample().Append(nil)
	if !bytes.HasPrefix(data, []byte(sampleFile)) {
		t.Errorf("unexpected file content:\n%s", data)
	}
	got, err := Parse(data)
	if err != nil || !reflect.DeepEqual(got, sample()) {
		t.Errorf("Parse returned %+v, %v", got, err)
	}
}

// TestParseRejectsCorruption truncates the file and deletes, flips and inserts a byte at every position. Parse must reject every variant.
func TestParseRejectsCorruption(t *testing.T) {
	data := sample().Append(nil)
	for i := range data {
		for _, bad := range [][]byte{data[:i], append(bytes.Clone(data[:i]), data[i+1:]...),
			append(append(bytes.Clone(data[:i]), data[i]^1), data[i+1:]...), append(append(bytes.Clone(data[:i]), '\n'), data[i:]...)} {
			if _, err := Parse(bad); !errors.Is(err, ErrCorrupt) {
				t.Fatalf("byte %d: %v\n%s", i, err, bad)
			}
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add(sample().Append(nil))
	f.Add([]byte(sampleFile))
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, data []byte) {
		m, err := Parse(data)
		if err != nil {
			if !errors.Is(err, ErrCorrupt) {
				t.Fatalf("got %v, want ErrDamaged", err)
			}
			return
		}
		if again, err := Parse(m.Append(nil)); err != nil || !reflect.DeepEqual(again, m) {
			t.Fatalf("round trip of %+v returned %+v, %v", m, again, err)
		}
	})
}
