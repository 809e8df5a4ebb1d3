package statelog

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"kvorum/broker/coordinator/statelog/core"
	"kvorum/broker/coordinator/statelog/memlog"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// lossy is a jobs state that tolerates missing records and counts the gaps.
type lossy struct {
	*jobs
	lost *int
}

func (s lossy) Clone() core.State { return lossy{s.jobs.Clone().(*jobs), s.lost} }
func (s lossy) Lose()             { *s.lost++ }

// repairCounter counts repair attempts.
type repairCounter struct {
	*memlog.Led
	times atomic.Int32
}

func (l *repairCounter) Repair(ctx context.Context, corrupt kafka.Offset) (kafka.Offset, error) {
	l.times.Add(1)
	return l.Led.Repair(ctx, corrupt)
}

// If records are corrupt on all replicas, the partition is loaded without them if the State allows that, and otherwise not at all. The
// repair is retried, because an offline replica may have the records.
func TestCorruptRecords(t *testing.T) {
	for _, tolerant := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			m, lost := memlog.New(t), 0
			o := newJobBroker(m, map[string]int{})
			synctest.Wait()
			for _, name := range []add{"a", "b", "c"} {
				if _, code := o.send(name); code != errcode.None {
					t.Fatal(code)
				}
			}
			o.close()
			m.Corrupt(1)
			r := New(Options{Topic: "__jobs", NoopRecord: nothing, New: func() core.State {
				if tolerant {
					return lossy{new(jobs), &lost}
				}
				return newJobs()
			}})
			defer r.Close()
			l := &repairCounter{Led: m.Lead()}
			r.Elect(0, l.Epoch, l)
			time.Sleep(repairRetryInterval + 10*time.Second)
			if times := l.times.Load(); times < 2 || tolerant && times != 2 {
				t.Errorf("got %d repair attempts", times)
			}
			for name, want := range map[add]int64{"a": 2, "b": 1, "c": 2} {
				n, code := r.Submit(t.Context(), 0, core.Request{Event: name})
				if !tolerant && code != errcode.CoordinatorLoadInProgress || tolerant && (code != errcode.None || n != want || lost != 1) {
					t.Errorf("%s: got %v, %v; Lose was called %d times", name, n, code, lost)
				}
			}
		})
	}
}
