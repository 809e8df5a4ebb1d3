package statelog

import (
	"fmt"
	"testing"

	"pgregory.net/rapid"

	"kvorum/broker/coordinator/statelog/core"
	"kvorum/broker/coordinator/statelog/memlog"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// harness drives a core of jobs from a property test, which can take any action at any time.
type harness struct {
	rt        *rapid.T
	log       *memlog.Log
	core      *core.Core
	env       core.Env
	began     kafka.Offset // the committed end offset when the core started
	tasks     []string     // tasks that were issued and are not done
	sent      int
	responses map[errcode.Code]int // number of responses by error code
}

// committed returns the state built from the committed records below an offset.
func (c *harness) committed(end kafka.Offset) *jobs {
	s := new(jobs)
	for _, v := range c.log.Committed() {
		if v.EndOffset() > end {
			break
		}
		if _, err := core.LoadBatch(s, v, nil); err != nil {
			c.rt.Fatal(err)
		}
	}
	return s
}

// checkingCaller checks that a response reveals only committed state.
type checkingCaller struct {
	*harness
	event    core.Event
	answered bool
}

func (a *checkingCaller) Respond(response any, code errcode.Code) {
	if a.answered {
		a.rt.Fatalf("%T %v received two responses", a.event, a.event)
	}
	a.answered = true
	a.responses[code]++
	if code != errcode.None {
		return
	}
	is := a.committed(1 << 60)
	switch e := a.event.(type) {
	case add:
		if is.counter(string(e)) < response.(int64) {
			a.rt.Fatalf("counter %s: response was %d but the committed value is %d", e, response, is.counter(string(e)))
		}
	case start:
		if was, _ := is.entries.Get("job " + string(e)); was != response && was != done {
			a.rt.Fatalf("job %s: response was %v but the committed value is %q", e, response, was)
		}
	}
}

func (c *harness) elect() {
	l := c.log.Lead()
	c.began = c.committed(1 << 60).end
	c.core = core.New(core.Options{
		New: newJobs, NoopRecord: nothing, Log: l, Epoch: l.Epoch, Unconfirmed: rapid.Bool().Draw(c.rt, "unproven"), CommitTimeoutMs: 1000,
		Notify: func(n core.Note) {
			if n.Kind == core.UnexpectedAppend {
				c.rt.Fatalf("core mistook its own records for another writer's: %+v", n)
			}
		},
		Do: func(task any) {
			if _, ok := c.committed(1 << 60).entries.Get("job " + task.(string)); !ok {
				c.rt.Fatalf("task for job %v was issued before the job was committed", task)
			}
			c.tasks = append(c.tasks, task.(string))
		},
	})
}

// turn submits several events in one turn and checks the state that reads see.
func (c *harness) turn(events ...core.Event) {
	var requests []*core.Request
	for _, e := range events {
		c.sent++
		requests = append(requests, &core.Request{From: &checkingCaller{harness: c, event: e}, Event: e})
	}
	c.core.Turn(c.env, requests)
	s, ok := c.core.State().(*jobs)
	if !ok {
		return
	}
	if want := c.committed(s.end); want.end != s.end || s.String() != want.String() {
		c.rt.Fatalf("state visible to reads at offset %d:\n%sstate in the log at offset %d:\n%s", s.end, s, want.end, want)
	}
	if s.end < c.began {
		c.rt.Fatalf("reads see offset %d, but offset %d was already committed when the coordinator started", s.end, c.began)
	}
}

// Responses, tasks and reads reflect only committed state, regardless of failures, leader changes and the high watermark. After the faults are
// healed, every request has a response and every job is done.
func TestOnlyCommittedStateIsVisible(t *testing.T) {
	succeeded := 0
	rapid.Check(t, func(rt *rapid.T) {
		c := &harness{rt: rt, log: memlog.New(t), env: core.Env{NowMs: 1, WallMs: 1, World: int64(500)}, responses: map[errcode.Code]int{}}
		c.log.MaxBytes = rapid.SampledFrom([]int{170, 1000}).Draw(rt, "max batch")
		c.elect()
		names := rapid.SampledFrom([]string{"a", "b", "c"})
		rt.Repeat(map[string]func(*rapid.T){
			"ask": func(rt *rapid.T) {
				var events []core.Event
				for range rapid.IntRange(1, 4).Draw(rt, "requests") {
					name := names.Draw(rt, "name")
					events = append(events, rapid.SampledFrom([]core.Event{add(name), start(name), lease(name), lease(name + name), release("")}).Draw(rt,
						"event"))
				}
				c.turn(events...)
			},
			"finish": func(*rapid.T) {
				if len(c.tasks) > 0 {
					c.turn(finished(c.tasks[0]))
					c.tasks = append(c.tasks[1:], c.tasks[0]) // the completion may not have been written
				}
			},
			"wait": func(rt *rapid.T) { c.env.NowMs += rapid.Int64Range(1, 700).Draw(rt, "ms"); c.turn() },
			"hold": func(rt *rapid.T) { c.log.Hold(rapid.Bool().Draw(rt, "held")); c.turn() },
			"fail": func(*rapid.T) { c.log.Fail(errcode.NotEnoughReplicas.Err()) },
			"fail in between": func(rt *rapid.T) {
				c.turn(lease("a"), lease("b"), lease("c"), lease("d"), lease("e"))
				c.log.FailAfter(rapid.IntRange(0, 2).Draw(rt, "appends"), errcode.NotEnoughReplicas.Err())
				c.turn(rapid.SampledFrom([]core.Event{release(""), leaseAll("stuvwxyz")}).Draw(rt, "split"), add("a"))
				c.log.Fail(nil)
			},
			"crash": func(rt *rapid.T) {
				c.core.Resign()
				c.log.Lose(rapid.IntRange(0, 3).Draw(rt, "lost"))
				c.tasks = nil // tasks are lost with the broker
				c.elect()
			},
		})
		c.heal()
		succeeded += c.responses[errcode.None]
	})
	if succeeded == 0 {
		t.Error("no request succeeded")
	}
}

// heal removes all faults and checks that no work remains.
func (c *harness) heal() {
	c.log.Fail(nil)
	c.log.Hold(false)
	for range 10 {
		c.env.NowMs += 10_000
		c.turn()
	}
	for _, name := range c.tasks {
		c.turn(finished(name))
	}
	c.turn()
	replies := 0
	for _, n := range c.responses {
		replies += n
	}
	s := c.core.State().(*jobs)
	s.entries.Scan(func(key, value string) bool {
		if value == prepared || value == "" {
			c.rt.Errorf("%s remains with value %s", key, fmt.Sprintf("%q", value))
		}
		return true
	})
	if replies != c.sent {
		c.rt.Errorf("%d requests received %d responses", c.sent, replies)
	}
}
