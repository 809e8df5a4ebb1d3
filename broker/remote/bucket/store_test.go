package bucket

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/iotest"
	"time"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func content(size int) []byte {
	data := make([]byte, size)
	rand.NewChaCha8([32]byte{}).Read(data)
	return data
}

func put(t *testing.T, store Store, key string, data []byte) {
	t.Helper()
	check(t, store.Put(t.Context(), key, bytes.NewReader(data), int64(len(data))))
}

func get(ctx context.Context, store Store, key string, position, length int64) ([]byte, error) {
	body, err := store.Get(ctx, key, position, length)
	if err != nil {
		return nil, err
	}
	defer body.Close()
	return io.ReadAll(body)
}

func wantContent(t *testing.T, store Store, key string, want []byte) {
	t.Helper()
	if got, err := get(t.Context(), store, key, 0, -1); err != nil || !bytes.Equal(got, want) {
		t.Fatalf("get %s: %d bytes, %v; want the %d stored bytes", key, len(got), err, len(want))
	}
}

func wantKeys(t *testing.T, store Store, prefix string, want ...string) {
	t.Helper()
	var got []string
	for object, err := range store.List(t.Context(), prefix) {
		check(t, err)
		got = append(got, object.Key)
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		t.Fatalf("list %q: got %q, want %q", prefix, got, want)
	}
}

// everyOperation returns the error of each method for one key. The calls are concurrent, because the SDKs back off for seconds before a call fails.
func everyOperation(ctx context.Context, store Store, key string) map[string]error {
	var putErr, getErr, listErr, deleteErr, abortErr error
	var calls sync.WaitGroup
	calls.Go(func() { putErr = store.Put(ctx, key, strings.NewReader("x"), 1) })
	calls.Go(func() { _, getErr = get(ctx, store, key, 0, -1) })
	calls.Go(func() {
		for _, err := range store.List(ctx, key) {
			listErr = err
		}
	})
	calls.Go(func() { deleteErr = store.Delete(ctx, key) })
	calls.Go(func() { abortErr = store.AbortUploads(ctx, key, time.Now()) })
	calls.Wait()
	all := map[string]error{"put": putErr, "get": getErr, "list": listErr, "delete": deleteErr, "abort": abortErr}
	if _, ok := store.(*Azure); ok {
		delete(all, "abort") // It sends no request.
	}
	return all
}

// conformance tests the contract of Store. interrupt leaves the remains of an upload, and uploads counts the remains for a key. uploads is nil
// if only the service can remove them.
func conformance(t *testing.T, store Store, interrupt func(key string), uploads func(key string) int) {
	conformingReads(t, store)
	conformingWrites(t, store, interrupt, uploads)
}

