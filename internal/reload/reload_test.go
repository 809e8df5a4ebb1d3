package reload

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

func TestReload(t *testing.T) {
	path, loads := filepath.Join(t.TempDir(), "file"), 0
	var failure error
	v, err := Open(func(*int) (*int, error) {
		loads++
		return new(loads), failure
	}, path, "")
	if err != nil {
		t.Fatal(err)
	}
	invalid, denied := errors.New("invalid"), &fs.PathError{Err: fs.ErrPermission}
	for _, step := range []struct {
		name, write  string
		failure      error
		changed      bool
		value, loads int
	}{
		{"unchanged", "", nil, false, 1, 1},
		{"replaced", "a", nil, true, 2, 2},
		{"invalid", "ab", invalid, true, 2, 3},
		{"still invalid", "", invalid, false, 2, 3},
		{"unreadable", "abc", denied, true, 2, 4},
		{"still unreadable", "", denied, false, 2, 5},
		{"readable after chown", "", nil, true, 6, 6},
	} {
		if failure = step.failure; step.write != "" {
			if err := os.WriteFile(path, []byte(step.write), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if changed, err := v.Reload(); changed != step.changed || !errors.Is(err, failure) || *v.Get() != step.value || loads != step.loads {
			t.Errorf("got changed %t, error %v, value %d and %d loads, want %+v", changed, err, *v.Get(), loads, step)
		}
	}
}

func TestGetDoesNotWaitForALoad(t *testing.T) {
	var v *Value[int]
	v = &Value[int]{paths: []string{t.TempDir()}, load: func(*int) (*int, error) { return new(*v.Get() + 1), nil }}
	v.current.Store(new(1))
	if _, err := v.Reload(); err != nil || *v.Get() != 2 {
		t.Errorf("got %d, %v", *v.Get(), err)
	}
}
