package statelog

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"kvorum/broker/coordinator/statelog/core"
	"kvorum/broker/coordinator/statelog/memlog"
	"kvorum/internal/kafka"
	"kvorum/internal/testkit/testleak"
	"kvorum/internal/testkit/testseeds"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

func TestMain(m *testing.M) { testleak.Main(m) }

// jobBroker coordinates and executes jobs. It is the shell for a State that has tasks.
type jobBroker struct {
	*Runtime
	mu       sync.Mutex
	executed map[string]int
	workers  sync.WaitGroup
}

func newJobBroker(m *memlog.Log, executed map[string]int) *jobBroker {
	o := &jobBroker{executed: executed}
	o.Runtime = New(Options{Topic: "__jobs", New: newJobs, NoopRecord: nothing, World: func() any { return int64(5000) }, Do: o.do})
	o.SetPartitions(1)
	l := m.Lead()
	o.Elect(0, l.Epoch, l)
	return o
}

// do executes a job and retries recording its completion until that succeeds or leadership is lost.
func (o *jobBroker) do(ctx context.Context, p kafka.PartitionID, _ kafka.LeaderEpoch, task any) {
	name := task.(string)
	o.workers.Go(func() {
		o.mu.Lock()
		o.executed[name]++
		o.mu.Unlock()
		for ctx.Err() == nil {
			if _, code := o.Submit(ctx, p, core.Request{Event: finished(name)}); code == errcode.None {
				return
			}
			time.Sleep(50 * time.Millisecond)
		}
	})
}

func (o *jobBroker) close() {
	o.Close()
	o.workers.Wait()
}

func (o *jobBroker) send(e core.Event) (any, errcode.Code) {
	return o.Submit(context.Background(), 0, core.Request{Event: e})
}

// The runtime works for a State that is unrelated to groups. Brokers crash during failing appends and lose uncommitted records. No acknowledged
// counter may decrease, every acknowledged job must have been executed, and no job may be executed without being in the log.
func TestJobsSurviveCrashes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, executed := memlog.New(t), map[string]int{}
		var mu sync.Mutex
		counted, finishedJobs := map[string]int64{}, map[string]bool{}
		for round := range 25 {
			o := newJobBroker(m, executed)
			ctx, cancel := context.WithCancel(context.Background())
			var clients sync.WaitGroup
			for i := range 4 {
				clients.Go(func() {
					for n := 0; ctx.Err() == nil; n++ {
						counter, job := fmt.Sprint(i), fmt.Sprint(round, "-", i, "-", n)
						if is, code := o.send(add(counter)); code == errcode.None {
							mu.Lock()
							counted[counter] = max(counted[counter], is.(int64))
							mu.Unlock()
						}
						if is, code := o.send(start(job)); code == errcode.None && is == done {
							mu.Lock()
							finishedJobs[job] = true
							mu.Unlock()
						}
						time.Sleep(time.Duration(testseeds.Shared.IntN(50)) * time.Millisecond)
					}
				})
			}
			for range testseeds.Shared.IntN(8) {
				time.Sleep(time.Duration(testseeds.Shared.IntN(1500)) * time.Millisecond)
				m.Hold(testseeds.Shared.IntN(2) == 0)
				if m.Fail(nil); testseeds.Shared.IntN(3) == 0 {
					m.Fail(errcode.NotEnoughReplicas.Err())
				}
			}
			m.Lead() // fence the old leader
			cancel()
			o.close()
			clients.Wait()
			m.Fail(nil)
			m.Lose(testseeds.Shared.IntN(4))
			checkJobsSurvived(t, m, executed, counted, finishedJobs)
		}
		if len(finishedJobs) == 0 || len(counted) != 4 {
			t.Errorf("clients made too little progress: %v, %d jobs", counted, len(finishedJobs))
		}
	})
}

