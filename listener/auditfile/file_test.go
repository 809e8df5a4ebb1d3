package auditfile

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

// logBuffer is a log destination that is safe to read while it is written.
type logBuffer struct {
	mu   sync.Mutex
	text strings.Builder
}

func (s *logBuffer) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.Write(p)
}

func (s *logBuffer) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.String()
}

// TestRotation checks that lines stay intact and that the number of files matches the configuration, even after it has been lowered.
func TestRotation(t *testing.T) {
	dir := t.TempDir()
	for _, count := range []int{4, 2, 1} {
		f := file{path: filepath.Join(dir, "audit"), maxBytes: 100, count: count}
		for i := range 50 {
			line := fmt.Appendf(nil, "%02d-%d%s\n", i, count, strings.Repeat(".", 20)) // four lines fit in a file
			if rest, err := f.write(line); err != nil || len(rest) > 0 {
				t.Fatalf("%q was not written: %v", rest, err)
			}
		}
		if rest, err := f.write([]byte(strings.Repeat("x\n", 100))); err != nil || len(rest) > 0 { // enough for two files
			t.Fatalf("%q was not written: %v", rest, err)
		}
		files, err := os.ReadDir(dir)
		if err != nil || len(files) != count {
			t.Errorf("got %d files, want %d: %v", len(files), count, err)
		}
		for _, entry := range files {
			text, err := os.ReadFile(filepath.Join(dir, entry.Name()))
			if err != nil || len(text) > 100 || text[len(text)-1] != '\n' {
				t.Errorf("%s contains %q, %v", entry.Name(), text, err)
			}
		}
	}
}

// TestFileMovedOrTruncated checks that the next line is intact after a power loss leaves a partial line, and after another program moves the file.
func TestFileMovedOrTruncated(t *testing.T) {
	f := file{path: filepath.Join(t.TempDir(), "audit"), maxBytes: 100, count: 2}
	if err := os.WriteFile(f.path, []byte("a\nhalf"), 0o600); err != nil {
		t.Fatal(err)
	}
	write := func(line, want string) {
		t.Helper()
		if _, err := f.write([]byte(line)); err != nil {
			t.Fatal(err)
		}
		if got, err := os.ReadFile(f.path); string(got) != want {
			t.Errorf("file contains %q, want %q: %v", got, want, err)
		}
	}
	write("b\n", "a\nhalf\nb\n")
	if err := os.Rename(f.path, f.path+"-taken"); err != nil {
		t.Fatal(err)
	}
	write("c\n", "c\n")
}
