package listener

import (
	"net"
	"slices"
	"testing"
	"time"

	"kvorum/internal/testkit/testtier"
)

// TestFlood opens 10,000 connections that each announce a 2 GiB frame. It fails if memory grows by more than 128 MiB, and logs another client's p99
// latency before and during the flood. With both sides in one process on a busy 2-core machine, the p99 rose from 0.08-0.15 ms to 0.17-0.79 ms in
// four runs (2.2 to 5.4 times). The test takes seconds and needs many file descriptors, so it runs only with KVORUM_SOAK=1.
func TestFlood(t *testing.T) {
	testtier.Soak(t)
	l := start(t, func(c *Config) { c.MaxConnections = 20_000 }, bindEcho)
	honest := dial(t, l)
	_ = honest.SetDeadline(time.Now().Add(time.Minute))
	p99 := func() time.Duration {
		took := make([]time.Duration, 5000)
		for i := range took {
			started := time.Now()
			honest.send(heartbeat(1))
			honest.receive(newHeartbeatResponse())
			took[i] = time.Since(started)
		}
		slices.Sort(took)
		return took[len(took)*99/100]
	}
	quiet, before := p99(), heap()
	done := make(chan int)
	go func() {
		n := 0
		defer func() { done <- n }()
		hostile := announce(0x7fffffff, 19, 7)
		for ; n < 10_000; n++ {
			sock, err := net.Dial("tcp", l.Addr().String())
			if err != nil {
				t.Error(err)
				return
			}
			_, _ = sock.Write(hostile)
			defer func() { _ = sock.Close() }()
			if n%100 == 99 {
				time.Sleep(10 * time.Millisecond) // client and server share the process, so let the server run
			}
		}
	}()
	flooded := p99()
	grown := int64(heap()) - int64(before)
	n := <-done
	after := int64(heap()) - int64(before)
	t.Logf("%d connections; p99 %v before, %v during; memory grew by %d KiB during, %d KiB after", n, quiet, flooded, grown>>10, after>>10)
	if max(grown, after) > 128<<20 {
		t.Errorf("memory grew by %d MiB", max(grown, after)>>20)
	}
}
