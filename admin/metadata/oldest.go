package metadata

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/connection"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

// FetchHistory is like Fetch, but copies everything that the controllers still have: their oldest snapshot and all later records.
func FetchHistory(ctx context.Context, a connection.Access, dir string) error {
	return fetchMetadata(ctx, a.Internal(), dir, true)
}

// History fetches the full metadata log of the running controllers and passes it to do. The copy is deleted when do returns.
func History(ctx context.Context, a connection.Access, do func(*Log) error) error {
	return withTempDir(func(dir string) error {
		if err := FetchHistory(ctx, a, dir); err != nil {
			return err
		}
		m, err := Open(dir)
		if err != nil {
			return err
		}
		defer m.Close() // opened read-only
		m.Path = "the controllers' metadata"
		return do(m)
	})
}

// oldest starts the copy at the log start offset. A leader sends its latest snapshot to an empty replica, so oldest fetches from the second offset of
// the log, as if it had replicated up to there. It then searches for the epoch of the snapshot that precedes the log, which is the epoch of the first
// batch or an earlier one.
func (f *metadataFetch) oldest(ctx context.Context, address string, resp *kmsg.FetchResponseTopicPartition) error {
	start := kafka.Offset(resp.LogStartOffset)
	if start < 0 || resp.SnapshotID.EndOffset < 0 {
		return nil // the log has not been truncated, so fetch from offset 0
	}
	part, err := f.fetch(ctx, address, kafka.EpochOffset{Offset: start + 1, Epoch: f.epoch})
	if err != nil {
		return fmt.Errorf("fetch the start of the metadata log from %s: %w", address, err)
	}
	first, _, err := batch.Next(part.RecordBatches)
	if err != nil {
		return nil // the log has only one record after its last snapshot
	}
	if start == 0 {
		if first.BaseOffset() == 0 {
			_, err = f.appendCommitted(part)
		}
		return err
	}
	for epoch := first.Epoch(); epoch >= 0; {
		err := f.snapshot(ctx, address, kafka.EpochOffset{Offset: start, Epoch: epoch})
		if errcode.CodeOf(err) != errcode.SnapshotNotFound {
			return err
		}
		lower, err := f.fetch(ctx, address, kafka.EpochOffset{Offset: start + 1, Epoch: epoch - 1})
		if err != nil || lower.DivergingEpoch.Epoch < 0 || kafka.LeaderEpoch(lower.DivergingEpoch.Epoch) >= epoch {
			return nil // fall back to the latest snapshot
		}
		epoch = kafka.LeaderEpoch(lower.DivergingEpoch.Epoch)
	}
	return nil
}
