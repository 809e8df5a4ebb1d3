package quorum

import (
	"context"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/protocol/errcode"
	"kvorum/quorum/core"
)

// Migration receives the events that a migration from ZooKeeper depends on. The event loop calls its methods, so they must not block.
type Migration interface {
	// Elected is called when this controller becomes active in epoch e, after a call to Committed that covers the log up to that point. appendTo is
	// Controller.Append.
	Elected(e kafka.LeaderEpoch, appendTo func(context.Context, kafka.LeaderEpoch, []record.Message) (kafka.Offset, error))
	// Deposed is called when this controller is no longer active.
	Deposed()
	// Committed is called on every controller when the committed log advances.
	Committed(MigrationLog)
}

// MigrationLog is an immutable view of the committed log for a migration.
type MigrationLog struct {
	Image *image.Image
	// Offset is the last offset in the log. It is ahead of Image while a metadata transaction is Open.
	Offset kafka.Offset
	Open   bool
	// Unready lists the controllers in the quorum, possibly including this one, that have not registered as ready for migration.
	Unready []kafka.NodeID
}

// migrationLog converts a core state to a MigrationLog.
func (c *Controller) migrationLog(s *core.State) MigrationLog {
	m := MigrationLog{Image: s.Image, Offset: s.End - 1, Open: s.OpenTransaction}
	for _, id := range c.cfg.Core.Settings.VoterIDs {
		if r := s.Image.Controller(id); r == nil || !r.ZkMigrationReady {
			m.Unready = append(m.Unready, id)
		}
	}
	return m
}

// notifyMigration reports a state change to the migration.
func (c *Controller) notifyMigration(before, now *core.State) {
	m := c.cfg.Migration
	if m == nil {
		return
	}
	led := before.Active && (!now.Active || now.Epoch != before.Epoch)
	if led {
		m.Deposed()
	}
	if now.End != before.End || now.Image != before.Image {
		m.Committed(c.migrationLog(now))
	}
	if now.Active && (led || !before.Active) {
		m.Elected(now.Epoch, c.Append)
	}
}

// Append atomically commits one batch of migration records, unmodified and in order, if this node is the active controller of epoch e.
// quorum/core/migration.go defines what a batch may contain.
//
// Append returns the offset of the last record once it is committed and, unless a transaction is open, applied to the image in State. An error means
// that the batch was rejected and will never be committed, unless ctx is done or the epoch has ended. In those two cases the batch may still be
// committed.
//
// Append is safe for concurrent use and does not retain records.
func (c *Controller) Append(ctx context.Context, e kafka.LeaderEpoch, records []record.Message) (kafka.Offset, error) {
	id, reply := c.nextID.Add(1), make(chan core.Reply, 1)
	ev := core.MigrationBatch{ID: id, Epoch: e, Records: records}
	select {
	case c.events <- queued{event: ev, reply: reply}:
	case <-ctx.Done():
		return 0, context.Cause(ctx)
	case <-c.done:
		return 0, errcode.New(errcode.NotController, "this controller is shutting down")
	}
	select {
	case response := <-reply:
		if response.Err != nil {
			return 0, response.Err
		}
		return response.End - 1, nil
	case <-c.done:
		return 0, errcode.New(errcode.NotController, "this controller is shutting down")
	case <-ctx.Done():
		select {
		case c.events <- queued{event: core.Cancelled{ID: id}}:
		default: // the reply goes to its buffered channel and is discarded
		}
		return 0, context.Cause(ctx)
	}
}
