package core

// When a broker returns, every leader adds it to its ISRs with requests of its own, and every broker fetches and applies each resulting commit. The cost of
// a restart would therefore grow with the square of the number of brokers. A large cluster instead commits the expansions that are not urgent
// at intervals. Any other change takes the waiting expansions with it.

const (
	// The interval is pacingStepMs for every brokersPerPacingStep brokers, and at most maxPacingMs. Smaller clusters commit every expansion immediately.
	pacingStepMs, brokersPerPacingStep = 50, 10
	maxPacingMs                        = 500
)

// pacingMs returns the shortest interval between two proposals that only expand ISRs.
func (c *Core) pacingMs() int64 {
	return min(maxPacingMs, int64(c.pending.BrokerCount()/brokersPerPacingStep)*pacingStepMs)
}

// pacedUntilMs returns the time until which the queued batches wait, or 0 if they do not. Heartbeat responses wait for the queue too, so the wait ends before
// the parked replies approach their limit.
func (c *Core) pacedUntilMs() int64 {
	if len(c.queue) == 0 || c.now >= c.nextExpansionMs || c.bytes >= c.limits.proposalBytes || c.parked.len() >= c.cfg.MaxParked/2 {
		return 0
	}
	for _, b := range c.queue {
		if !b.expandsISRs {
			return 0
		}
	}
	return c.nextExpansionMs
}
