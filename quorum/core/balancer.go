package core

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/metadatalog/record"
	"kvorum/protocol"
	"kvorum/quorum/balancer"
	"kvorum/quorum/controller"
)

// runBalancer steps the balancer and publishes its view. Like the timers, it is suspended during a migration's transaction and while the quorum is slow.
func (c *Core) runBalancer() {
	switch {
	case c.role != active:
		c.balancer.Observe(c.now, c.committed())
	case c.transaction == nil && c.bytes <= c.limits.pendingBytes:
		c.out.Balancer = c.balancer.Step(c.now, c.pending, balancer.Conditions{
			QuorumChanging: c.reconfig.request != nil || c.reconfig.step != nil,
			Recovering:     len(c.recoveries.known) > 0,
			NewQuorum:      c.isFirstOfNewQuorum(),
		})
	}
	if view := c.balancer.View(); view != c.balanced {
		c.balanced, c.changed = view, true
	}
}

// isFirstOfNewQuorum reports whether this active controller is the first of a quorum that continues the log of another, after a recovery or an import. An
// epoch is the Raft term plus a base, which is 0 unless the quorum had to start above the epochs of that log.
func (c *Core) isFirstOfNewQuorum() bool {
	base := int64(c.claimEpoch) - int64(c.term)
	return base > 0 && int64(c.priorEpoch) <= base
}

// alterBalancer decides an AlterBalancer request. The shell has authorized it according to the API table.
func (c *Core) alterBalancer(in controller.Input, ev Request) (controller.Decision, kmsg.Response) {
	return c.balancer.Alter(in, ev.Body.(*protocol.DocumentRequest), ev.Census)
}

// balancerLoop implements balancer.Loop.
type balancerLoop struct{ c *Core }

func (l balancerLoop) Input() controller.Input { return l.c.input(controller.Caller{}) }

func (l balancerLoop) Apply(d controller.Decision, author record.Author) error {
	return l.c.applyAs(author, d)
}

func (l balancerLoop) Note(isError bool, format string, args ...any) {
	l.c.note(isError, format, args...)
}
