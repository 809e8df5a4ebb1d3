//go:build linux

package brokers

import (
	"fmt"
	"os"
	"path/filepath"

	"kvorum/protocol/batch"
)

// storedBatch is a batch in a segment file.
type storedBatch struct {
	batch.View
	file     string
	position int64
}

func (m *machine) logDir(t *topic) string { return filepath.Join(m.dir, t.name+"-0") }

// leftovers returns the directories of a topic name that the broker does not serve: the strays, and the logs that await their deletion.
func (m *machine) leftovers(t *topic) []string { return glob(m.logDir(t) + "?*") }

func glob(pattern string) []string {
	paths, _ := filepath.Glob(pattern) // The patterns are valid.
	return paths
}

// readLog returns the batches in the segment files of a directory, up to the first corrupt one.
func readLog(dir string) (batches []storedBatch, err error) {
	for _, file := range glob(filepath.Join(dir, "*.log")) {
		data, err := os.ReadFile(file)
		if err != nil {
			return batches, err
		}
		var position int64
		for v, err := range batch.All(data) {
			if err == nil {
				err = v.CheckCRC()
			}
			if err != nil {
				return batches, fmt.Errorf("%s at position %d: %w", file, position, err)
			}
			batches = append(batches, storedBatch{v, file, position})
			position += int64(v.Size())
		}
	}
	return batches, nil
}

// flip inverts one bit of a batch in its file.
func (b storedBatch) flip(at, bit int) error {
	f, err := os.OpenFile(b.file, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = f.WriteAt([]byte{b.View[at] ^ 1<<bit}, b.position+int64(at))
	return err
}
