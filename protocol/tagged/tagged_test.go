package tagged

import (
	"maps"
	"math"
	"testing"

	"github.com/twmb/franz-go/pkg/kbin"
)

func TestRead(t *testing.T) {
	section := Append(Append([]byte{2}, 0, []byte{0, 7}), 300, []byte{0, 9})
	r, got := kbin.Reader{Src: append(section, 42)}, map[uint32]int16{}
	Read(&r, func(tag uint32, value *kbin.Reader) { got[tag] = value.Int16() })
	if next := r.Int8(); !r.Ok() || next != 42 || !maps.Equal(got, map[uint32]int16{0: 7, 300: 9}) {
		t.Errorf("got fields %v, followed by %d", got, next)
	}
}

func TestReadRejectsMalformedSections(t *testing.T) {
	for name, section := range map[string][]byte{
		"excessive count": kbin.AppendUvarint(nil, math.MaxUint32),
		"truncated field": {1, 0, 2, 0},
		"short value":     {1, 0, 1, 0},
	} {
		r := kbin.Reader{Src: section}
		if Read(&r, func(_ uint32, value *kbin.Reader) { value.Int16() }); r.Ok() {
			t.Errorf("%s: the section is accepted", name)
		}
	}
}
