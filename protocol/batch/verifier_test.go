package batch

import (
	"errors"
	"slices"
	"testing"
)

func TestVerifier(t *testing.T) {
	first := AppendData(nil, 0, 0, 0, [][]byte{[]byte("first")})
	intact := AppendData(slices.Clone(first), 1, 0, 0, [][]byte{[]byte("second")})
	with := func(position int, b byte) []byte {
		data := slices.Clone(intact)
		data[len(first)+position] = b
		return data
	}
	for name, c := range map[string]struct {
		data []byte
		want error
	}{
		"intact":               {intact, nil},
		"truncated records":    {intact[:len(intact)-1], ErrShort},
		"truncated header":     {intact[:len(first)+1], ErrShort},
		"excessive length":     {with(offLength, 0x7f), ErrShort},
		"negative length":      {with(offLength, 0xff), ErrCorrupt},
		"negative base offset": {with(offBaseOffset, 0xff), ErrCorrupt},
		"corrupt record":       {with(HeaderSize, 0xff), ErrCorrupt},
		"earlier format":       {with(offMagic, 1), ErrMagic},
		"later format":         {with(offMagic, 3), ErrMagic},
	} {
		for size := 1; size <= len(c.data); size++ {
			if err := verifyChunks(c.data, size); !errors.Is(err, c.want) {
				t.Fatalf("%s, in chunks of %d bytes: got %v, want %v", name, size, err, c.want)
			}
		}
	}
}

func verifyChunks(data []byte, size int) error {
	var v Verifier
	for chunk := range slices.Chunk(data, size) {
		if err := v.Add(chunk); err != nil {
			return err
		}
	}
	return v.Finish()
}
