// Package recent remembers where the latest batches of a segment are. Followers and consumers that keep up read only these batches, so package storage
// can locate their records without reading the index or the file.
package recent

import (
	"sync"

	"kvorum/broker/storage/internal/batchscan"
	"kvorum/internal/kafka"
)

// Capacity is the number of batches that are remembered. A producer has up to five requests in flight, so a follower that keeps up can be that many
// batches behind.
const Capacity = 8

// Batches holds the locations of the latest batches. The zero value is empty and uses no other memory. It is safe for concurrent use.
type Batches struct {
	mu   sync.Mutex
	ring *[Capacity]location // unused elements have size 0
	next uint8               // index of the oldest element
}

// location is half the size of a batchscan.Header, because a broker can have 100,000 active segments. The batch format limits both lengths to 32 bits.
type location struct {
	position        int64
	base            kafka.Offset
	size, lastDelta uint32
}

// Add records an appended batch and forgets the oldest one.
func (b *Batches) Add(h batchscan.Header) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.ring == nil {
		b.ring = new([Capacity]location)
	}
	b.ring[b.next] = location{position: h.Position, base: h.Base, size: uint32(h.Size), lastDelta: uint32(h.Last - h.Base)}
	b.next = (b.next + 1) % Capacity
}

// Clear forgets all batches and frees their memory.
func (b *Batches) Clear() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.ring = nil
}

// Find returns the remembered batch that contains an offset. The header has no epoch and no timestamp. latest reports whether no batch was added after it.
func (b *Batches) Find(at kafka.Offset) (h batchscan.Header, latest, found bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.ring == nil {
		return h, false, false
	}
	for i := range b.ring {
		l := &b.ring[i]
		if last := l.base + kafka.Offset(l.lastDelta); l.base <= at && at <= last && l.size > 0 {
			return batchscan.Header{Position: l.position, Size: int64(l.size), Base: l.base, Last: last}, (i+1)%Capacity == int(b.next), true
		}
	}
	return h, false, false
}