func checkJobsSurvived(t *testing.T, m *memlog.Log, executed map[string]int, counted map[string]int64, finishedJobs map[string]bool) {
	t.Helper()
	o := newJobBroker(m, executed)
	defer o.close()
	synctest.Wait()
	time.Sleep(10 * time.Second) // let the leftover jobs finish
	_, code := o.Submit(t.Context(), 0, core.Request{Settled: true, Read: func(s core.State) any {
		is := s.(*jobs)
		for name, n := range counted {
			if is.counter(name) < n {
				t.Errorf("counter %s decreased from %d to %d", name, n, is.counter(name))
			}
		}
		for name := range finishedJobs {
			if was, _ := is.entries.Get("job " + name); was != done {
				t.Errorf("job %s was acknowledged as done but is now %q", name, was)
			}
		}
		o.mu.Lock()
		defer o.mu.Unlock()
		for name := range executed {
			if was, _ := is.entries.Get("job " + name); was != done {
				t.Errorf("job %s was executed but its state in the log is %q", name, was)
			}
		}
		return nil
	}})
	if code != errcode.None {
		t.Error(code)
	}
}

// A new coordinator finishes the tasks that its predecessor left undone, without waiting for a request.
func TestNewCoordinatorFinishesPendingJobs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, executed := memlog.New(t), map[string]int{}
		b := batch.NewBuilder(batch.Compression{})
		b.SetProducer(-1, -1, 0, false)
		b.Add(1, []byte("job left"), []byte(prepared))
		l := m.Lead()
		if _, err := l.Append(b.AppendTo(nil, 0, l.Epoch), core.AppendOptions{NowMs: 1}); err != nil {
			t.Fatal(err)
		}
		o := newJobBroker(m, executed)
		synctest.Wait()
		o.mu.Lock()
		if executed["left"] != 1 {
			t.Errorf("executed jobs: %v", executed)
		}
		o.mu.Unlock()
		o.close()
	})
}

// A lease expires even if the first attempts to write its expiry fail, including after a coordinator change.
func TestTimersOutliveFailures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := memlog.New(t)
		o := newJobBroker(m, map[string]int{})
		synctest.Wait()
		leases := func() string {
			is, code := o.Submit(t.Context(), 0, core.Request{Read: func(s core.State) any { return s.(*jobs).String() }})
			return fmt.Sprint(is, code)
		}
		if _, code := o.send(lease("x")); code != errcode.None {
			t.Fatal(code)
		}
		m.Fail(errcode.NotEnoughReplicas.Err())
		time.Sleep(6 * time.Second)
		if s := leases(); s != "lease x \"\"\nNONE" {
			t.Error(s)
		}
		o.close()
		o = newJobBroker(m, map[string]int{})
		m.Fail(nil)
		time.Sleep(4 * time.Second)
		if s := leases(); s != "lease x \"\"\nNONE" {
			t.Errorf("lease should restart at the new coordinator, got: %s", s)
		}
		m.Fail(errcode.NotEnoughReplicas.Err())
		time.Sleep(2 * time.Second)
		m.Fail(nil)
		time.Sleep(time.Second)
		if s := leases(); s != "NONE" {
			t.Error(s)
		}
		o.close()
	})
}

func TestReloadAfterTheLogWasOffline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, tasks := memlog.New(t), make(chan context.Context, 2)
		o := &jobBroker{Runtime: New(Options{
			Topic: "__jobs", New: newJobs, NoopRecord: nothing, World: func() any { return int64(5000) },
			Do: func(ctx context.Context, _ kafka.PartitionID, _ kafka.LeaderEpoch, _ any) { tasks <- ctx },
		})}
		defer o.close()
		l := m.Lead()
		o.Elect(0, l.Epoch, l)
		synctest.Wait()
		o.send(add("n"))
		o.workers.Go(func() { o.send(start("job")) })
		first := <-tasks

		m.Fail(errcode.KafkaStorageError.Err())
		_, code := o.send(add("n"))
		if synctest.Wait(); code != errcode.NotCoordinator || len(o.Problems()) != 1 || first.Err() == nil {
			t.Fatalf("while the log is offline: %v, problems %v, task error %v", code, o.Problems(), first.Err())
		}
		m.Fail(nil)
		second := <-tasks
		synctest.Wait()
		if n, code := o.send(add("n")); n != int64(2) || len(o.Problems()) != 0 || second.Err() != nil {
			t.Errorf("after the reload: counter %v, %v, problems %v, task error %v", n, code, o.Problems(), second.Err())
		}
	})
}
