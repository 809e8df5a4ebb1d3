package quorum

import (
	"time"

	"kvorum/internal/kafka"
	"kvorum/quorum/core"
)

// ContactObserver receives the time at which a request to the quorum was sent, and the committed end offset in the response. It must not block. The broker
// of a combined node uses it to renew its lease for acks=1 writes.
type ContactObserver func(sent time.Time, end kafka.Offset)

// ObserveContact sets the observer of this controller's contact with the quorum. It must be called before Run.
//
// A standby controller has contact when the active controller responds to it. The active controller has contact when it commits a record, because an
// isolated or paused controller considers itself active for a while.
func (c *Controller) ObserveContact(observer ContactObserver) { c.contact = observer }

// assumeContact counts the active controller's timer as contact if metadata.max.idle.interval.ms makes its commits too rare to renew a lease.
func (c *Controller) assumeContact(state *core.State) {
	if idleMs := c.cfg.Core.MaxIdleMs; state.Active && (idleMs == 0 || idleMs > followInterval.Milliseconds()) {
		c.contact(time.Now(), state.End)
	}
}
