package safestop

import "time"

const (
	// DegradedWait is how long a stop waits for a degraded cluster or the Kubernetes API to recover. It covers an election or the restart of another pod.
	DegradedWait = 2 * time.Minute
	// RevokedWait replaces DegradedWait if the API server also rejects the pod's token, as after an uninstallation.
	RevokedWait = 10 * time.Second
	// shutdownTime is the part of a pod's grace period that is reserved for a clean shutdown.
	shutdownTime = time.Minute
)

// Access is the result of a pod's latest attempt to use the stop list.
type Access int

const (
	// Granted means that the pod has read the list, and has recorded its entry.
	Granted Access = iota
	// Outdated means that another pod has changed the list during the check.
	Outdated
	// Failing is an error that may be brief, so the pod cannot rule out that another pod stops.
	Failing
	// Absent means that the list or the permission to use it does not exist.
	Absent
	// Revoked means that the API server rejects a token that has not expired, usually because the pod or its service account has been deleted.
	Revoked
)

// Gate turns the successive observations of one pod into the decision to stop.
type Gate struct {
	risk                       Risk
	degraded, failing, revoked streak
}

// Clears reports whether the state of the cluster allows the stop, given the latest verdict.
func (g *Gate) Clears(now time.Time, v Verdict) bool {
	g.risk = v.Risk
	return g.degraded.lasts(now, v.Risk == Degraded, DegradedWait) || v.Risk == Safe
}

// Allows reports whether the pod may stop. cleared is the latest result of Clears.
func (g *Gate) Allows(now time.Time, cleared bool, a Access) bool {
	wait := RevokedWait
	if g.risk == Unsafe { // A brief fault of the API server also rejects tokens.
		wait = DegradedWait
	}
	removed, unreachable := g.revoked.lasts(now, a == Revoked, wait), g.failing.lasts(now, a == Failing, DegradedWait)
	return removed || cleared && (a == Granted || a == Absent || unreachable)
}

// streak measures how long a condition has held without interruption.
type streak struct{ since time.Time }

func (s *streak) lasts(now time.Time, holds bool, limit time.Duration) bool {
	if !holds {
		s.since = time.Time{}
	} else if s.since.IsZero() {
		s.since = now
	}
	return holds && now.Sub(s.since) >= limit
}

// Overdue reports whether a pod must stop waiting, because the kubelet kills it at the end of its grace period.
func Overdue(now, end time.Time, grace time.Duration) bool {
	return end.Sub(now) <= min(shutdownTime, grace/2)
}
