package metadata

import (
	"context"
	"sync"

	"kvorum/internal/kafka"
	"kvorum/metadatalog"
)

// appliedLog wraps the store to track the loader's progress. The loader publishes what it has read before it reads more, so the offset of each read
// shows how much has been applied.
type appliedLog struct {
	*metadatalog.Store

	mu      sync.Mutex
	reached kafka.Offset
	changed chan struct{}
}

// Read implements loader.Log.
func (l *appliedLog) Read(from kafka.Offset, maxBytes int) ([]byte, error) {
	l.mu.Lock()
	if from > l.reached {
		l.reached = from
		close(l.changed)
		l.changed = make(chan struct{})
	}
	l.mu.Unlock()
	return l.Store.Read(from, maxBytes)
}

// isApplied reports whether all records below end have been applied.
func (l *appliedLog) isApplied(end kafka.Offset) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.reached >= end
}

// wait blocks until all records below end have been applied.
func (l *appliedLog) wait(ctx context.Context, end kafka.Offset) error {
	for {
		l.mu.Lock()
		reached, changed := l.reached, l.changed
		l.mu.Unlock()
		if reached >= end {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
