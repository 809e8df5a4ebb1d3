//go:build unix

package raft

import (
	"errors"
	"syscall"
	"testing"
	"time"
)

// BenchmarkCPU measures the process CPU time of a quorum with the server's default timing, with and without dragonboat's internals. An idle quorum
// appends two records per second, and a busy one appends back to back.
func BenchmarkCPU(b *testing.B) {
	for _, test := range []struct {
		name        string
		pause       time.Duration
		unsupported error
	}{{"idle", 500 * time.Millisecond, nil}, {"fallback", 500 * time.Millisecond, errors.New("another version")}, {"busy", 0, nil}} {
		b.Run(test.name, func(b *testing.B) {
			c := benchCluster(b, 3, test.unsupported)
			leader, claim := c.lead()
			before := cpuTime(b)
			for b.Loop() {
				leader, claim = c.write(leader, claim, 1, 100)
				time.Sleep(test.pause)
			}
			used := (cpuTime(b) - before).Seconds() / float64(len(c.nodes))
			b.ReportMetric(100*used/b.Elapsed().Seconds(), "%core/controller")
			b.ReportMetric(1e6*used/float64(b.N), "cpu-µs/op/controller")
		})
	}
}

func cpuTime(b *testing.B) time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		b.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
