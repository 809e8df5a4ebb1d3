package logdirs

import (
	"context"

	"kvorum/broker/storage"
	"kvorum/internal/kafka"
)

// CompactLike runs storage.Log.CompactLike within the cleaner's limits. It fails with storage.ErrRewriteAborted if the log is in use by other work, or if
// the confirmed configs of its topic allow no compaction.
func (c *Cleaner) CompactLike(ctx context.Context, l *storage.Log, reference storage.Reference, end kafka.Offset) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	e := c.logs.entryOfLog(l)
	if e == nil || !l.Config().Compacts() || !c.claim(l, stop) {
		return storage.ErrRewriteAborted
	}
	defer c.release(l)
	if err := c.logs.Retention.ConfirmByController(ctx); err != nil { // The throttle checks the configs again.
		return err
	}
	replaced, err := l.CompactLike(ctx, reference, end, c.tuning.Load().Cleaner, c.throttleOf(l, stop), c.wallMs())
	c.deleter.addFiles(e.parent, replaced, l.Config().FileDeleteDelayMs)
	return err
}
