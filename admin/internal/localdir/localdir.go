package localdir

import (
	"encoding/binary"
	"fmt"
	"io"
)

// RandomInstance generates a random format instance ID. It never returns 0, which means none.
func RandomInstance(random io.Reader) (uint64, error) {
	for {
		var b [8]byte
		if _, err := io.ReadFull(random, b[:]); err != nil {
			return 0, fmt.Errorf("generate a format instance ID: %w", err)
		}
		if n := binary.BigEndian.Uint64(b[:]); n != 0 {
			return n, nil
		}
	}
}
