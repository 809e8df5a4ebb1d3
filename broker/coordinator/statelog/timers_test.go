package statelog

import (
	"testing"

	"kvorum/broker/coordinator/statelog/core"
	"kvorum/broker/coordinator/statelog/memlog"
	"kvorum/protocol/errcode"
)

// codeRecorder records the error code of a response.
type codeRecorder struct{ code errcode.Code }

func (a *codeRecorder) Respond(_ any, code errcode.Code) { a.code = code }

// A request that resets a timer takes effect even in the turn in which the timer is due. If the request's records cannot be appended, the reset is
// undone and the timer fires.
func TestRequestsComeBeforeTimers(t *testing.T) {
	const leaseMs = 100
	for _, c := range []struct {
		name   string
		append error
		answer errcode.Code
		left   string // the state after the first lease would have expired but before the second one does
	}{
		{"appended", nil, errcode.None, "lease x \"\"\n"},
		{"not appended", errcode.NotEnoughReplicas.Err(), errcode.CoordinatorNotAvailable, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			m := memlog.New(t)
			l := m.Lead()
			o := core.New(core.Options{New: newJobs, NoopRecord: nothing, Log: l, Epoch: l.Epoch, CommitTimeoutMs: 5000, Notify: func(core.Note) {}})
			turn := func(ms int64, requests ...*core.Request) {
				o.Turn(core.Env{NowMs: ms, WallMs: ms, World: int64(leaseMs)}, requests)
			}
			for o.State() == nil {
				turn(1)
			}
			turn(1, &core.Request{From: &codeRecorder{}, Event: lease("x")})
			again := &codeRecorder{}
			m.Fail(c.append)
			turn(1+leaseMs, &core.Request{From: again, Event: lease("x")})
			m.Fail(nil)
			if turn(leaseMs + leaseMs); again.code != c.answer {
				t.Errorf("renewing the lease at its deadline: got %v", again.code)
			}
			if c.append != nil {
				turn(1 + leaseMs + 500) // failed timers are retried after 500 ms
			}
			if s := o.State().(*jobs).String(); s != c.left {
				t.Errorf("got state %q, want %q", s, c.left)
			}
			if turn(10_000); o.State().(*jobs).String() != "" {
				t.Error("lease did not expire")
			}
		})
	}
}
