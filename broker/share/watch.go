package share

import (
	"context"

	"kvorum/internal/kafka"
)

// watcher is a delayed fetch. It is woken when one of the share-partitions that it examined has more records available than it had at the time. New
// records in the log are detected separately, by the replica fetch.
type watcher struct{ wake context.CancelFunc }

// availability is a watcher's snapshot of a share-partition.
type availability struct {
	next kafka.Offset
	open bool
}

// watch registers a watcher. It is called on the loop or, while the partition is loading, with an empty snapshot.
func (p *partition) watch(w *watcher, seen availability) {
	p.watching.Lock()
	defer p.watching.Unlock()
	p.watchers[w] = seen
}

func (p *partition) unwatch(w *watcher) {
	p.watching.Lock()
	defer p.watching.Unlock()
	delete(p.watchers, w)
}

// wake wakes the watchers for which more records are now available, or every watcher if wakeAll is set.
func (p *partition) wake(wakeAll bool) {
	p.watching.Lock()
	defer p.watching.Unlock()
	if len(p.watchers) == 0 {
		return
	}
	var now availability
	if !wakeAll {
		now = p.snapshot()
	}
	for w, seen := range p.watchers {
		if wakeAll || now.open && !seen.open || now.next < seen.next {
			w.wake()
			delete(p.watchers, w)
		}
	}
}

// snapshot returns the current availability. It must be called on the loop.
func (p *partition) snapshot() availability {
	return availability{p.core.Next(), p.core.Open(p.settings.Rules)}
}
