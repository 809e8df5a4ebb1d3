package core

import (
	"testing"

	"pgregory.net/rapid"

	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// TestLifecycleInvariants generates random event sequences and checks the invariants after each step.
func TestLifecycleInvariants(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		l := New(Config{IntervalMs: 2000, RegistrationMs: 60_000, ControlledShutdown: true, ShutdownMs: 5000})
		l.Step(0, Started{})
		pending := "register" // the in-flight request, or "" if there is none
		var now int64
		var ready, stopping bool
		fence := false // the in-flight heartbeat has WantFence set, so no controller would unfence the broker
		published, epoch := kafka.NoOffset, kafka.NoBrokerEpoch
		for range rapid.IntRange(1, 60).Draw(t, "events") {
			before, granted := l.State(), false
			now += rapid.Int64Range(0, 900).Draw(t, "ms")
			var ev Event
			switch rapid.SampledFrom([]string{"answer", "answer", "publish", "ready", "stop", "fail", "tick", "tick"}).Draw(t, "event") {
			case "answer":
				code := rapid.SampledFrom([]errcode.Code{errcode.None, errcode.None, errcode.None, errcode.StaleBrokerEpoch}).Draw(t, "code")
				switch pending {
				case "":
					continue
				case "register":
					ev = Registered{Epoch: max(epoch, kafka.BrokerEpoch(published)) + 3, Code: code}
				default:
					a := HeartbeatResult{Fenced: fence || rapid.Bool().Draw(t, "fenced"), Code: code}
					a.ShouldShutDown = pending == "leave" && rapid.Bool().Draw(t, "leave")
					ev, granted = a, a.ShouldShutDown || code == errcode.StaleBrokerEpoch // A removed registration needs no approval.
				}
				pending = ""
			case "publish":
				published += kafka.Offset(rapid.IntRange(0, 4).Draw(t, "records"))
				ev = Published{Offset: published}
			case "ready":
				ready, ev = true, Ready{}
			case "stop":
				stopping, ev = true, ShutdownRequested{}
			case "fail":
				ev = DirectoryFailed{ID: kafka.DirectoryID{1}}
			default:
				ev = Tick{}
			}
			out := l.Step(now, ev)
			if out.Failed != nil {
				return
			}
			epoch = l.Epoch()
			if (out.Register || out.Heartbeat != nil) && pending != "" || out.Register && out.Heartbeat != nil {
				t.Fatalf("%T: two requests are in flight", ev)
			}
			if out.Register {
				pending = "register"
			}
			if h := out.Heartbeat; h != nil {
				pending, fence = "heartbeat", h.WantFence
				if h.WantShutDown {
					pending = "leave"
				}
				caughtUp := epoch != kafka.NoBrokerEpoch && published >= kafka.Offset(epoch)
				if !h.WantFence && !h.WantShutDown && !(ready && caughtUp) {
					t.Fatalf("%T: broker asks to be unfenced with ready=%t, offset %d and epoch %d", ev, ready, published, epoch)
				}
				if h.WantShutDown && !stopping {
					t.Fatalf("%T: broker requests a controlled shutdown although it is not stopping", ev)
				}
			}
			if _, answered := ev.(HeartbeatResult); l.State() == Running && before != Running && !answered {
				t.Fatalf("%T: broker is running before a controller unfenced it", ev)
			}
			if before == PendingShutdown && l.State() == ShuttingDown && !granted && now < l.stopMs+l.cfg.ShutdownMs {
				t.Fatalf("%T: broker shuts down without approval before the timeout", ev)
			}
			if l.State() == ShuttingDown {
				return
			}
		}
	})
}
