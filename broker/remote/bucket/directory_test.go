package bucket

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

func newDirectory(t *testing.T) *Directory {
	root := filepath.Join(t.TempDir(), "root")
	check(t, os.Mkdir(root, 0o700))
	store, err := OpenDirectory(root)
	check(t, err)
	return store
}

func TestDirectoryConforms(t *testing.T) {
	t.Parallel()
	store := newDirectory(t)
	conformance(t, store, func(key string) {
		name := filepath.Join(store.root, key+".X"+uploadSuffix)
		check(t, errors.Join(os.MkdirAll(filepath.Dir(name), 0o700), os.WriteFile(name, nil, 0o600)))
	}, func(key string) int {
		names, _ := filepath.Glob(filepath.Join(store.root, key+".*"+uploadSuffix))
		return len(names)
	})
}

func TestKeysCannotEscapeRoot(t *testing.T) {
	t.Parallel()
	store, outside := newDirectory(t), t.TempDir()
	check(t, os.Symlink(outside, filepath.Join(store.root, "link")))
	for _, key := range []string{"../a", filepath.Join(outside, "a"), "link/a"} {
		for operation, err := range everyOperation(t.Context(), store, key) {
			if err == nil {
				t.Errorf("%s %s succeeded", operation, key)
			}
		}
	}
}

func TestVanishedRootIsAnError(t *testing.T) {
	t.Parallel()
	for _, replaced := range []bool{false, true} {
		store := newDirectory(t)
		check(t, os.Rename(store.root, store.root+".away"))
		if replaced {
			check(t, os.Mkdir(store.root, 0o700))
		}
		for operation, err := range everyOperation(t.Context(), store, "a/b") {
			if !errors.Is(err, ErrNoBucket) || errors.Is(err, ErrNotFound) {
				t.Errorf("%s: got %v", operation, err)
			}
		}
	}
}

func TestDeleteRemovesDirectoriesWithoutBreakingPut(t *testing.T) {
	t.Parallel()
	store := newDirectory(t)
	var group sync.WaitGroup
	for i := range 4 {
		group.Go(func() {
			key := fmt.Sprint("a/b/", i)
			for range 100 {
				if err := errors.Join(store.Put(t.Context(), key, strings.NewReader("x"), 1), store.Delete(t.Context(), key)); err != nil {
					t.Error(err)
				}
			}
		})
	}
	group.Wait()
	if entries, err := os.ReadDir(store.root); err != nil || len(entries) != 0 {
		t.Errorf("the root contains %v, %v", entries, err)
	}
}
