package nodedir

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"syscall"
	"testing"
)

func TestNoFlippedBitChangesAJSONFile(t *testing.T) {
	path, want := filepath.Join(t.TempDir(), IdentityFile), Identity{Version: 1, Instance: 42, Joins: true}
	if err := WriteJSON(path, want); err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for bit := range 8 * len(text) {
		text[bit/8] ^= 1 << (bit % 8)
		var got Identity
		if err := DecodeJSON(path, text, &got); !errors.Is(err, ErrCorrupt) && !reflect.DeepEqual(got, want) {
			t.Errorf("bit %d: got %+v, %v", bit, got, err)
		}
		text[bit/8] ^= 1 << (bit % 8)
	}
}

func TestErrorsOfTheEnvironmentAreNotCorruption(t *testing.T) {
	for errno, want := range map[syscall.Errno]bool{syscall.EIO: true, syscall.ENOENT: true, syscall.EROFS: false, syscall.EACCES: false, syscall.EMFILE: false} {
		if got := errors.Is(AsCorrupt(&fs.PathError{Err: errno}), ErrCorrupt); got != want {
			t.Errorf("%v: got %t", errno, got)
		}
	}
}
