package broker

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestShutdownAbandonsAHungBucket(t *testing.T) {
	for _, hangs := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			released := make(chan struct{})
			defer close(released)
			ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
			defer cancel()
			loop := func(ctx context.Context) {
				if <-ctx.Done(); hangs {
					<-released
				}
			}
			if ended := runOnBucket(ctx, []func(context.Context){loop, loop}); ended == hangs {
				t.Errorf("hangs is %t, and runOnBucket returned %t", hangs, ended)
			}
		})
	}
}
