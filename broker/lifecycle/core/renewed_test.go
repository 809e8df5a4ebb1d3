package core

import (
	"testing"

	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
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

func TestAnInterimBrokerServesUntilItHasRegistered(t *testing.T) {
	l := New(Config{IntervalMs: 2000, RegistrationMs: 1, ControlledShutdown: true, ShutdownMs: 5000})
	out := l.Step(1, Interim{Epoch: 5})
	l.Step(2, Ready{WithoutQuorum: true})
	for now := int64(10_000); now < 50_000; now += 10_000 {
		if !out.Register || out.Failed != nil || l.Epoch() != 5 || l.State() != Running {
			t.Fatalf("got %+v with epoch %d in state %s, want a registration", out, l.Epoch(), l.State())
		}
		l.Step(now, Registered{Code: errcode.DuplicateBrokerRegistration})
		out = l.Step(now+5000, Tick{})
	}
	l.Step(50_000, Published{Offset: 9})
	if out = l.Step(50_001, Registered{Epoch: 9}); out.Register || out.Heartbeat == nil || out.Heartbeat.WantFence || out.Heartbeat.Epoch != 9 {
		t.Errorf("got %+v, want a request to be unfenced", out)
	}
}
