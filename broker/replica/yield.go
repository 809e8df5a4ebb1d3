package replica

import (
	"context"
	stderrors "errors"
	"fmt"
	"time"

	"kvorum/broker/replica/core"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/protocol/batch"
	"kvorum/protocol/errors"
)

// A coordinator needs every record of its partition. Where one is damaged the replica is given
// up: the controllers are told that it is in a directory that is lost, by which it leaves the
// ISR and another one leads. It is repaired then as a follower, or is needed after all, and
// the controllers learn where it is (comeHome).

// yieldWithin is how long another replica has to lead: controllers answer within milliseconds, or
// are away.
const yieldWithin = time.Minute

// Yield has another replica lead a partition in which the record at an offset is damaged: one
// that is in sync and can read all that is committed. It waits for that. Where no replica can it
// returns from which offset on this one can be read again.
func (p *Partition) Yield(ctx context.Context, damaged kafka.Offset) (next kafka.Offset, err error) {
	ps, log := p.owner, p.Log()
	if log.Inspect(damaged) == nil {
		return 0, fmt.Errorf("the record at offset %d of %s can be read by now", damaged, p.name)
	}
	im := ps.image.Load()
	state := im.Partition(p.topicID, p.name.Partition)
	if state == nil || state.Leader != ps.self {
		return 0, p.notLed()
	}
	for _, id := range state.ISR {
		if id == ps.self {
			continue
		}
		whole, unknown := ps.readable(ctx, p, id, state.LeaderEpoch)
		if whole {
			return 0, ps.giveUp(ctx, p, im)
		}
		err = stderrors.Join(err, unknown)
	}
	if err != nil {
		return 0, err
	}
	return log.AfterDamage(damaged), nil
}

// giveUp has the controllers elect another leader, and waits until ctx ends with this broker's
// leadership.
func (ps *Partitions) giveUp(ctx context.Context, p *Partition, im *image.Image) error {
	if im.MetadataVersion().Before(image.MV37IV2) {
		return fmt.Errorf("the controllers know no directories of replicas below metadata.version 3.7: let other brokers lead %s", p.name)
	}
	ps.logger.Error("a coordinator's partition is damaged: a replica that is whole is to lead it", "partition", p.name)
	ps.homes.assign(p, kafka.DirectoryLost)
	if !clock.Rest(ctx, yieldWithin) {
		return ctx.Err()
	}
	if dir, ok := ps.dirs.Where(p.name); ok {
		ps.homes.assign(p, dir)
	}
	return fmt.Errorf("no other broker has taken the lead of %s within %v", p.name, yieldWithin)
}

// comeHome tells the controllers where a replica is that was given up, once it is repaired or
// there is no other one to lead.
func (ps *Partitions) comeHome(p *Partition) {
	state := ps.image.Load().Partition(p.topicID, p.name.Partition)
	if state == nil || state.Directory(ps.self) != kafka.DirectoryLost || state.Leader == ps.self || p.refused() {
		return
	}
	dir, ok := ps.dirs.Where(p.name)
	if ok && (state.Leader == kafka.NoLeader || ps.dirs.DamageIn(p.name) == nil && !ps.dirs.Repairing(p.name)) {
		ps.homes.assign(p, dir)
	}
}

// readable reports whether another replica can read all that is committed of a partition.
// Nothing is known after an error.
func (ps *Partitions) readable(ctx context.Context, p *Partition, id kafka.BrokerID, epoch kafka.LeaderEpoch) (bool, error) {
	link, err := ps.dial(ctx, id)
	if err != nil {
		return false, err
	}
	defer link.Close()
	c := &copying{ps: ps, p: p, remedy: core.Beside, source: id, link: link, follower: core.NewFollower(epoch)}
	for at, end := p.Log().LogStart(), p.HighWatermark(); at < end; {
		req, err := c.request(core.Ask{Offset: at, LeaderEpoch: epoch, LastEpoch: kafka.NoEpoch})
		if err != nil {
			return false, err
		}
		resp, err := c.ask(ctx, req)
		if err != nil {
			return false, err
		}
		answer, records, err := c.read(ctx, resp)
		switch {
		case errors.CodeOf(err) == errors.CorruptMessage:
			return false, nil
		case err != nil:
			return false, err
		case len(records) == 0 && answer.HighWatermark >= end: // the last ones were compacted away
			return true, nil
		case len(records) == 0:
			return false, fmt.Errorf("broker %d does not know yet that all of %s is committed", id, p.name)
		}
		for first, rest := true, records; len(rest) > 0; first = false {
			v, after, err := batch.Next(rest)
			if stderrors.Is(err, batch.ErrShort) && !first {
				break // Apache's brokers may cut the last one
			}
			if err != nil || v.CheckCRC() != nil {
				return false, nil
			}
			at, rest = max(at, v.EndOffset()), after
		}
	}
	return true, nil
}
