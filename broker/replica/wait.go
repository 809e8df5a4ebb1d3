package replica

import (
	"sync"
	"sync/atomic"

	"kvorum/broker/internal/loop"
	"kvorum/internal/kafka"
)

// wait is a delayed request that sleeps until its partitions advance (the purgatory in Apache Kafka). It costs one parked goroutine and one watch in
// each of its partitions. Idle partitions do no work, and a change touches only the watches of that partition. Waits are pooled.
//
// The number of waits is bounded by the connections, each of which has at most a few dozen requests in flight. The number of watches in a wait is
// bounded by the size of its request.
type wait struct {
	// wake has capacity 1, so any number of changes wakes the request once.
	wake chan struct{}
	// min is the number of bytes that the request needs, and got is the number that may have arrived. got can be too high, which at worst causes a
	// needless wakeup.
	min     int64
	got     atomic.Int64
	watches []watch
}

// visibility is the offset up to which a request may read.
type visibility uint8

const (
	toHighWatermark visibility = iota // consumers
	toLastStable                      // consumers with read_committed
	toLogEnd                          // followers
)

// watch is a wait's entry in the list of one partition. It must not be moved while it is linked.
type watch struct {
	partition  *Partition
	wait       *wait
	list       *watchList
	prev, next *watch

	remote    bool         // used in the fetches list; the fetch waits for a remote read
	readLimit visibility   // used in the fetches list
	offset    kafka.Offset // used in the commits list; the high watermark at which to wake
}

// watchList is a linked list of watches, guarded by its partition's mu.
type watchList struct{ head *watch }

func (l *watchList) push(w *watch) {
	w.list, w.prev, w.next = l, nil, l.head
	if l.head != nil {
		l.head.prev = w
	}
	l.head = w
}

func (w *watch) unlink() {
	if w.list == nil {
		return
	}
	if w.prev != nil {
		w.prev.next = w.next
	} else {
		w.list.head = w.next
	}
	if w.next != nil {
		w.next.prev = w.prev
	}
	w.list, w.prev, w.next = nil, nil, nil
}

// moved notifies the watches with the given visibility that their readable range has grown by approximately the given number of bytes. New
// records do not help a fetch that waits for a remote read.
func (l *watchList) moved(readLimit visibility, bytes int64) {
	for w := l.head; w != nil; w = w.next {
		if w.readLimit == readLimit && !w.remote && w.wait.got.Add(bytes) >= w.wait.min {
			w.wait.fire()
		}
	}
}

// remoteProgressed wakes the watches that wait for a remote read.
func (l *watchList) remoteProgressed() {
	for w := l.head; w != nil; w = w.next {
		if w.remote {
			w.wait.fire()
		}
	}
}

// reached wakes the watches that wait for a high watermark at or below hw.
func (l *watchList) reached(hw kafka.Offset) {
	for w := l.head; w != nil; w = w.next {
		if hw >= w.offset {
			w.wait.fire()
		}
	}
}

// all wakes every watch, because the partition's state has changed.
func (l *watchList) all() {
	for w := l.head; w != nil; w = w.next {
		w.wait.fire()
	}
}

func (w *wait) fire() { loop.Wake(w.wake) }

var waits = sync.Pool{New: func() any { return &wait{wake: make(chan struct{}, 1)} }}

// newWait returns a wait with capacity for n watches.
func newWait(n int, minBytes int64) *wait {
	w := waits.Get().(*wait)
	w.min = minBytes
	w.got.Store(0)
	if cap(w.watches) < n {
		w.watches = make([]watch, 0, n)
	}
	return w
}

// add returns the next watch. The wait must have capacity for it.
func (w *wait) add(p *Partition) *watch {
	w.watches = append(w.watches, watch{partition: p, wait: w})
	return &w.watches[len(w.watches)-1]
}

// watchCommit makes the wait fire when the high watermark of a partition reaches an offset.
func (w *wait) watchCommit(p *Partition, offset kafka.Offset) {
	entry := w.add(p)
	entry.offset = offset
	p.mu.Lock()
	defer p.mu.Unlock()
	p.commits.push(entry)
}

// maxPooledWatches prevents a request for thousands of partitions from leaving its memory in the pool.
const maxPooledWatches = 1024

// release unlinks the wait from all lists and returns it to the pool.
func (w *wait) release() {
	for i := range w.watches {
		p := w.watches[i].partition
		p.mu.Lock()
		w.watches[i].unlink()
		p.mu.Unlock()
	}
	select {
	case <-w.wake: // nothing can fire now; drain the channel for the next user
	default:
	}
	clear(w.watches)
	if w.watches = w.watches[:0]; cap(w.watches) > maxPooledWatches {
		w.watches = nil
	}
	waits.Put(w)
}
