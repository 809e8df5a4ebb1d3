package replicatier

import (
	"context"
	"errors"

	"kvorum/broker/remote/reader"
	"kvorum/broker/repair"
	repaircore "kvorum/broker/repair/core"
	"kvorum/internal/kafka"
)

// RepairSource implements replica.Tier.
func (r *Replica) RepairSource() repair.Source {
	return repair.Source{Name: "the bucket", Read: r.readBucket, Snapshot: r.bucketSnapshot}
}

// readBucket reads the remote copy of records, even if they are also local.
func (r *Replica) readBucket(ctx context.Context, from kafka.Offset, maxBytes int) (repair.Reply, error) {
	ctx, cancel := context.WithTimeout(ctx, r.tiers.client.Fetch.Timeout)
	defer cancel()
	layout := outline(r.Log())
	end, loaded := r.tiers.reader.CopiedEnd(r.id(), layout)
	if !loaded {
		return repair.Reply{}, errors.New("the list of remote segments is not loaded yet")
	}
	if from >= end {
		return repair.Reply{Answer: repaircore.Ends}, nil
	}
	layout.Segments[0].Base = min(end, layout.End) // The reader stops at the first local segment.
	for {
		woken, wake := context.WithCancel(ctx)
		got, err := r.tiers.reader.Read(r.id(), layout, reader.Request{Offset: from, MaxBytes: maxBytes, MinOne: true, Wake: wake})
		if err == nil && got.Pending {
			<-woken.Done()
			err = ctx.Err()
		}
		if wake(); err != nil || !got.Pending {
			return repair.Reply{Answer: repaircore.Intact, Next: got.End, Records: got.Records}, err
		}
	}
}

// bucketSnapshot implements repair.Source.Snapshot. It skips the remote segments that end too late or in another history, and damaged snapshots.
func (r *Replica) bucketSnapshot(ctx context.Context, until kafka.Offset) ([]byte, kafka.Offset, error) {
	ctx, cancel := context.WithTimeout(ctx, r.tiers.client.Fetch.Timeout)
	defer cancel()
	l := r.Log()
	for last := until - 1; last >= l.LogStart(); {
		segment, start, err := r.tiers.reader.Bootstrap(ctx, r.id(), l.Epochs().At(last), last)
		if damaged, ok := errors.AsType[*reader.DamagedStateError](err); ok {
			last = damaged.Start - 1
			continue
		}
		if err != nil {
			return nil, 0, err
		}
		if start.End <= until && len(start.ProducerSnapshot) > 0 && segment.LastEpoch() == l.Epochs().At(segment.Last) {
			return start.ProducerSnapshot, start.End, nil
		}
		last = segment.Start - 1
	}
	return nil, l.LogStart(), nil
}
