package logdirs

import (
	"sync"

	"kvorum/internal/vfs"
)

// sync fsyncs the log directory. Concurrent callers share one fsync.
func (dir *directory) sync() error {
	return dir.syncing.do(func() error { return vfs.SyncError(dir.Path, dir.handle.Sync()) })
}

// groupSync lets concurrent callers share one fsync.
type groupSync struct {
	mu      sync.Mutex
	running bool
	next    *syncRound // the round for callers that arrived during the current fsync
}

type syncRound struct {
	done chan struct{}
	err  error
}

// do returns the result of a call to f that started after do was called.
func (g *groupSync) do(f func() error) error {
	g.mu.Lock()
	if g.next == nil {
		g.next = &syncRound{done: make(chan struct{})}
	}
	round := g.next
	if g.running {
		g.mu.Unlock()
		<-round.done
		return round.err
	}
	g.running = true
	for g.next != nil { // Also run the rounds of callers that arrive in the meantime.
		r := g.next
		g.next = nil
		g.mu.Unlock()
		r.err = f()
		close(r.done)
		g.mu.Lock()
	}
	g.running = false
	g.mu.Unlock()
	return round.err
}
