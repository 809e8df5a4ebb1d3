package core

import (
	"testing"

	"kvorum/internal/kafka"
)

func TestRenewedEndsTheSessionAndRegistersAgain(t *testing.T) {
	id := kafka.UUID{7}
	for name, before := range map[string][]Event{
		"running":                    {Started{}, Registered{Epoch: 5}, Published{Offset: 5}, Ready{}, HeartbeatResult{}, Renewed{ID: id}},
		"serving without controller": {Resumed{Epoch: 5}, Renewed{ID: id}},
		"registration in flight":     {Started{}, Renewed{ID: id}, Registered{Epoch: 5}},
	} {
		l := New(Config{IntervalMs: 2000, RegistrationMs: 60_000, ControlledShutdown: true, ShutdownMs: 5000})
		var out Effects
		for _, ev := range before {
			out = l.Step(1, ev)
		}
		for _, now := range []int64{100, 200} {
			if h := out.Heartbeat; h == nil || !h.WantShutDown || h.Epoch != 5 {
				t.Fatalf("%s: got %+v, want a request for controlled shutdown", name, out)
			}
			l.Step(now, HeartbeatResult{Fenced: now == 200, ShouldShutDown: now == 200})
			out = l.Step(now+99, Tick{})
		}
		if out = l.Step(300, Tick{}); !out.Register || out.Incarnation != id || l.State() != Starting {
			t.Fatalf("%s: got %+v in state %s, want a registration as the new incarnation", name, out, l.State())
		}
		l.Step(301, Registered{Epoch: 9})
		l.Step(302, Ready{})
		if h := l.Step(303, Published{Offset: 9}).Heartbeat; h == nil || h.WantShutDown || h.WantFence || h.Epoch != 9 {
			t.Errorf("%s: got heartbeat %+v, want a request to be unfenced", name, h)
		}
	}
}
