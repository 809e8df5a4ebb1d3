package memlog

import (
	"kvorum/broker/coordinator/statelog/core"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

// Failer fails a test case. Both testing.TB and rapid.T implement it.
type Failer interface {
	Fatalf(format string, args ...any)
}

// Driver runs a real core on a Log without goroutines, so that a test controls which requests are concurrent. The requests of one Turn share batches.
type Driver struct {
	Log *Log
	// Tasks holds the tasks that the State has issued and the test has not removed.
	Tasks []any
	// Notes counts the core's notifications by kind.
	Notes map[core.NoteKind]int

	t       Failer
	options core.Options
	env     core.Env
	core    *core.Core
	calls   []*Call
	// reloaded is built from the committed batches that Reloaded has seen so far. Committed batches never change.
	reloaded core.State
}

// Call is a request and its response.
type Call struct {
	core.Request
	Answered bool
	Response any
	Code     errcode.Code

	t Failer
}

// Respond implements core.Caller.
func (c *Call) Respond(response any, code errcode.Code) {
	if c.Answered {
		c.t.Fatalf("a request of type %T received two responses", c.Event)
	}
	c.Answered, c.Response, c.Code = true, response, code
}

// NewDriver loads the log into the State that newState creates. world is core.Env.World.
func NewDriver(t Failer, log *Log, newState func() core.State, world any, compression batch.Compression) *Driver {
	d := &Driver{Log: log, Notes: map[core.NoteKind]int{}, t: t, env: core.Env{NowMs: 1000, WallMs: 1000, World: world}, reloaded: newState()}
	d.options = core.Options{New: newState, CommitTimeoutMs: 5000, Compression: compression, Notify: d.note}
	d.options.Do = func(task any) { d.Tasks = append(d.Tasks, task) }
	d.FailOver()
	return d
}

func (d *Driver) note(n core.Note) {
	d.Notes[n.Kind]++
	if n.Kind == core.LoadFailed {
		d.t.Fatalf("failed to load the log: %v", n.Err)
	}
}

// FailOver replaces the core with one that has loaded the log in a new leader epoch.
func (d *Driver) FailOver() {
	if d.core != nil {
		d.core.Resign()
	}
	led := d.Log.Lead()
	d.options.Log, d.options.Epoch = led, led.Epoch
	d.core, d.Tasks = core.New(d.options), nil
	for d.core.State() == nil {
		d.Turn()
	}
}

// Turn submits concurrent requests. Each one is an event or a *core.Marker.
func (d *Driver) Turn(events ...core.Event) []*Call {
	var calls []*Call
	var requests []*core.Request
	for _, e := range events {
		c := &Call{Request: core.Request{Event: e}, t: d.t}
		if m, ok := e.(*core.Marker); ok {
			c.Request = core.Request{Marker: m}
		}
		c.From = c
		calls, requests = append(calls, c), append(requests, &c.Request)
	}
	d.calls = append(d.calls, calls...)
	d.core.Turn(d.env, requests)
	return calls
}

// Advance moves the clock. The timers that are due fire in the next Turn, concurrently with its requests.
func (d *Driver) Advance(ms int64) { d.env.NowMs, d.env.WallMs = d.env.NowMs+ms, d.env.WallMs+ms }

// Waiting returns the requests that have no response yet.
func (d *Driver) Waiting() []*Call {
	var waiting []*Call
	for _, c := range d.calls {
		if !c.Answered {
			waiting = append(waiting, c)
		}
	}
	d.calls = waiting
	return waiting
}

// Live returns the committed in-memory state.
func (d *Driver) Live() core.State { return d.core.State() }

// Reloaded returns the state that results from loading the log up to the end offset of Live. The caller must not modify it. The test fails if a batch
// needs a repair or is larger than the writer's limit.
func (d *Driver) Reloaded() core.State {
	s, end := d.reloaded, d.Live().End()
	for _, v := range d.Log.Committed() {
		if v.BaseOffset() < s.End() || v.BaseOffset() >= end {
			continue
		}
		if _, err := v.AppendInflated(nil, batch.DefaultInflateLimit); err != nil {
			d.t.Fatalf("the writer accepted a batch that earlier releases cannot load: %v", err)
		}
		if _, err := core.LoadBatch(s, v, nil); err != nil {
			d.t.Fatalf("the writer accepted a record that the loader rejects: %v", err)
		}
	}
	return s
}

// Disturb applies the fault or recovery selected by n, which must be less than Disturbances.
func (d *Driver) Disturb(n int) {
	switch n {
	case 0:
		d.Log.Fail(errcode.NotEnoughReplicas.Err())
	case 1:
		d.Log.FailAfter(1, errcode.NotEnoughReplicas.Err())
	case 2:
		d.Log.Hold(true)
	case 3:
		d.Log.Lose(1)
		d.FailOver()
	default:
		d.Heal()
	}
}

// Disturbances is the number of choices that Disturb has. Half of them are recoveries, so that most requests can succeed.
const Disturbances = 8

// Heal lets appends succeed and commit.
func (d *Driver) Heal() {
	d.Log.Fail(nil)
	d.Log.Hold(false)
}

// Write appends a batch directly, as an earlier release did. The records are visible after the next FailOver.
func (m *Log) Write(compression batch.Compression, records ...core.Record) {
	b := batch.NewBuilder(compression)
	b.SetProducer(-1, -1, 0, false)
	for _, r := range records {
		b.Add(0, r.Key, r.Value)
	}
	if _, err := m.Lead().Append(b.AppendTo(nil, 0, kafka.NoEpoch), core.AppendOptions{}); err != nil {
		m.t.Fatal(err)
	}
}
