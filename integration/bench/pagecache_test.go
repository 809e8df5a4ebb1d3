//go:build processes

package bench

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

// pageCache fills the free memory with page cache, as on a machine that has been running for a while. A virtual machine may return free pages to its
// host. The first write to such a page then causes a page fault in the host, which costs several times as much as the write and varies between
// rounds.
type pageCache struct {
	file *os.File
	read int64
}

// spare is the number of bytes that are left free.
const spare = 1 << 30

// fill reads a sparse file until only spare bytes of memory are free. It does nothing in the smoke test, on systems that do not report their free
// memory, and if KVORUM_BENCH_COLD is set. That variable is for hosts that reclaim cached pages as fast as they are read.
func (p *pageCache) fill(t *testing.T) {
	t.Helper()
	n := freeMemory() - spare
	if !full || n <= 0 || os.Getenv("KVORUM_BENCH_COLD") != "" {
		return
	}
	if p.file == nil {
		f, err := os.Create(filepath.Join(t.TempDir(), "nothing"))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = f.Close() })
		p.file = f
	}
	if err := p.file.Truncate(p.read + n); err != nil {
		t.Fatal(err)
	}
	buf := make([]byte, 1<<20)
	for {
		got, err := p.file.ReadAt(buf, p.read)
		p.read += int64(got)
		if errors.Is(err, io.EOF) {
			return
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// freeMemory returns the unused memory in bytes, or 0 if the system does not report it.
func freeMemory() int64 {
	text, _ := os.ReadFile("/proc/meminfo")
	for line := range strings.Lines(string(text)) {
		if rest, ok := strings.CutPrefix(line, "MemFree:"); ok {
			kib, _ := strconv.ParseInt(strings.TrimSpace(strings.TrimSuffix(strings.TrimSpace(rest), "kB")), 10, 64)
			return kib << 10
		}
	}
	return 0
}
