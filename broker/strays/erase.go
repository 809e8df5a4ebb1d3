package strays

import (
	"context"
	"errors"
	"slices"
	"time"

	"kvorum/broker/deletion"
	"kvorum/broker/storage"
	"kvorum/broker/storage/logdirs"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/protocol"
)

// A purge or a DeleteRecords request also applies to the records that a broker keeps outside its replicas: set-aside copies and strays. Neither is in the
// metadata log. The broker learns of purges from other brokers, and of DeleteRecords from the proofs of its own replica or of the leader.

// leaderQueryInterval is how often the leaders are asked about such records. This broker may have no replica, or one that starts too late to hear of
// a request.
const leaderQueryInterval = time.Minute

// kept returns the set-aside copies and the inspected strays.
func (c *Collector) kept() []storage.SetAside {
	all := slices.Concat(c.cfg.SetAside.List(), c.cfg.Dirs.Strays.Inspect())
	return slices.DeleteFunc(all, func(a storage.SetAside) bool { return a.TopicID.IsZero() })
}

// Purged reports whether an operator has purged a topic that is not in the metadata. It is safe for concurrent use.
func (c *Collector) Purged(id kafka.TopicID) bool {
	return c.cfg.Image().Topic(id) == nil && slices.Contains(c.cfg.Dirs.Retained.Erasing(), id)
}

// EraseKnown applies the DeleteRecords requests that this broker's replicas know. It is safe for concurrent use.
func (c *Collector) EraseKnown() (err error) {
	for _, a := range c.kept() {
		err = errors.Join(err, c.erase(a, c.ownProof(a)))
	}
	return err
}

// Erase applies the DeleteRecords requests of one partition to a copy or a stray. If the leader does not respond, this broker's own knowledge suffices,
// because an export must work during an outage. It is safe for concurrent use.
func (c *Collector) Erase(ctx context.Context, a storage.SetAside) error {
	leader, _ := c.leaderProof(ctx, a)
	return errors.Join(c.erase(a, c.ownProof(a)), c.erase(a, leader))
}

func (c *Collector) ownProof(a storage.SetAside) deletion.Proof {
	if t := c.cfg.Image().Topic(a.TopicID); t != nil {
		return c.cfg.Erased(kafka.TopicPartition{Topic: t.Name, Partition: a.Partition}, t.ID)
	}
	return deletion.Proof{}
}

// leaderProof returns the zero proof if no other broker leads the partition.
func (c *Collector) leaderProof(ctx context.Context, a storage.SetAside) (deletion.Proof, error) {
	var proofs protocol.LogProofs
	var err error
	if p := c.cfg.Image().Partition(a.TopicID, a.Partition); p != nil && p.Leader != c.cfg.Self {
		proofs, err = c.leaderProofs(ctx, p.Leader, a)
	}
	return deletion.Proof{Offset: proofs.Erased, Epoch: proofs.ErasedEpoch}, err
}

func (c *Collector) erase(a storage.SetAside, p deletion.Proof) error {
	if p.Offset <= a.StartOffset {
		return nil
	}
	c.erasing.Lock()
	defer c.erasing.Unlock()
	if a.Stray == nil {
		return c.cfg.SetAside.Erase(a.ID, p, c.cfg.Dirs.Reserve)
	}
	if err := c.cfg.Dirs.Strays.Erase(a, p); !errors.Is(err, logdirs.ErrNoStray) {
		return err
	}
	return nil
}

// eraseRequested is the periodic form of Erase, for all copies and strays.
func (c *Collector) eraseRequested(ctx context.Context) error {
	err := c.EraseKnown()
	if time.Now().Before(c.leadersDue) {
		return err
	}
	c.leadersDue = time.Now().Add(leaderQueryInterval)
	failed := map[kafka.BrokerID]bool{}
	for _, a := range c.kept() {
		p := c.cfg.Image().Partition(a.TopicID, a.Partition)
		if p == nil || failed[p.Leader] {
			continue
		}
		proof, unanswered := c.leaderProof(ctx, a)
		failed[p.Leader] = unanswered != nil
		err = errors.Join(err, c.erase(a, proof))
	}
	return err
}

// erasePurged removes the copies of purged topics, and their strays unless the deletion is known. collectDeleted decides on those.
func (c *Collector) erasePurged(ctx context.Context) error {
	purged := slices.DeleteFunc(c.kept(), func(a storage.SetAside) bool {
		return !c.Purged(a.TopicID) || a.Stray != nil && c.deletions.found[a.TopicID] != nil
	})
	if len(purged) == 0 {
		return nil
	}
	return c.confirmed(ctx, func(*image.Image, int64) (err error) {
		for _, a := range purged {
			switch {
			case !c.Purged(a.TopicID): // The topic has been restored.
			case a.Stray == nil:
				err = errors.Join(err, c.cfg.SetAside.Delete(a))
			default:
				err = errors.Join(err, c.cfg.Dirs.Strays.Remove(a.ID))
			}
		}
		return err
	})
}
