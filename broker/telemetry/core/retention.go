package core

import (
	"container/heap"
	"container/list"
	"time"

	"kvorum/broker/telemetry/payload"
)

const (
	// minRetention is the shortest time for which an instance is retained after its last request, as in Apache Kafka.
	minRetention = time.Minute
	// sweepInterval limits how often requests scan for expired instances.
	sweepInterval = 10 * time.Second
	// instanceOverhead and contributionBytes estimate the memory of an instance and of one of its contributions.
	instanceOverhead  = 640
	contributionBytes = 32
	// anonymous is the principal of all clients on listeners without authentication.
	anonymous = "User:ANONYMOUS"
)

// owner is a party that competes for the store's memory: a principal, or the address of unauthenticated clients. When the store is full, the owner
// that uses the most memory loses an instance, so no owner can displace one that uses less.
type owner struct {
	name    string
	charged int
	// pushing holds the running instances with a retained push, and idle holds all others. Both are ordered by last request, oldest first.
	idle, pushing list.List
	index         int // position in the heap
}

// Owner returns the name of the party that is charged for a request: the principal, or the address of an unauthenticated client.
func Owner(key Key, c *Client) string {
	if key.Principal == anonymous {
		return c.Address.Addr().String()
	}
	return key.Principal
}

// owners is a heap whose first owner is charged the most.
type owners struct {
	heap    []*owner
	byName  map[string]*owner
	charged int
}

// Len implements heap.Interface.
func (o *owners) Len() int { return len(o.heap) }

// Less implements heap.Interface.
func (o *owners) Less(i, j int) bool {
	a, b := o.heap[i], o.heap[j]
	return a.charged > b.charged || a.charged == b.charged && a.name < b.name
}

// Swap implements heap.Interface.
func (o *owners) Swap(i, j int) {
	o.heap[i], o.heap[j] = o.heap[j], o.heap[i]
	o.heap[i].index, o.heap[j].index = i, j
}

// Push implements heap.Interface.
func (o *owners) Push(x any) {
	added := x.(*owner)
	added.index, o.byName[added.name] = len(o.heap), added
	o.heap = append(o.heap, added)
}

// Pop implements heap.Interface.
func (o *owners) Pop() any {
	last := len(o.heap) - 1
	removed := o.heap[last]
	o.heap[last], o.heap = nil, o.heap[:last]
	delete(o.byName, removed.name)
	return removed
}

// attach charges an instance to its owner, as the owner's most recently used instance.
func (o *owners) attach(in *instance, charge int) {
	name := Owner(in.Key, &in.Client)
	if in.owner = o.byName[name]; in.owner == nil {
		in.owner = &owner{name: name}
		heap.Push(o, in.owner)
	}
	in.queue = &in.owner.pushing
	if in.LastPush.IsZero() || in.Terminated {
		in.queue = &in.owner.idle
	}
	in.entry, in.charge = in.queue.PushBack(in), charge
	in.owner.charged, o.charged = in.owner.charged+charge, o.charged+charge
	heap.Fix(o, in.owner.index)
}

// detach undoes attach. It has no effect on a new instance.
func (o *owners) detach(in *instance) {
	if in.owner == nil {
		return
	}
	in.queue.Remove(in.entry)
	in.owner.charged, o.charged = in.owner.charged-in.charge, o.charged-in.charge
	if in.owner.charged == 0 {
		heap.Remove(o, in.owner.index)
	} else {
		heap.Fix(o, in.owner.index)
	}
	in.owner = nil
}

// account charges the current size of an instance that has sent a request, and evicts instances until the store is within its limits. Each instance
// is charged at least an equal share of the byte limit, so that limit also enforces the instance limit.
func (s *Store) account(in *instance) {
	c := &in.Client
	size := instanceOverhead + len(in.Key.Principal) + len(c.ClientID) + len(c.SoftwareName) + len(c.SoftwareVersion) +
		cap(in.push.Data) + cap(in.contributions)*contributionBytes
	s.owners.detach(in)
	s.owners.attach(in, max(size, s.limits.Bytes/s.limits.Instances))
	for s.owners.charged > s.limits.Bytes {
		largest := s.owners.heap[0]
		// An instance without a push loses nothing but its throttling state, so short-lived clients do not displace the metrics of running ones.
		victim := largest.idle.Front()
		if victim == nil {
			victim = largest.pushing.Front()
		}
		s.remove(victim.Value.(*instance))
		s.evictions++
	}
}

func (s *Store) remove(in *instance) {
	s.owners.detach(in)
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
