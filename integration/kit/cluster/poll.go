package cluster

import (
	"context"
	"os"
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

// Until polls check until it returns nil or the timeout expires. It returns the last result of check.
func Until(ctx context.Context, timeout time.Duration, check func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for {
		err := check(ctx)
		if err == nil || ctx.Err() != nil {
			return err
		}
		time.Sleep(50 * time.Millisecond) // poll interval
	}
}
