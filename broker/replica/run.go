package replica

import (
	"context"
	"sync"
	"time"

	"kvorum/broker/replica/core"
)

// Run performs the replicas' background work, such as fetching, checking for lagging followers and sending updates to the controllers. It returns
// when ctx is done and all its goroutines have exited.
func (ps *Partitions) Run(ctx context.Context) {
	var work sync.WaitGroup
	work.Go(func() { ps.reportISRs(ctx) })
	work.Go(func() { ps.reportDirectories(ctx) })
	work.Go(func() { ps.watchLag(ctx) })
	work.Go(func() { ps.fetchers.Run(ctx) })
	work.Go(func() { ps.openCold(ctx) })
	work.Go(func() { ps.rebuilder.RunMoves(ctx) })
	work.Go(func() { ps.repairer.Run(ctx) })
	work.Go(func() { ps.runRepairs(ctx) })
	work.Go(func() { ps.truncationGuard.Run(ctx) })
	work.Go(func() { ps.runLosses(ctx) })
	work.Go(func() { ps.ledger.Run(ctx, ps.controller.Do, ps.clock) })
	work.Go(func() { ps.watchSlowFollowers(ctx) })
	work.Wait()
}

// watchLag checks for lagging followers to remove from the ISRs, at an interval of half the maximum lag (the isr-expiration task of Apache Kafka's
// ReplicaManager).
func (ps *Partitions) watchLag(ctx context.Context) {
	interval := time.Duration(ps.lagMaxMs) * time.Millisecond / 2
	timer := ps.clock.NewTimer(interval)
	defer timer.Stop()
	for {
		select {
		case <-timer.C():
		case <-ctx.Done():
			return
		}
		ps.tick()
		ps.pruneLedger()
		ps.journal.prune()
		timer.Reset(interval)
	}
}

// tick sends the current time to every leader core, and lets each leader settle its log start offset.
func (ps *Partitions) tick() {
	now := ps.nowMs()
	for _, p := range ps.Hosted() {
		p.mu.Lock()
		p.step(core.Tick{NowMs: now})
		p.mu.Unlock()
		p.settleStart()
	}
}
