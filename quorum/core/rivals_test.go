package core

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/quorum/controller"
)

func TestOnlyTwoRunningProcessesAreRivals(t *testing.T) {
	c := newBalancedCore(t, 5, 40, 0)
	after := func(ms int64, req kmsg.Request) {
		c.nowMs += ms
		c.step(Request{ID: 1, Body: req, Caller: controller.Caller{Host: "10.0.0.9"}, DeadlineMs: 1 << 60})
	}
	expect := func(when, want string) {
		t.Helper()
		if got := c.core.State().Rivals; got[1] != want || len(got) > 1 {
			t.Errorf("%s: got the rivals %v, want %q for broker 1", when, got, want)
		}
	}
	second := &kmsg.BrokerRegistrationRequest{Version: 4, BrokerID: 1, ClusterID: c.core.cfg.Settings.ClusterID, IncarnationID: [16]byte{9}}
	first := &kmsg.BrokerHeartbeatRequest{BrokerID: 1, BrokerEpoch: 2}
	other := &kmsg.BrokerHeartbeatRequest{BrokerID: 2, BrokerEpoch: 3}

	after(0, second)
	after(10, first)
	after(2000, second)
	after(0, other)
	expect("a restart whose previous process had a heartbeat in flight", "")
	after(0, first)
	expect("both processes run", "10.0.0.9")
	if len(c.core.input(controller.Caller{}).Clones) > 0 {
		t.Error("a process with its own directories counts as a clone")
	}
	after(rivalTimeoutMs-1, second)
	after(rivalTimeoutMs-1, other)
	expect("the second process keeps trying", "10.0.0.9")
	after(1, other)
	expect("the second process has stopped", "")

	second.LogDirs = [][16]byte{{2, 15: 1}}
	after(0, second)
	after(rivalGraceMs, first)
	if got := c.core.input(controller.Caller{}).Clones; got[1] != "10.0.0.9" {
		t.Errorf("a process with the broker's directory: got the clones %v", got)
	}
}
