package core

import (
	"strings"
	"time"

	"kvorum/broker/telemetry/payload"
	"kvorum/internal/bounded/fair"
)

const (
	// minRetention is the shortest time for which an instance is retained after its last request, as in Apache Kafka.
	minRetention = time.Minute
	// sweepInterval limits how often requests scan for expired instances.
	sweepInterval = 10 * time.Second
	// instanceOverhead and contributionBytes estimate the memory of an instance and of one of its contributions.
	instanceOverhead  = 640
	contributionBytes = 32
)

// Owner returns the party that is charged for a request.
func Owner(key Key, c *Client) fair.Owner {
	return fair.OwnerOf(strings.TrimPrefix(key.Principal, "User:"), c.Address.Addr())
}

// account charges the current size of an instance that has sent a request, and evicts instances until the store is within its limits. Each instance
// is charged at least an equal share of the byte limit, so that limit also enforces the instance limit.
func (s *Store) account(in *instance) {
	c := &in.Client
	size := instanceOverhead + len(in.Key.Principal) + len(c.ClientID) + len(c.SoftwareName) + len(c.SoftwareVersion) +
		cap(in.push.Data) + cap(in.contributions)*contributionBytes
	// An instance without a push loses nothing but its throttling state, so short-lived clients do not displace the metrics of running ones.
	expendable := in.LastPush.IsZero() || in.Terminated
	s.memory.Cache(in, Owner(in.Key, c), max(size, s.limits.Bytes/s.limits.Instances), s.limits.Bytes, expendable, func(victim *instance) {
		s.remove(victim)
		s.evictions++
	})
}

func (s *Store) remove(in *instance) {
	s.memory.Release(in)
	delete(s.instances, in.Key)
}

// expire removes the instances and pushes that are older than three intervals, and the series that no client updates.
func (s *Store) expire(now time.Time) {
	if now.Sub(s.sweptAt) < sweepInterval {
		return
	}
	s.sweptAt = now
	for _, in := range s.instances {
		retention := max(minRetention, 3*in.Interval)
		if now.Sub(in.LastRequest) > retention {
			s.remove(in)
		} else if !in.LastPush.IsZero() && now.Sub(in.LastPush) > retention {
			// The client is running but no longer pushes. Its charge is corrected on its next request.
			in.push, in.contributions, in.LastPush, in.Summary = payload.Encoded{}, nil, time.Time{}, payload.Summary{}
		}
	}
	s.aggregates.expire(now)
}
