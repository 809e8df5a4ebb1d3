package balancing

import (
	"context"
	"sync"
	"time"

	"kvorum/admin/connection"
	"kvorum/protocol/balancer"
)

// probeTimeout limits how long a Probe can delay its caller, for example while no controller is active.
const probeTimeout = 3 * time.Second

// probePlanMoves is the number of planned moves that a Probe requests, which is enough for a summary.
const probePlanMoves = 10

// Probe requests the balancer's status in the background, for a caller that uses it only to annotate another result. The caller must call wait, and
// may call it repeatedly. wait returns nil if the status is not available for any reason, such as a missing permission or a cluster without a balancer.
//
// Unstable: Probe is exported only for kvorum's own packages.
func Probe(ctx context.Context, c connection.Cluster) (wait func() *balancer.Status) {
	result := make(chan *balancer.Status, 1)
	go func() {
		ctx, cancel := context.WithTimeout(ctx, probeTimeout)
		defer cancel()
		status, _ := New(c).Status(ctx, probePlanMoves)
		result <- status
	}()
	return sync.OnceValue(func() *balancer.Status { return <-result })
}
