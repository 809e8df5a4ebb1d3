//go:build linux

package steps

import (
	"context"
	"fmt"
	"sync"
	"syscall"
	"time"

	"kvorum/integration/torture/age"
	"kvorum/integration/torture/plan"
	"kvorum/integration/torture/site"
)

var processFaults = []kind{
	{plan.Kind{Name: "stop", Weight: 6, Restarts: true}, step.stop},
	{plan.Kind{Name: "stop-many", Weight: 1, Longest: 10, Restarts: true}, step.stopMany},
	{plan.Kind{Name: "pause", Weight: 5}, step.pause},
	// The guarantee needs a second correct clock, so only the round's damaged node gets a wrong one.
	{plan.Kind{Name: "clock-step", Class: plan.Damaging, Weight: 2}, step.stepClock},
}

func (s step) signal() syscall.Signal {
	return plan.Pick(s.rand, syscall.SIGKILL, syscall.SIGKILL, syscall.SIGTERM)
}

func (s step) stop(ctx context.Context) error {
	defer s.node.Stop(s.signal())()
	return s.hold(ctx, s.node)
}

func (s step) stopMany(ctx context.Context) error {
	c := s.node.Cluster
	nodes := plan.Pick(s.rand, c.Nodes(), c.Controllers(), c.Brokers())
	defer stopTogether(nodes, s.signal())()
	return s.hold(ctx, nodes)
}

func stopTogether(nodes []*site.Node, signal syscall.Signal) (release func()) {
	releases := make([]func(), len(nodes))
	var stopping sync.WaitGroup
	for i, n := range nodes {
		stopping.Go(func() { releases[i] = n.Stop(signal) })
	}
	stopping.Wait()
	return func() {
		for _, release := range releases {
			release()
		}
	}
}

func (s step) pause(ctx context.Context) error {
	defer s.node.Pause()()
	return s.hold(ctx, s.node)
}

// stepClock changes the wall clock of one server process, and never the host's clock.
func (s step) stepClock(ctx context.Context) error {
	if !site.HasHooks(s.Binary) || !s.clockFault.TryLock() {
		return errSkipped
	}
	defer s.clockFault.Unlock()
	const toleratedSkew = 5 * time.Second
	offset := plan.Pick(s.rand, toleratedSkew, 2*age.Week, 3*time.Hour) * plan.Pick[time.Duration](s.rand, -1, 1)
	defer s.node.StepClock(offset)()
	if offset.Abs() > toleratedSkew {
		// Each new active controller needs some seconds to measure the clocks.
		defer s.node.Cluster.Expect(site.Problem{Description: s.node.String() + " has a wrong clock", Warning: "clock-", Node: s.node, Lapses: 2})()
	}
	return s.hold(ctx, fmt.Sprintf("%v by %v", s.node, offset))
}
