//go:build linux

package site

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"kvorum/internal/clock"
)

// Retry repeats an attempt until it succeeds or the context ends. Its error includes the last one that the context has not caused.
// The pauses grow, because commands that wait out a long fault would take CPU time from the cluster.
func Retry(ctx context.Context, attempt func() error) error {
	err := attempt()
	for pause := time.Second; err != nil && clock.Sleep(ctx, pause); pause = min(pause+time.Second/2, 4*time.Second) {
		if latest := attempt(); latest == nil || ctx.Err() == nil {
			err = latest
		} else {
			err = errors.Join(err, fmt.Errorf("the last attempt was interrupted: %w", latest))
		}
	}
	return err
}

// RetryFor is Retry with a time limit.
func RetryFor(ctx context.Context, limit time.Duration, attempt func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return Retry(ctx, func() error { return attempt(ctx) })
}

// Background runs the functions concurrently. stop cancels their context and waits for them.
func Background(ctx context.Context, tasks ...func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	for _, task := range tasks {
		running.Go(func() { task(ctx) })
	}
	return func() {
		cancel()
		running.Wait()
	}
}
