package core

import (
	"kvorum/internal/invariant"
	"kvorum/internal/planted"
	"kvorum/protocol/errcode"
)

// rollBack undoes the decisions of a batch that could not be appended, and fails every request that waits on it. If the batch was split, the records
// that were already appended remain in the log and in the state.
func (c *Core) rollBack(err error, appended int) {
	if !planted.Is(planted.KeepRolledBack) {
		c.state = c.saved
	}
	c.Notify(Note{Kind: AppendFailed, Err: err, Requests: len(c.decisions)})
	if appended > 0 {
		c.keepAppended(appended)
	}
	code := appendError(err)
	var failed []Failed
	for i := range c.decisions {
		d := &c.decisions[i]
		switch {
		case d.request == nil:
			c.retryTimer(d)
		case d.marker() != nil:
			d.request.fail(code)
		default:
			failed = c.failParked(failed, d.request.token, code)
		}
		for _, a := range d.effects.Replies {
			failed = c.failParked(failed, a.Token, code)
		}
	}
	c.pendingBatch.reset()
	if len(failed) > 0 {
		effects := c.state.Step(c.env, 0, RolledBack{failed})
		invariant.Check(len(effects.Records) == 0, "the RolledBack event produced %d records, want none", len(effects.Records))
		c.apply(effects, c.state.End())
	}
}

// keepAppended rebuilds the state from the first n records of a split decision, which is always alone in its batch. It also sets the decision's timers,
// so that whatever those records created can expire. It stops none, because the record that made a timer obsolete may be missing.
func (c *Core) keepAppended(n int) {
	c.state = c.saved.Clone()
	for _, r := range c.decisions[0].effects.Records[:n] {
		err := c.state.Load(c.state.End(), -1, r.Key, r.Value)
		invariant.Check(err == nil, "a record that was checked before its append cannot be loaded: %v", err)
	}
	for _, t := range c.decisions[0].effects.Timers {
		if t.AtMs != 0 {
			c.timers.set(t)
		}
	}
	c.appended(c.state.End())
}

// failParked fails a request that has not received a response yet, and adds it to failed.
func (c *Core) failParked(failed []Failed, token Token, code errcode.Code) []Failed {
	r := c.parked[token]
	if r == nil {
		return failed
	}
	delete(c.parked, token)
	failed = append(failed, Failed{token, r.Event})
	r.fail(code)
	return failed
}

// retryTimer reschedules a timer whose decision was rolled back.
func (c *Core) retryTimer(d *decision) {
	after := d.retryMs
	if after == 0 {
		after = retryTimerMs
	}
	c.timers.set(TimerChange{Timer: d.event.(Fired).Timer, AtMs: c.env.NowMs + after, RetryMs: d.retryMs})
}
