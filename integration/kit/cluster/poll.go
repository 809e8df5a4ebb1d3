package cluster

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"
)

// EnvInt returns the positive integer in the named environment variable, or fallback if the variable is not set.
func EnvInt(t *testing.T, name string, fallback int) int {
	t.Helper()
	text := os.Getenv(name)
	if text == "" {
		return fallback
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < 1 {
		t.Fatalf("%s=%q is not a positive integer", name, text)
	}
	return n
}

// WaitTimeout limits a wait for something that normally takes seconds. It allows for a busy machine.
const WaitTimeout = 3 * time.Minute

// Until polls check until it returns nil or the timeout expires. It then returns the last error that the timeout itself did not cause, if there is one.
func Until(ctx context.Context, timeout time.Duration, check func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var last error
	for {
		err := check(ctx)
		if err == nil {
			return nil
		}
		if ctx.Err() != nil {
			return cmp.Or(last, err)
		}
		last = err
		time.Sleep(50 * time.Millisecond) // poll interval
	}
}

// Eventually polls check until it returns nil, and ends the test if that takes longer than WaitTimeout.
func Eventually(ctx context.Context, t testing.TB, what string, check func(context.Context) error) {
	t.Helper()
	eventually(ctx, t, WaitTimeout, what, check, nil)
}

// WaitUntil is like Eventually, for a condition that reports no error.
func WaitUntil(t testing.TB, what string, done func() bool) {
	t.Helper()
	Eventually(t.Context(), t, what, asCheck(done))
}

// RemoveInUse deletes a directory that a running node may use. It retries, because the node can add a file, such as a snapshot, before the directory itself
// is removed.
func RemoveInUse(t testing.TB, path ...string) {
	t.Helper()
	dir := filepath.Join(path...)
	Eventually(t.Context(), t, dir+" is removed", func(context.Context) error { return os.RemoveAll(dir) })
}

func eventually(ctx context.Context, t testing.TB, timeout time.Duration, what string, check func(context.Context) error, report func() string) {
	t.Helper()
	start := time.Now()
	if err := Until(ctx, timeout, check); err != nil {
		t.Errorf("%s: timed out after %v: %v", what, time.Since(start).Round(time.Second), err)
		if report != nil {
			t.Log(report())
		}
		t.FailNow()
	}
}

func asCheck(done func() bool) func(context.Context) error {
	return func(context.Context) error {
		if done() {
			return nil
		}
		return errors.New("the condition is false")
	}
}
