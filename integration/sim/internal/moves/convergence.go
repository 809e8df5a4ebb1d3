package moves

import "kvorum/internal/kafka"

// maxStableMoves is how often the balancer may move one partition in a stable cluster: once for each of its three replicas, and twice for its leader.
const maxStableMoves = 5

// coolDownMs covers the time after a change in which an evaluation may use earlier loads, or leave a recently moved partition alone.
const coolDownMs = 1500

// MarkStable records that the faults have ended, the cluster has recovered, and the operator is done.
func (a *Audit) MarkStable() {
	if a.stableMoves == nil {
		a.stableMoves, a.stableAt = map[kafka.TopicPartition]int{}, a.Now
	}
}

// MarkConverged records that an evaluation found the cluster balanced. If the cluster was already stable, no move may start afterward.
func (a *Audit) MarkConverged(evaluatedAt int64) {
	if a.stableMoves != nil && evaluatedAt > max(a.stableAt, a.changedAt)+coolDownMs && !a.converged {
		a.converged, a.convergedAt = true, a.Now
	}
}

// ChangedAt returns the time at which replicas or throttles last changed.
func (a *Audit) ChangedAt() int64 { return a.changedAt }

// QuietMs returns for how long the converged cluster has had no change of replicas or throttles, or 0 if it has not converged.
func (a *Audit) QuietMs() int64 {
	if !a.converged {
		return 0
	}
	return a.Now - max(a.convergedAt, a.changedAt)
}

// checkProgress checks that a move in a stable cluster is part of a finite plan.
func (a *Audit) checkProgress(c change) {
	if a.stableMoves == nil {
		return
	}
	if a.converged {
		a.Failf("NoOscillation", "the balancer changed %v after it had reported the cluster as balanced", c)
	}
	if a.stableMoves[c.name]++; a.stableMoves[c.name] > maxStableMoves {
		a.Failf("NoOscillation", "the balancer changed %v, which is move %d of this partition in a stable cluster", c, a.stableMoves[c.name])
	}
}
