package core

import (
	"maps"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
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
			EpochBase:      c.claimEpoch - kafka.LeaderEpoch(c.term),
		})
	}
	if view := c.balancer.View(); view != c.balanced {
		c.balanced, c.changed = view, true
	}
}

// alterBalancer decides an AlterBalancer request. The shell has authorized it according to the API table.
func (c *Core) alterBalancer(in controller.Input, ev Request) (controller.Decision, kmsg.Response) {
	return c.balancer.Alter(in, ev.Body.(*protocol.DocumentRequest), ev.Census)
}

// rejectionLogIntervalMs is the shortest time between two log messages about the rejected registrations of one decommissioned broker.
const rejectionLogIntervalMs = 600_000

// logRejectedBroker logs a rejected registration, at a limited rate, because the broker retries for as long as it runs.
func (c *Core) logRejectedBroker(id kafka.BrokerID, from controller.Caller, text string, attrs ...any) {
	maps.DeleteFunc(c.rejectionLoggedMs, func(_ kafka.BrokerID, ms int64) bool { return c.now >= ms+rejectionLogIntervalMs })
	if _, logged := c.rejectionLoggedMs[id]; logged {
		return
	}
	c.rejectionLoggedMs[id] = c.now
	c.out.Notes = append(c.out.Notes, Note{Text: text, Attrs: append([]any{"broker", id, "host", from.Host}, attrs...)})
}

// balancerLoop implements balancer.Loop.
type balancerLoop struct{ c *Core }

func (l balancerLoop) Input() controller.Input { return l.c.input(controller.Caller{}) }

func (l balancerLoop) Apply(d controller.Decision, author record.Author) error {
	return l.c.applyAs(author, d, nil)
}

func (l balancerLoop) Info(message string, attrs ...any) {
	l.c.out.Notes = append(l.c.out.Notes, Note{Text: message, Attrs: attrs})
}

func (l balancerLoop) Error(message string, attrs ...any) {
	l.c.out.Notes = append(l.c.out.Notes, Note{Error: true, Text: message, Attrs: attrs})
}
