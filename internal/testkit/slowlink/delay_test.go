package slowlink

import (
	"bytes"
	"io"
	"math/rand/v2"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// The clock is simulated, so the durations are exact.
func TestDelayedLinkCarriesOneWindowPerRoundTrip(t *testing.T) {
	const roundTrip = 50 * time.Millisecond
	for size, want := range map[int]time.Duration{1: roundTrip / 2, Window: roundTrip / 2, 3 * Window: roundTrip/2 + 2*roundTrip} {
		synctest.Test(t, func(t *testing.T) {
			sender, near := net.Pipe()
			far, receiver := net.Pipe()
			l, delivered := &Link{roundTrip: roundTrip}, new(atomic.Int64)
			l.delay(near, far, delivered)
			sent, got := make([]byte, size), make([]byte, size)
			_, _ = rand.NewChaCha8([32]byte{}).Read(sent) // Read never fails.
			start := time.Now()
			l.wait.Go(func() {
				defer sender.Close()
				if _, err := sender.Write(sent); err != nil {
					t.Error(err)
				}
			})
			if _, err := io.ReadFull(receiver, got); err != nil || !bytes.Equal(got, sent) {
				t.Errorf("%d bytes do not arrive intact: %v", size, err)
			}
			if took := time.Since(start); took != want {
				t.Errorf("%d bytes take %v, want %v", size, took, want)
			}
			l.wait.Wait()
			if delivered.Load() != int64(size) {
				t.Errorf("the link has counted %d of %d bytes", delivered.Load(), size)
			}
		})
	}
}