func conformingReads(t *testing.T, store Store) {
	ctx := t.Context()
	t.Run("ranges", func(t *testing.T) {
		put(t, store, "range/a b+c", []byte("0123456789"))
		for _, c := range []struct {
			position, length int64
			want             string
		}{
			{0, -1, "0123456789"}, {0, 1, "0"}, {3, 4, "3456"}, {7, -1, "789"}, {7, 99, "789"}, {7, math.MaxInt64, "789"},
			{0, 0, ""}, {3, 0, ""}, {10, 1, ""}, {99, -1, ""},
		} {
			if got, err := get(ctx, store, "range/a b+c", c.position, c.length); err != nil || string(got) != c.want {
				t.Errorf("%+v: got %q, %v", c, got, err)
			}
		}
		if _, err := get(ctx, store, "range/a b+c", -1, 1); err == nil {
			t.Error("a negative position was accepted")
		}
	})
	t.Run("sizes and wrong hints", func(t *testing.T) {
		for _, c := range [][2]int{{0, 0}, {0, 9}, {100, -1}, {100, 1 << 30}, {5 << 20, 5 << 20}, {11 << 20, 10}} {
			data := content(c[0])
			check(t, store.Put(ctx, "size/a", bytes.NewReader(data), int64(c[1])))
			wantContent(t, store, "size/a", data)
		}
	})
	t.Run("missing object", func(t *testing.T) {
		put(t, store, "missing/a", nil)
		check(t, store.Delete(ctx, "missing/a"))
		check(t, store.Delete(ctx, "missing/a"))
		for _, length := range []int64{-1, 0, 1} {
			if _, err := get(ctx, store, "missing/a", 0, length); !errors.Is(err, ErrNotFound) || !strings.Contains(err.Error(), "missing/a") {
				t.Errorf("length %d: got %v", length, err)
			}
		}
	})
	t.Run("list", func(t *testing.T) {
		for _, key := range []string{"list/a/1", "list/a/2 +", "list/ab/c/1", "list/b"} {
			put(t, store, key, []byte("abc"))
		}
		wantKeys(t, store, "list/a", "list/a/1", "list/a/2 +", "list/ab/c/1")
		wantKeys(t, store, "list/a/", "list/a/1", "list/a/2 +")
		wantKeys(t, store, "lis", "list/a/1", "list/a/2 +", "list/ab/c/1", "list/b")
		wantKeys(t, store, "list/none/")
		for object, err := range store.List(ctx, "list/") {
			if err != nil || object.Size != 3 || object.Modified.IsZero() {
				t.Errorf("got %+v, %v", object, err)
			}
			break
		}
	})
}

func conformingWrites(t *testing.T, store Store, interrupt func(key string), uploads func(key string) int) {
	ctx := t.Context()
	t.Run("special characters", func(t *testing.T) {
		const key = "special/ä%2F?#&=<a>"
		put(t, store, key, []byte("<Error/>"))
		wantKeys(t, store, "special/ä%", key)
		wantContent(t, store, key, []byte("<Error/>"))
	})
	t.Run("failed put changes nothing", func(t *testing.T) {
		put(t, store, "failed/a", []byte("old"))
		for _, size := range []int{10, 6 << 20} {
			body := io.MultiReader(bytes.NewReader(content(size)), iotest.ErrReader(io.ErrUnexpectedEOF))
			if err := store.Put(ctx, "failed/a", body, int64(size)); !errors.Is(err, io.ErrUnexpectedEOF) {
				t.Errorf("got %v", err)
			}
			if uploads != nil && uploads("failed/a") != 0 {
				t.Error("an upload remains")
			}
			wantContent(t, store, "failed/a", []byte("old"))
		}
	})
	t.Run("abort uploads", func(t *testing.T) {
		interrupt("abort/a")
		interrupt("abort/b")
		wantKeys(t, store, "abort/")
		check(t, store.AbortUploads(ctx, "abort/b", time.Now().Add(-time.Hour)))
		check(t, store.AbortUploads(ctx, "abort/a", time.Now().Add(time.Hour)))
		if uploads != nil && (uploads("abort/a") != 0 || uploads("abort/b") != 1) {
			t.Errorf("%d and %d uploads remain, want 0 and 1", uploads("abort/a"), uploads("abort/b"))
		}
		put(t, store, "abort/b", content(6<<20))
		wantContent(t, store, "abort/b", content(6<<20))
	})
	t.Run("canceled", func(t *testing.T) {
		canceled, cancel := context.WithCancel(ctx)
		cancel()
		for operation, err := range everyOperation(canceled, store, "canceled") {
			if !errors.Is(err, context.Canceled) {
				t.Errorf("%s: got %v", operation, err)
			}
		}
	})
}

// wantFailures checks that every operation fails with the given error, and reveals no secret.
func wantFailures(t *testing.T, store Store, want error) {
	t.Helper()
	for operation, err := range everyOperation(t.Context(), store, "a") {
		if !errors.Is(err, want) || errors.Is(err, ErrNotFound) || strings.Contains(err.Error(), "-secret") {
			t.Errorf("%s: got %v, want %v", operation, err, want)
		}
	}
}
