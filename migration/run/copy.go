package run

import (
	"context"
	"fmt"
	"time"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/record"
	"kvorum/migration/driver"
)

const (
	// maxBatchRecords and maxBatchBytes limit one batch of the metadata copy. Apache Kafka uses batches of at least 200 records. The quorum accepts
	// 10,000 records and 1 MiB; batches of about a quarter of that let it interleave other work.
	maxBatchRecords = 2000
	maxBatchBytes   = 256 << 10
)

// transactionName is the name in the BeginTransaction record, as in Apache Kafka.
const transactionName = "ZK Migration"

// copy reads ZooKeeper and commits the records in one metadata transaction, whose last batch also sets the state to MIGRATION. The records are not
// visible until the transaction ends. After an error, the transaction stays open and must be aborted.
//
// No broker restart may go unhandled. A broker registers in ZooKeeper before it registers with the quorum, so the read reveals every restart that the
// log had before the read. A registration between then and the start of the transaction fails the copy. The quorum accepts later registrations only
// after the transaction, when it has the partitions.
func (t *term) copy(ctx context.Context) error {
	start, before := t.runner.config.Clock.Now(), t.runner.latestImage()
	var messages []record.Message
	err := t.withSession(ctx, func(ctx context.Context) (err error) {
		_, messages, err = t.convert(ctx)
		return err
	})
	if err != nil {
		return err
	}
	name := transactionName
	if err := t.append(ctx, &record.BeginTransactionRecord{Name: &name}); err != nil {
		return err
	}
	if err := checkNoRestart(before, t.runner.latestImage()); err != nil {
		return err
	}
	for left := messages; len(left) > 0; {
		n, err := batchLength(left)
		if err != nil {
			return err
		}
		if _, err := t.runner.append(ctx, t.epoch, left[:n]); err != nil {
			return fmt.Errorf("copy records %d to %d of %d: %w", len(messages)-len(left), len(messages)-len(left)+n-1, len(messages), err)
		}
		left = left[n:]
	}
	if err := t.withSession(ctx, t.checkRegistrations); err != nil {
		return err
	}
	// The copy is valid only if no other controller has claimed ZooKeeper since it was read.
	if err := t.withSession(ctx, func(ctx context.Context) error { return t.client.Refence(ctx, t.fence) }); err != nil {
		return err
	}
	if err := t.append(ctx, &record.ZkMigrationStateRecord{ZkMigrationState: int8(driver.Migration)}, &record.EndTransactionRecord{}); err != nil {
		return err
	}
	t.runner.config.Log.Info("copied ZooKeeper metadata to the metadata log",
		"records", len(messages), "took", t.runner.config.Clock.Now().Sub(start).Round(time.Millisecond))
	return nil
}

// batchLength returns the number of records that fit in one batch, which is at least one.
func batchLength(messages []record.Message) (int, error) {
	var encoded []byte
	bytes := 0
	for i, m := range messages {
		var err error
		if encoded, err = m.Append(encoded[:0]); err != nil {
			return 0, fmt.Errorf("copy: %w", err)
		}
		if bytes += len(encoded); i >= maxBatchRecords || i > 0 && bytes > maxBatchBytes {
			return i, nil
		}
	}
	return len(messages), nil
}

// abort aborts the open transaction, discarding its records.
func (t *term) abort(ctx context.Context) error {
	reason := "the copy of ZooKeeper was not finished"
	return t.append(ctx, &record.AbortTransactionRecord{Reason: &reason})
}

// append commits records at version 0 in one batch, and waits until the commit is visible to the driver.
func (t *term) append(ctx context.Context, records ...record.Record) error {
	var batch []record.Message
	for _, r := range records {
		batch = append(batch, record.Message{Record: r})
	}
	last, err := t.runner.append(ctx, t.epoch, batch)
	if err != nil {
		return fmt.Errorf("append %s to the metadata log: %w", records[0].RecordName(), err)
	}
	return t.runner.await(ctx, last)
}

// await waits until the log up to offset has been passed to Committed.
func (r *Runner) await(ctx context.Context, offset kafka.Offset) error {
	for {
		latest, changed := r.committed()
		if latest.Offset >= offset {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}
