package restore

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"kvorum/admin/internal/conn"
	"kvorum/admin/retentionholds"
)

// heldNote is shown with a config whose restore holds the existing topics.
const heldNote = "suspends retention and compaction of existing topics until their retention holds are released"

// removesRecords reports whether a cluster-wide config decides which records retention or compaction removes.
func removesRecords(key string) bool {
	return strings.HasPrefix(key, "log.retention.") || key == "log.cleanup.policy" || key == "log.cleaner.delete.retention.ms" ||
		strings.HasSuffix(key, ".compaction.lag.ms")
}

// holdTopics suspends the retention and compaction of the existing topics, which inherit a restored cluster-wide config. The config may be missing because an
// operator removed it in order to retain more. Controllers that do not support holds leave the topics unprotected, and holdTopics then returns false.
func (r *restoration) holdTopics(ctx context.Context) (held bool, _ error) {
	switch err := retentionholds.HoldAll(ctx, r.cluster, r.dryRun); {
	case errors.Is(err, conn.ErrNotServed):
		return false, nil
	case err != nil:
		return false, fmt.Errorf("suspend the retention of existing topics: %w", err)
	}
	return true, nil
}
