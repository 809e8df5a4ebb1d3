package setaside

import (
	"encoding/json"
	"errors"
	"slices"
	"testing"

	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

func TestExportSkipsOnlyTheCorruptBatch(t *testing.T) {
	var intact []byte
	for offset := range kafka.Offset(3) {
		intact = batch.AppendData(intact, offset, 0, 1000, [][]byte{[]byte("value")})
	}
	second := len(intact) / 3
	for name, c := range map[string]struct {
		flipped []int
		want    []kafka.Offset
	}{
		"intact":          {nil, []kafka.Offset{0, 1, 2}},
		"corrupt length":  {[]int{second + 9}, []kafka.Offset{0, 2}},
		"corrupt records": {[]int{second + batch.HeaderSize + 7}, []kafka.Offset{0, 2}},
	} {
		data := slices.Clone(intact)
		for _, i := range c.flipped {
			data[i] ^= 0x55
		}
		var got []kafka.Offset
		s := batchSplitter{each: func(v batch.View) error { got = append(got, v.BaseOffset()); return nil }}
		for chunk := range slices.Chunk(data, 10) {
			if _, err := s.Write(chunk); err != nil {
				t.Fatal(err)
			}
		}
		if err := s.Close(); !slices.Equal(got, c.want) || (err != nil) != (c.flipped != nil) {
			t.Errorf("%s: got the batches at %v, error %v", name, got, err)
		}
	}
}

func TestErrorsCallAStrayAStrayLog(t *testing.T) {
	var copied, stray Entry
	if err := errors.Join(json.Unmarshal([]byte(`{"id":"1"}`), &copied), json.Unmarshal([]byte(`{"id":"2","stray":{}}`), &stray)); err != nil {
		t.Fatal(err)
	}
	if copied.label() != "set-aside records 1" || stray.label() != "stray log 2" {
		t.Errorf("got the labels %q and %q", copied.label(), stray.label())
	}
}
