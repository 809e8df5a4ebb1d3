package migrate

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"
)

// TestWriteAtomically checks that the file appears only once it is complete, so that a crash cannot leave a partial file.
func TestWriteAtomically(t *testing.T) {
	file := filepath.Join(t.TempDir(), "export")
	half := func(w io.Writer) error {
		if _, err := io.WriteString(w, "half"); err != nil {
			return err
		}
		if _, err := os.Stat(file); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("the file exists before it is complete: %v", err)
		}
		return nil
	}
	if err := writeAtomically(file, func(w io.Writer) error { return errors.Join(half(w), io.ErrShortWrite) }); !errors.Is(err, io.ErrShortWrite) {
		t.Errorf("failed write: got %v, want io.ErrShortWrite", err)
	}
	if err := writeAtomically(file, half); err != nil {
		t.Fatal(err)
	}
	if err := writeAtomically(file, half); !errors.Is(err, os.ErrExist) {
		t.Errorf("existing file: got %v, want os.ErrExist", err)
	}
	left, err := os.ReadDir(filepath.Dir(file))
	if err != nil || len(left) != 1 {
		t.Errorf("got directory entries %v, want one: %v", left, err)
	}
	if text, err := os.ReadFile(file); string(text) != "half" || err != nil {
		t.Errorf("%q: %v", text, err)
	}
}
