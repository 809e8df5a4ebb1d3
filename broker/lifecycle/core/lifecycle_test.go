package core

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// TestLifecycle runs the datadriven tests in testdata. Each command is one event with its time, and the output lists the resulting effects.
func TestLifecycle(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		var l *Lifecycle
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			if d.Cmd == "new" {
				cfg := Config{
					IntervalMs: 2000, RegistrationMs: 60_000, ControlledShutdown: !d.HasArg("uncontrolled"), ShutdownMs: 5_000,
					ServeWithoutQuorum: d.HasArg("patient"),
				}
				if d.HasArg("long-shutdown") {
					cfg.ShutdownMs = 300_000
				}
				l = New(cfg)
				return ""
			}
			var now int64
			d.ScanArgs(t, "at", &now)
			return formatEffects(l, l.Step(now, event(t, d)))
		})
	})
}

func event(t *testing.T, d *datadriven.TestData) Event {
	number := func(key string) (n int64) {
		d.ScanArgs(t, key, &n)
		return n
	}
	switch d.Cmd {
	case "start":
		return Started{}
	case "resumed":
		return Resumed{kafka.BrokerEpoch(number("epoch"))}
	case "registered":
		if d.HasArg("silent") {
			return Registered{Err: errNoResponse}
		}
		if d.HasArg("code") {
			return Registered{Code: errcode.Code(number("code")), Decommissioned: d.HasArg("decommissioned")}
		}
		return Registered{Epoch: kafka.BrokerEpoch(number("epoch"))}
	case "answer":
		ev := HeartbeatResult{Fenced: d.HasArg("fenced"), ShouldShutDown: d.HasArg("leave")}
		if d.HasArg("code") {
			ev.Code = errcode.Code(number("code"))
		}
		if d.HasArg("silent") {
			ev.Err = errNoResponse
		}
		return ev
	case "published":
		return Published{Offset: kafka.Offset(number("offset"))}
	case "outgrown":
		return RegistrationOutdated{}
	case "ready":
		return Ready{WithoutQuorum: d.HasArg("alone")}
	case "failed":
		return DirectoryFailed{kafka.DirectoryID{15: byte(number("dir"))}}
	case "stop":
		return ShutdownRequested{}
	case "tick":
		return Tick{}
	}
	t.Fatalf("unknown event %s", d.Cmd)
	return nil
}

// errNoResponse is the error of a request to which no controller responded.
var errNoResponse = errors.New("no active controller is found")

func formatEffects(l *Lifecycle, out Effects) string {
	lines := []string{l.state.String()}
	if out.Register {
		lines = append(lines, "register")
	}
	if h := out.Heartbeat; h != nil {
		line := fmt.Sprintf("heartbeat epoch=%d offset=%d", h.Epoch, h.Offset)
		if h.WantFence {
			line += " want-fence"
		}
		if h.WantShutDown {
			line += " want-shutdown"
		}
		if len(h.Offline) > 0 {
			line += fmt.Sprintf(" offline=%d", len(h.Offline))
		}
		lines = append(lines, line)
	}
	if out.WakeAtMs != 0 {
		lines = append(lines, fmt.Sprintf("wake at %d", out.WakeAtMs))
	}
	if out.Failed != nil {
		lines = append(lines, "failed: "+out.Failed.Error())
	}
	if out.Note != "" {
		lines = append(lines, "note: "+out.Note)
	}
	return strings.Join(lines, "\n") + "\n"
}
