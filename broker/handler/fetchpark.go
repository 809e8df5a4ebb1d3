package handler

import (
	"context"
	"time"

	"kvorum/broker/replica"
	"kvorum/internal/kafka"
	"kvorum/protocol"
)

// allowParking invites a follower whose response has no records to offer its next fetch for parking. Fetches on a busy connection are therefore unaffected.
func (f *fetchOp) allowParking() {
	if !f.replicates || f.res.SessionID == 0 || f.bytes() > 0 {
		return
	}
	if limit := f.cfg.Replicas.ParkingLimit(kafka.BrokerID(follower(f.req))); limit > time.Duration(f.req.MaxWaitMillis)*time.Millisecond {
		protocol.AllowParking(f.res, limit)
	}
}

// park holds a fetch with a parking offer while all partitions of its session are idle, and reports whether it did. Otherwise it prepares o for an
// ordinary wait, which a follower can interrupt too.
func (f *fetchOp) park(ctx context.Context, o *replica.FetchOptions) bool {
	if f.replicates {
		o.Interrupted = f.Interrupted
	}
	if f.offer == nil || !f.plan.incremental || f.offer.MaxWait <= o.MaxWait || len(f.rejected) > 0 {
		return false
	}
	peek := *o
	peek.MaxWait, peek.MaxBytes, peek.HardMaxBytes = 0, 0, true
	f.results = f.cfg.Replicas.Fetch(ctx, peek, f.in, f.results)
	f.retireIdle(o.Replica)
	o.Idle = f.plan.idleSet
	return len(f.in) == 0 && o.Idle != nil && f.cfg.Replicas.Park(ctx, o, *f.offer)
}

// retireIdle removes the partitions whose results show that they are idle from the read list, and discards all results.
func (f *fetchOp) retireIdle(follower kafka.BrokerID) {
	defer f.drop()
	s := f.plan.session
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.epoch != f.plan.epoch {
		return // buildResponse reports that another request has used the session
	}
	kept := 0
	for i, p := range f.of {
		if s.upToDate(p, &f.results[i]) {
			s.markIdle(p, follower, &f.results[i])
		}
		if p.idle {
			f.count(&f.in[i], &f.results[i])
			f.plan.idleSet = s.idleSet
			continue
		}
		f.in[kept], f.of[kept] = f.in[i], p
		kept++
	}
	clear(f.in[kept:])
	clear(f.of[kept:])
	f.in, f.of = f.in[:kept], f.of[:kept]
}
