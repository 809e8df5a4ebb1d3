package core

import (
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

// A migration from ZooKeeper (KIP-866) is the only caller that submits records instead of requests. It copies the ZooKeeper metadata in one metadata
// transaction of many batches. While that transaction is open, the loop writes no other records, for timers or for requests: an abort discards
// everything since the start of the transaction, and a change that was acknowledged to a broker must never be undone. Reads and heartbeats are served
// from the state before the transaction.

// transactionIdleMs is how long an open transaction may wait for its next batch before the loop aborts it. This keeps a stalled migration from
// blocking broker fencing. Normally only one commit separates two batches.
const transactionIdleMs = 30_000

// idleReason is the reason stored in the abort record of an idle transaction.
const idleReason = "The migration added nothing in time"

// openTransaction is a transaction that a MigrationBatch has started and that has not ended yet.
type openTransaction struct {
	before *image.Image // the pending image before the transaction
	dueMs  int64        // when the transaction is aborted as idle
}

// visible returns the pending image without any open transaction. Only this state may be exposed to clients.
func (c *Core) visible() *image.Image {
	if c.transaction != nil {
		return c.transaction.before
	}
	return c.pending
}

// stepMigrationBatch appends migration records unmodified, as one batch.
func (c *Core) stepMigrationBatch(ev MigrationBatch) {
	reject := func(err *errcode.Error) { c.out.Replies = append(c.out.Replies, Reply{ID: ev.ID, Err: err}) }
	switch {
	case c.role != active || c.epoch != ev.Epoch:
		reject(errcode.New(errcode.NotController, "this controller is not the leader of epoch %d", ev.Epoch))
		return
	case c.bytes > c.limits.pendingBytes || c.parked.len() >= c.cfg.MaxParked:
		reject(errcode.New(errcode.RequestTimedOut, "too many uncommitted metadata changes; retry later"))
		return
	}
	if err := c.appendMigration(ev.Records); err != nil {
		reject(err)
		return
	}
	c.parked.add(parkedReply{id: ev.ID, need: c.next})
}

// appendMigration folds and queues one migration batch.
func (c *Core) appendMigration(records []record.Message) *errcode.Error {
	begins, closes, err := migrationMarkers(records)
	if err == nil {
		err = c.mayMigrate(records, begins, closes)
	}
	if err != nil {
		return err
	}
	values := make([][]byte, len(records))
	for i, m := range records {
		v, err := m.Append(nil)
		if err != nil {
			return errcode.New(errcode.InvalidRequest, "invalid record %d in the batch: %v", i, err)
		}
		values[i] = v
	}
	// A single record may exceed the limit for multi-record batches, for example a topic config at ZooKeeper's limit of 1 MiB.
	size := batch.DataSize(values)
	if len(values) > c.limits.batchRecords || size > c.limits.batchBytes && len(values) > 1 || size > c.limits.atomicBytes {
		return errcode.New(errcode.PolicyViolation, "a batch of %d records and %d bytes exceeds the limit of %d records or %d bytes",
			len(values), size, c.limits.batchRecords, c.limits.batchBytes)
	}
	base, before := c.pending, c.visible()
	if _, aborts := records[0].Record.(*record.AbortTransactionRecord); aborts {
		base = before
	}
	folded, foldErr := c.fold(base, c.next, records)
	if foldErr != nil {
		return errcode.New(errcode.InvalidRequest, "%v", foldErr)
	}
	c.pending = folded
	c.enqueue(c.split(values, math.MaxInt)...)
	c.stats.DecisionRecords += int64(len(records))
	if closes && before.ZkMigrationState() == image.ZkPreMigration && folded.ZkMigrationState() == image.ZkMigration {
		// The ZooKeeper controller may have been replaced before it elected leaders on the broker that restarted last. If that broker is already unfenced,
		// no later event triggers those elections. If it is still fenced, unclean elections must wait for it.
		c.sessions.PresumeFenced(folded, c.now+c.cfg.Settings.SessionTimeoutMs)
		c.electSoon()
	}
	switch {
	case closes || !begins && c.transaction == nil:
		c.transaction = nil
	default:
		c.transaction = &openTransaction{before: before, dueMs: c.now + transactionIdleMs}
	}
	return nil
}

// migrationMarkers validates the positions of transaction markers in a batch. A begin marker must be first, an end marker must be last, and an abort
// marker must be the only record.
func migrationMarkers(records []record.Message) (begins, closes bool, err *errcode.Error) {
	for i, m := range records {
		misplaced := false
		switch m.Record.(type) {
		case *record.BeginTransactionRecord:
			begins, misplaced = true, i > 0
		case *record.EndTransactionRecord:
			closes, misplaced = true, i < len(records)-1
		case *record.AbortTransactionRecord:
			closes, misplaced = true, len(records) > 1
		}
		if misplaced {
			return false, false, errcode.New(errcode.InvalidRequest, "misplaced %s at index %d in a batch of %d records", m.Record.RecordName(), i, len(records))
		}
	}
	if len(records) == 0 {
		return false, false, errcode.New(errcode.InvalidRequest, "the batch is empty")
	}
	return begins, closes, nil
}

// mayMigrate validates a batch against the migration state machine:
//   - The copy is one transaction that starts in PRE_MIGRATION and ends by setting MIGRATION.
//   - A rollback is one transaction that starts in MIGRATION and ends by setting NONE. It blocks all other changes while control returns to
//     ZooKeeper. Before the copy there are no changes to block.
//   - Outside a transaction, only the transitions to POST_MIGRATION and NONE are allowed.
//
// This is the only check, because replay accepts any state value.
func (c *Core) mayMigrate(records []record.Message, begins, closes bool) *errcode.Error {
	state, open := c.visible().ZkMigrationState(), c.transaction != nil
	ends, name := image.ZkMigration, "MIGRATION" // the state that the transaction must end with
	if state == image.ZkMigration {
		ends, name = image.ZkNone, "NONE"
	}
	migrates := state == image.ZkPreMigration || state == image.ZkMigration
	single := func(to int8) bool { return len(records) == 1 && setsZkState(records[0], to) }
	switch {
	case begins && open:
		return errcode.New(errcode.InvalidRequest, "a metadata transaction is already open; end or abort it first")
	case begins && !migrates:
		return errcode.New(errcode.InvalidRequest, "a ZooKeeper copy or rollback requires state PRE_MIGRATION or MIGRATION, but the state is %d",
			state)
	case begins || open:
		_, aborts := records[0].Record.(*record.AbortTransactionRecord)
		if closes && !aborts && c.pending.ZkMigrationState() != ends &&
			!slices.ContainsFunc(records, func(m record.Message) bool { return setsZkState(m, ends) }) {
			return errcode.New(errcode.InvalidRequest, "the batch that ends the transaction does not set the state to %s", name)
		}
		return nil
	case closes:
		return errcode.New(errcode.InvalidRequest, "no metadata transaction is open")
	case single(image.ZkPostMigration) && state == image.ZkMigration, single(image.ZkNone) && migrates:
		return nil
	}
	return errcode.New(errcode.InvalidRequest,
		"no metadata transaction is open, and the batch is not a transition from MIGRATION to POST_MIGRATION or back to NONE (the state is %d)",
		state)
}

func setsZkState(m record.Message, state int8) bool {
	r, ok := m.Record.(*record.ZkMigrationStateRecord)
	return ok && r.ZkMigrationState == state
}

// abortIdle aborts a transaction that has been idle for transactionIdleMs.
func (c *Core) abortIdle() {
	if c.role != active || c.transaction == nil || c.now < c.transaction.dueMs {
		return
	}
	reason := idleReason
	c.note(true, "aborting the metadata transaction of the ZooKeeper migration after %d ms without new records", transactionIdleMs)
	if err := c.appendMigration([]record.Message{{Record: &record.AbortTransactionRecord{Reason: &reason}}}); err != nil {
		panic("core: abort the open metadata transaction: " + err.Error())
	}
}

// recordDeferredHeartbeat extends the session of a broker whose heartbeat needs a metadata change that must wait for the open transaction. The broker
// retries the heartbeat.
func (c *Core) recordDeferredHeartbeat(ev Request) {
	req, ok := ev.Body.(*kmsg.BrokerHeartbeatRequest)
	if !ok {
		return
	}
	id, epoch := kafka.BrokerID(req.BrokerID), kafka.BrokerEpoch(req.BrokerEpoch)
	c.recordContact(id, epoch, ev.Connection)
	c.sessions.Touch(id, epoch, c.now, kafka.Offset(req.CurrentMetadataOffset))
}
