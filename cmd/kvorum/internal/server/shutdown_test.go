package server

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestAShutdownThatHangsEndsTheProcess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		hung, began := make(chan error), time.Now()
		defer close(hung)
		if err := limitShutdown(ctx, func() error { return <-hung }); err == nil || time.Since(began) != time.Hour+shutdownLimit {
			t.Errorf("got %v after %v, want an error %v after the signal", err, time.Since(began), shutdownLimit)
		}
	})
}
