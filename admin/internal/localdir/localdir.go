package localdir

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"

	"kvorum/metadatalog/nodedir"
)

// CheckNoMetadataLog returns an error if the directory still holds a metadata log. If it were formatted, a controller would forget its votes, and a
// broker would continue with the log of another cluster. Files left by an interrupted format are allowed.
func CheckNoMetadataLog(metadata string) error {
	entries, err := os.ReadDir(metadata)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read the metadata directory: %w", err)
	}
	for _, e := range entries {
		if !nodedir.FormattingFile(e.Name()) {
			return fmt.Errorf("%s contains %s from an earlier metadata log: move it away before formatting", metadata, e.Name())
		}
	}
	return nil
}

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
