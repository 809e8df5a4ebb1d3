package cluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"
)

// convergeTimeout is how long replicas may take to become identical.
const convergeTimeout = 2 * time.Minute

// DataDirs returns the log directory of each node.
func DataDirs[N interface{ DataDir() string }](nodes ...N) (dirs []string) {
	for _, n := range nodes {
		dirs = append(dirs, n.DataDir())
	}
	return dirs
}

// SameBytes waits until the logs of a topic's partitions are byte-identical in all data directories, and returns their total size in one directory.
// The caller must not produce during the wait, so that each log end offset equals the high watermark.
func SameBytes(ctx context.Context, t testing.TB, dataDirs []string, topic string, partitions int) (total int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(ctx, convergeTimeout)
	defer cancel()
	for p := range partitions {
		for {
			n, err := sameBytes(dataDirs, fmt.Sprintf("%s-%d", topic, p))
			if err == nil {
				total += n
				break
			}
			select {
			case <-ctx.Done():
				t.Fatalf("after %v: %v", convergeTimeout, err)
			case <-time.After(50 * time.Millisecond): // poll interval
			}
		}
	}
	return total
}

func sameBytes(dataDirs []string, partition string) (int, error) {
	first, err := segments(dataDirs[0], partition)
	if err != nil {
		return 0, err
	}
	for _, dir := range dataDirs[1:] {
		other, err := segments(dir, partition)
		if err != nil {
			return 0, err
		}
		if !bytes.Equal(first, other) {
			return 0, fmt.Errorf("%s: replicas differ: %d bytes in %s, %d bytes in %s", partition, len(first), dataDirs[0], len(other), dir)
		}
	}
	if len(first) == 0 {
		return 0, fmt.Errorf("%s is empty", partition)
	}
	return len(first), nil
}

// segments returns the concatenated segments of a partition's log.
func segments(dataDir, partition string) ([]byte, error) {
	names, err := filepath.Glob(filepath.Join(dataDir, partition, "*.log"))
	if err != nil {
		return nil, err
	}
	slices.Sort(names)
	var all []byte
	for _, name := range names {
		data, err := os.ReadFile(name)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		all = append(all, data...)
	}
	return all, nil
}
