package statelog

import (
	"context"

	"kvorum/broker/coordinator/statelog/core"
	"kvorum/internal/kafka"
)

// Log is a partition that this broker leads, in one leader epoch. It adds blocking operations to core.Log and is backed by broker/replica.
type Log interface {
	core.Log
	// WaitCommitted waits until the high watermark reaches an offset. It fails once this broker is no longer the leader in the epoch.
	WaitCommitted(ctx context.Context, upTo kafka.Offset) error
	// Repair replaces the corrupt record at an offset with an intact copy, and returns that offset. If no in-sync replica has a copy, it returns the next
	// offset at which the log is readable.
	Repair(ctx context.Context, corrupt kafka.Offset) (next kafka.Offset, err error)
}
