package bucket_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"kvorum/broker/remote/bucket"
	"kvorum/broker/remote/bucket/buckettest"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newDirectory(t *testing.T) (store *bucket.Directory, root string) {
	root = filepath.Join(t.TempDir(), "root")
	check(t, os.Mkdir(root, 0o700))
	store, err := bucket.OpenDirectory(root)
	check(t, err)
	return store, root
}

func TestDirectoryConforms(t *testing.T) {
	t.Parallel()
	store, root := newDirectory(t)
	buckettest.Conformance(t, store, func(key string) {
		name := filepath.Join(root, key+".X"+bucket.UploadSuffix)
		check(t, errors.Join(os.MkdirAll(filepath.Dir(name), 0o700), os.WriteFile(name, nil, 0o600)))
	}, func(key string) int {
		names, _ := filepath.Glob(filepath.Join(root, key+".*"+bucket.UploadSuffix))
		return len(names)
	})
}

func TestKeysCannotEscapeRoot(t *testing.T) {
	t.Parallel()
	store, root := newDirectory(t)
	outside := t.TempDir()
	check(t, os.Symlink(outside, filepath.Join(root, "link")))
	for _, key := range []string{"../a", filepath.Join(outside, "a"), "link/a"} {
		for operation, err := range buckettest.EveryOperation(t.Context(), store, key) {
			if err == nil {
				t.Errorf("%s %s succeeded", operation, key)
			}
		}
	}
}

func TestVanishedRootIsAnError(t *testing.T) {
	t.Parallel()
	for _, replaced := range []bool{false, true} {
		store, root := newDirectory(t)
		check(t, os.Rename(root, root+".away"))
		if replaced {
			check(t, os.Mkdir(root, 0o700))
		}
		for operation, err := range buckettest.EveryOperation(t.Context(), store, "a/b") {
			if !errors.Is(err, bucket.ErrNoBucket) || errors.Is(err, bucket.ErrNotFound) {
				t.Errorf("%s: got %v", operation, err)
			}
		}
	}
}

func TestDeleteRemovesDirectoriesWithoutBreakingPut(t *testing.T) {
	t.Parallel()
	store, root := newDirectory(t)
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
	if entries, err := os.ReadDir(root); err != nil || len(entries) != 0 {
		t.Errorf("the root contains %v, %v", entries, err)
	}
}

func TestListingDoesNotOmitSymbolicLinks(t *testing.T) {
	t.Parallel()
	store, root := newDirectory(t)
	buckettest.Put(t, store, "moved/0/a", nil)
	buckettest.Put(t, store, "prod/b", nil)
	check(t, os.Symlink("../moved", filepath.Join(root, "prod", "topic")))
	buckettest.WantKeys(t, store, "prod/", "prod/b", "prod/topic/0/a")
	check(t, os.RemoveAll(filepath.Join(root, "moved")))
	var last error
	for _, last = range store.List(t.Context(), "prod/") {
	}
	if last == nil {
		t.Error("a dangling link was skipped")
	}
}
