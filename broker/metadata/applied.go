package metadata

import (
	"context"

	"kvorum/internal/kafka"
	"kvorum/metadatalog"
)

// appliedLog wraps the store to track the loader's progress. The loader publishes what it has read before it reads more, so the offset of each read
// shows how much has been applied.
type appliedLog struct {
	*metadatalog.Store
	reached watched[kafka.Offset]
}

// Read implements loader.Log.
func (l *appliedLog) Read(from kafka.Offset, maxBytes int) ([]byte, error) {
	if !l.isApplied(from) {
		l.reached.Publish(&from)
	}
	return l.Store.Read(from, maxBytes)
}

// isApplied reports whether all records below end have been applied.
func (l *appliedLog) isApplied(end kafka.Offset) bool { return *l.reached.Load() >= end }

// wait blocks until all records below end have been applied.
func (l *appliedLog) wait(ctx context.Context, end kafka.Offset) error {
	return l.reached.Wait(ctx, func(reached *kafka.Offset) bool { return *reached >= end })
}
