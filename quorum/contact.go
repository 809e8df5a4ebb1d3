package quorum

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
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
	if idleMs := c.cfg.Core.MaxIdleMs; (idleMs == 0 || idleMs > followInterval.Milliseconds()) && c.mayRenewLease(kafka.BrokerID(c.cfg.Core.Self)) {
		c.contact(time.Now(), state.End)
	}
}

// mayRenewLease reports whether the committed log shows everything that a broker must know to keep its lease. On a slow disk, a controller can remain active
// without a majority for seconds, and the records that depose the broker can take as long to commit.
func (c *Controller) mayRenewLease(broker kafka.BrokerID) bool {
	state := c.State()
	return state.Active && state.DeposedEnd[broker] <= state.End && (c.cfg.Quorum == nil || c.cfg.Quorum.HasMajority())
}

// leasePollInterval is how often a withheld Fetch response checks mayRenewLease.
const leasePollInterval = 10 * time.Millisecond

// guardLease withholds a response that would renew a lease until that is allowed.
func (c *Controller) guardLease(ctx context.Context, req *kmsg.FetchRequest, resp *kmsg.FetchResponse) *kmsg.FetchResponse {
	holdsLease, _ := isSteady(req)
	if _, renews := protocol.CommittedMetadataEnd(resp); !renews || !holdsLease {
		return resp
	}
	p := &resp.Topics[0].Partitions[0]
	for start := time.Now(); !c.mayRenewLease(kafka.BrokerID(req.ReplicaState.ID)); {
		if !c.State().Active || time.Since(start) > maxFetchWait || !clock.Sleep(ctx, leasePollInterval) {
			p.ErrorCode, p.HighWatermark, p.RecordBatches, p.CurrentLeader.LeaderID = int16(errcode.NotLeaderOrFollower), -1, []byte{}, int32(kafka.NoNode)
			return resp
		}
	}
	p.HighWatermark = max(p.HighWatermark, int64(c.State().End)) // The lease must wait for the records that were committed during the wait.
	return resp
}
