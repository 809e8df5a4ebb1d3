package replica

import (
	"context"
	"errors"
	"fmt"
	"time"

	"kvorum/broker/replica/core"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

// A coordinator needs every record of its partition. If one is corrupt, the broker gives up the replica by assigning it to the lost directory. The
// controllers then remove it from the ISR and elect another leader. When the replica has been repaired as a follower, or is needed as the leader
// after all, the broker reports its real directory again (see restoreDirAssignment).

// yieldTimeout is how long to wait for another replica to become the leader. The controllers respond within milliseconds unless they are unavailable.
const yieldTimeout = time.Minute

// Yield transfers the leadership of a partition whose record at the given offset is corrupt, and waits for the transfer. It does so only if another
// in-sync replica can read all committed records. If no replica can, Yield returns the next offset from which this replica is readable.
func (p *Partition) Yield(ctx context.Context, corruptAt kafka.Offset) (next kafka.Offset, err error) {
	ps, log := p.owner, p.Log()
	if log.Inspect(corruptAt) == nil {
		return 0, fmt.Errorf("the record at offset %d of %s is no longer corrupt", corruptAt, p.name)
	}
	im := ps.image.Load()
	state := im.Partition(p.topicID, p.name.Partition)
	if state == nil || state.Leader != ps.self {
		return 0, p.notLeaderError()
	}
	for _, id := range state.ISR {
		if id == ps.self {
			continue
		}
		intact, checkErr := ps.readable(ctx, p, id, state.LeaderEpoch)
		if intact {
			return 0, ps.resignLeadership(ctx, p, im)
		}
		err = errors.Join(err, checkErr)
	}
	if err != nil {
		return 0, err
	}
	return log.AfterCorruption(corruptAt), nil
}

// resignLeadership makes the controllers elect another leader. It waits for ctx, which is canceled when this broker loses the leadership.
func (ps *Partitions) resignLeadership(ctx context.Context, p *Partition, im *image.Image) error {
	if im.MetadataVersion().Before(image.MV37IV2) {
		return fmt.Errorf("cannot give up a corrupt replica below metadata.version 3.7, which adds directory assignments; move the leadership of %s to "+
			"another broker", p.name)
	}
	ps.logger.Error("coordinator partition is corrupt, transferring leadership to an intact replica", "partition", p.name)
	ps.dirAssignments.assign(p, kafka.DirectoryLost)
	if !clock.Sleep(ctx, yieldTimeout) {
		return ctx.Err()
	}
	if dir, ok := ps.dirs.DirectoryOf(p.name); ok {
		ps.dirAssignments.assign(p, dir)
	}
	return fmt.Errorf("no other broker became the leader of %s within %v", p.name, yieldTimeout)
}

// restoreDirAssignment reports the real directory of a replica that was given up, once the replica is repaired or the partition has no leader. A
// replica that only misses its prefix is also restored if its repair has failed, because it can serve all later records.
func (ps *Partitions) restoreDirAssignment(p *Partition, repairFailed bool) {
	state := ps.image.Load().Partition(p.topicID, p.name.Partition)
	if state == nil || state.Directory(ps.self) != kafka.DirectoryLost || state.Leader == ps.self || p.refused() {
		return
	}
	dir, ok := ps.dirs.DirectoryOf(p.name)
	repaired := !ps.dirs.Repairing(p.name) && !p.missesPrefix() && !p.awaitsPrefixHolder(state.ISR)
	if ok && (state.Leader == kafka.NoLeader || ps.dirs.CorruptionIn(p.name) == nil && (repaired || repairFailed && p.missesPrefix())) {
		p.resignedAt = 0
		ps.dirAssignments.assign(p, dir)
	}
}

// readable reports whether the replica on broker id can read all committed records of a partition. After an error, the result is unknown.
func (ps *Partitions) readable(ctx context.Context, p *Partition, id kafka.BrokerID, epoch kafka.LeaderEpoch) (bool, error) {
	link, err := ps.dial(ctx, id)
	if err != nil {
		return false, err
	}
	defer link.Close()
	c := &repairCopy{ps: ps, p: p, remedy: core.CopyAsConsumer, source: id, link: link, follower: core.NewFollower(epoch)}
	for at, end := p.Log().LogStart(), p.HighWatermark(); at < end; {
		req, err := c.request(core.FetchRequest{Offset: at, LeaderEpoch: epoch, LastEpoch: kafka.NoEpoch})
		if err != nil {
			return false, err
		}
		resp, err := c.send(ctx, req)
		if err != nil {
			return false, err
		}
		response, records, err := c.read(ctx, resp)
		switch {
		case errcode.CodeOf(err) == errcode.CorruptMessage:
			return false, nil
		case err != nil:
			return false, err
		case len(records) == 0 && response.HighWatermark >= end: // compaction removed the last records
			return true, nil
		case len(records) == 0:
			return false, fmt.Errorf("the high watermark of broker %d for %s is still behind the leader's", id, p.name)
		}
		for first, rest := true, records; len(rest) > 0; first = false {
			v, after, err := batch.Next(rest)
			if errors.Is(err, batch.ErrShort) && !first {
				break // Apache Kafka brokers may return a partial last batch
			}
			if err != nil || v.CheckCRC() != nil {
				return false, nil
			}
			at, rest = max(at, v.EndOffset()), after
		}
	}
	return true, nil
}
