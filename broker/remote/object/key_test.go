package object

import (
	"errors"
	"strings"
	"testing"
)

func TestParseKey(t *testing.T) {
	const location = "p-my-topic--y6Gy27BRY27SJjWeHuH-w/12/00000000000000001021-vAELAPHlRM-rn9XA_uryQg"
	for _, kind := range kinds {
		name, got, ok := ParseKey("p-", location+string(kind))
		if !ok || got != kind || name.Partition.Topic != "my-topic" || name.Partition.Partition != 12 || name.Start != 1021 {
			t.Errorf("got %+v, %q, %v", name, got, ok)
		}
	}
	for _, edit := range [][2]string{{"p-", "q-"}, {"/12/", "/012/"}, {"/12/", "/"}, {"/0000", "/"}, {"1021-", "1021_"}, {".log", ".tmp"}} {
		key := strings.Replace(location+".log", edit[0], edit[1], 1)
		if _, _, ok := ParseKey("p-", key); ok {
			t.Errorf("ParseKey accepted %q", key)
		}
	}
}

func TestCustomMetadataOverridesLocation(t *testing.T) {
	source := goldenSource()
	const all = "\x03\x00\x02\x80\x01\x01\x05\x05old/\x02\x04\x04key"
	const fromPlugin = "\x03\x00\x02\x8a\x59\x01\x0c\x0ccompressed/\x02\x4a\x4a"
	name := goldenLocation[len("c1/"):]
	for custom, want := range map[string]Location{
		"":                        goldenLocation,
		"\x00":                    goldenLocation,
		"\x01\x01\x01\x01":        name,
		fromPlugin + string(name): "compressed/" + name,
		"\x01\x02\x04\x04key":     "c1/key",
		all:                       "old/key",
	} {
		source.Segment.Custom = []byte(custom)
		if got, err := Locate("c1/", source.Partition, source.Segment); got != want || err != nil {
			t.Errorf("with %q: got %q, %v, want %q", custom, got, err, want)
		}
	}
	for n := 1; n < len(all); n++ {
		source.Segment.Custom = []byte(all[:n])
		if _, err := Locate("c1/", source.Partition, source.Segment); !errors.Is(err, ErrCorrupt) {
			t.Errorf("with %d bytes: got error %v, want ErrCorrupt", n, err)
		}
	}
}
