package errors

import (
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/cockroachdb/errors/oserror"
)

// TestErrorClassification checks that a full disk is identified by the end of the chain, corruption by its mark, and a missing file in every form in
// which it is reported.
func TestErrorClassification(t *testing.T) {
	corruption := New("corruption")
	full := Mark(Wrapf(Wrap(&fs.PathError{Op: "write", Path: "000004.log", Err: syscall.ENOSPC}, "flush"), "table %d", Safe(4)), corruption)
	if want := "table 4: flush: write 000004.log: no space left on device"; full.Error() != want {
		t.Errorf("got %q, want %q", full, want)
	}
	if !Is(full, corruption) || !Is(full, syscall.ENOSPC) || Is(full, oserror.ErrNotExist) {
		t.Error("Is does not match exactly the mark and the cause")
	}
	if end := UnwrapAll(full); end != syscall.ENOSPC {
		t.Errorf("the chain ends with %v", end)
	}
	_, err := os.Open(filepath.Join(t.TempDir(), "missing"))
	for _, missing := range []error{err, Wrap(err, "open"), Mark(New("no such object"), fs.ErrNotExist)} {
		if !oserror.IsNotExist(missing) || oserror.IsExist(missing) {
			t.Errorf("%v is not recognized as a missing file", missing)
		}
	}
	for _, none := range []error{Wrap(nil, "a"), Wrapf(nil, "%d", 1), Mark(nil, corruption), CombineErrors(nil, nil)} {
		if none != nil {
			t.Errorf("got %v from a nil error, want nil", none)
		}
	}
	if got := CombineErrors(nil, corruption); got != corruption {
		t.Errorf("CombineErrors(nil, err) = %v, want err", got)
	}
}
