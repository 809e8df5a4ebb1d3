//go:build linux

package steps

import (
	"cmp"
	"context"
	"sync"
	"time"

	"kvorum/integration/kit/network"
	"kvorum/integration/torture/plan"
	"kvorum/integration/torture/site"
	"kvorum/internal/clock"
)

// Each cutover ends with a reversal, so the next one is the failback.
var mirrorActions = []kind{
	{plan.Kind{Name: "mirror-pause", Weight: 6, Needs: hasMirror}, onMirror(step.pauseMirror)},
	{plan.Kind{Name: "mirror-outage", Weight: 4, Needs: hasMirror}, onMirror(step.interruptMirror)},
	{plan.Kind{Name: "mirror-promote", Weight: 5, Needs: hasMirror}, onMirror(step.promoteMirror)},
	{plan.Kind{Name: "mirror-failover", Weight: 8, Needs: hasMirror}, onMirror(step.failOverMirror)},
}

func hasMirror(l plan.Layout) bool { return l.Mirror }

// onMirror runs an action unless another step is acting on the mirror.
func onMirror(action func(step, context.Context) error) func(step, context.Context) error {
	return func(s step, ctx context.Context) error {
		if s.Mirror == nil || !s.Mirror.Operating.TryLock() {
			return errSkipped
		}
		defer s.Mirror.Operating.Unlock()
		return action(s, ctx)
	}
}

// pauseMirror resumes the mirror with the command that health recommends, so a pause that health does not report never ends.
func (s step) pauseMirror(ctx context.Context) error {
	selection := plan.Pick(s.rand, "", "", "--topics mirrored-table", "--topics mirrored-events,mirrored-history")
	if err := s.Mirror.Standby.Persist(ctx, "mirror pause dr %s", selection); err != nil {
		return err
	}
	return cmp.Or(s.hold(ctx, s.Mirror.Standby.Name), s.Mirror.CatchUp(ctx))
}

// separateClusters leaves both clusters connected to the clients.
func (s step) separateClusters() (reconnect func()) {
	var links []network.Link
	for _, n := range s.Mirror.Standby.Nodes() {
		links = append(links, n.LinksTo(s.Mirror.Primary.Nodes()...)...)
	}
	s.note("the clusters are disconnected")
	return sync.OnceFunc(s.Cut(site.BothWays(links)))
}

func (s step) interruptMirror(ctx context.Context) error {
	reconnect := s.separateClusters()
	err := s.hold(ctx, s.Mirror.Standby.Name)
	reconnect()
	return cmp.Or(err, s.Mirror.CatchUp(ctx))
}

func (s step) promoteMirror(ctx context.Context) error {
	swap, end := s.oneIn(2), time.Now().Add(s.For.Duration())
	if err := s.Mirror.Promote(ctx, swap); err != nil {
		return err
	}
	if !swap {
		clock.Sleep(ctx, time.Until(end))
	}
	return s.Mirror.Reverse(ctx)
}

// failOverMirror divides its time between the writes that only the old primary gets, and the writes that only the new primary gets.
func (s step) failOverMirror(ctx context.Context) error {
	reconnect, end := func() {}, time.Now().Add(s.For.Duration())
	if !s.oneIn(4) {
		reconnect = s.separateClusters()
		clock.Sleep(ctx, (s.For * plan.Pick[plan.Seconds](s.rand, 0.2, 0.5, 1)).Duration())
	}
	defer reconnect()
	if err := s.Mirror.FailOver(ctx); err != nil {
		return err
	}
	clock.Sleep(ctx, time.Until(end))
	reconnect()
	return s.Mirror.Reverse(ctx)
}
