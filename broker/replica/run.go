package replica

import (
	"context"
	"time"

	"kvorum/broker/internal/loop"
	"kvorum/broker/replica/core"
)

// Run performs the replicas' background work, such as fetching, checking for lagging followers and sending updates to the controllers. It returns
// when ctx is done and all its goroutines have exited.
func (ps *Partitions) Run(ctx context.Context) {
	loop.RunAll(ctx,
		ps.reportISRs, ps.reportDirectories, ps.watchLag, ps.watchSlowFollowers, ps.fetchers.Run, ps.openCold, ps.retryExhausted,
		ps.rebuilder.RunMoves, ps.repairer.Run, ps.runRepairs, ps.truncationGuard.Run, ps.runLosses,
		func(ctx context.Context) { ps.ledger.Run(ctx, ps.controller.Do, ps.clock) },
	)
	_ = ps.truncationGuard.Check() // It lists the copies that the fetchers have made last. After a failure, the next start lists them.
}

// watchLag checks for lagging followers to remove from the ISRs, at an interval of half the maximum lag (the isr-expiration task of Apache Kafka's
// ReplicaManager).
func (ps *Partitions) watchLag(ctx context.Context) {
	for loop.Sleep(ctx, ps.clock, time.Duration(ps.lagMaxMs)*time.Millisecond/2) {
		ps.tick()
		ps.pruneLedger()
		ps.journal.prune()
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
