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
	// Yield transfers leadership to a replica that can read the entire log, because the local record at the given offset is corrupt, and waits for the
	// transfer. If there is no such replica, it returns the next offset at which the local log is readable.
	Yield(ctx context.Context, corrupt kafka.Offset) (next kafka.Offset, err error)
}
