package scrub

import (
	"context"
	"slices"
	"sync"
	"time"

	"kvorum/admin/cluster"
	"kvorum/admin/connection"
	"kvorum/admin/internal/conn"
)

// probeTimeout limits ProbeAge, so that a hung broker does not delay a health check.
const probeTimeout = time.Second

// ProbeAge requests the age of the oldest unscrubbed data on the brokers that respond promptly. The caller must call the returned function, which waits for
// the result. The result is 0 if no broker has responded.
//
// Unstable: ProbeAge is exported only for kvorum's own packages.
func ProbeAge(ctx context.Context, c connection.Cluster) func() time.Duration {
	var probing sync.WaitGroup
	var oldest time.Duration
	probing.Go(func() {
		ctx, cancel := context.WithTimeout(ctx, probeTimeout)
		defer cancel()
		brokers, err := cluster.Registered(ctx, conn.Of(c))
		if err != nil || len(brokers) == 0 {
			return
		}
		ages := make([]time.Duration, len(brokers))
		conn.EachBroker(brokers, func(i int, b *cluster.BrokerInfo) {
			if b.State != cluster.BrokerUp {
				return
			}
			if status, err := Describe(ctx, c, b.Address()); err == nil {
				ages[i] = time.Duration(status.UnscrubbedMs) * time.Millisecond
			}
		})
		oldest = slices.Max(ages)
	})
	return func() time.Duration {
		probing.Wait()
		return oldest
	}
}
