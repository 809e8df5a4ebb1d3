package replica

import (
	stderrors "errors"
	"sync"

	"kvorum/broker/replica/core"
	"kvorum/broker/storage"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/protocol/errors"
)

// assignment is a partition that this broker has a replica of.
type assignment struct {
	topic *image.Topic
	id    kafka.PartitionID
	state *image.Partition
}

func (a assignment) name() kafka.TopicPartition {
	return kafka.TopicPartition{Topic: a.topic.Name, Partition: a.id}
}

// Publish makes the replicas what the image says: it takes away what was deleted
// or moved, makes logs for what is new, and leads and follows (ReplicaManager.
// applyDelta). When it returns, every partition that this broker leads takes
// records; who asks first for one that is on the disk opens it (cold). Partitions
// that did not change go on undisturbed meanwhile.
//
// The first call compares the names of all logs on disk with the image: those of
// topics that it does not know, or does not have on this broker, are renamed and
// kept aside (stray). One that turns out to be of an earlier topic of that name is
// when it is opened. So the image must be one that a live quorum has confirmed; for
// one that is not see Distrust.
//
// The logs of deleted topics may be kept for a while, and are given back when the same topic is
// there again.
func (ps *Partitions) Publish(c *image.Changes, im *image.Image) {
	ps.publish(c, im, func(gone []goneLog) error {
		var deleted []kafka.TopicPartition
		var kept []storage.Kept
		for _, g := range gone {
			if g.kept != nil {
				kept = append(kept, *g.kept)
			} else {
				deleted = append(deleted, g.TopicPartition)
			}
		}
		return stderrors.Join(ps.dirs.Delete(deleted...), ps.dirs.Keep(ps.keepDeleted.Milliseconds(), kept...))
	})
}

// PublishSnapshot is Publish for an image that came with a snapshot. It does not tell why
// a partition is missing in it: it was deleted or moved while this broker heard of
// nothing, or the controllers have lost the records that made it. Its log may be the only
// one, and so it is kept aside, as those are that the first image lacks.
func (ps *Partitions) PublishSnapshot(c *image.Changes, im *image.Image) {
	ps.publish(c, im, func(gone []goneLog) error {
		var aside []kafka.TopicPartition
		for _, g := range gone {
			aside = append(aside, g.TopicPartition)
		}
		return ps.dirs.SetAside(aside...)
	})
}

// goneLog is a log that was here and is not by a new image; kept is set if its topic was deleted and
// it is to be kept for a while.
type goneLog struct {
	kafka.TopicPartition
	kept *storage.Kept
}

// publish takes the logs away that were here, and are not by the new image, with takeOut.
func (ps *Partitions) publish(c *image.Changes, im *image.Image, takeOut func([]goneLog) error) {
	before := ps.image.Swap(im)
	if !ps.judged && !ps.unconfirmed.Load() {
		ps.judged = true
		ps.setStraysAside(im)
	}
	var changed []assignment
	var gone []goneLog
	for t := range c.Topics() {
		for p := range t.Partitions() {
			had := p.Old != nil && hosts(p.Old, ps.self)
			has := t.New != nil && p.New != nil && hosts(p.New, ps.self)
			switch {
			case has:
				changed = append(changed, assignment{t.New, p.ID, p.New})
			case had:
				g := goneLog{TopicPartition: kafka.TopicPartition{Topic: t.Old.Name, Partition: p.ID}}
				if t.New == nil && ps.keepDeleted > 0 {
					g.kept = keptOf(before, t.Old, p.ID, p.Old)
				}
				if ps.remove(g.TopicPartition, t.Old.ID, t.New == nil) {
					gone = append(gone, g)
				}
			}
		}
	}
	if ps.unconfirmed.Load() {
		gone = nil // strays, when the image is confirmed
	}
	if err := takeOut(gone); err != nil {
		ps.logger.Error("logs could not be taken away", "partitions", len(gone), "error", err)
	}
	set := ps.newSettings(im)
	ps.throttle(c, set)
	for _, a := range changed {
		set.of(a.topic.Name)
	}
	inParallel(changed, func(a assignment) { ps.apply(a, im, set) })
	ps.releaseHeld(before, im, set)
	ps.tellHomes(c, im)
	ps.reconfigure(c, im, set)
	ps.moveRate.Store(set.layers.Number(moveRateKey))
	ps.moves.signal()
	select {
	case <-ps.published:
	default:
		close(ps.published)
	}
}

// keptOf is what has to be known of a partition to give it back.
func keptOf(im *image.Image, t *image.Topic, id kafka.PartitionID, p *image.Partition) *storage.Kept {
	k := &storage.Kept{
		Topic: t.Name, TopicID: t.ID, Partition: id, Partitions: t.PartitionCount(),
		Replicas: p.Replicas, ISR: p.ISR, LeaderEpoch: p.LeaderEpoch, PartitionEpoch: p.PartitionEpoch,
	}
	if c := im.Config(image.Resource{Type: image.ResourceTopic, Name: t.Name}); c != nil {
		k.Configs = c.Values()
	}
	return k
}

func hosts(p *image.Partition, broker kafka.BrokerID) bool {
	for _, r := range p.Replicas {
		if r == broker {
			return true
		}
	}
	return false
}

// appliers is how many partitions are changed at a time. A new log is made in
// memory; one that is on the disk takes a handful of system calls to be opened, and
// more than a few at a time only queue there.
const appliers = 8

// inParallel calls f for every element and waits for all calls.
func inParallel[T any](all []T, f func(T)) {
	if len(all) == 1 {
		f(all[0])
		return
	}
	var wg sync.WaitGroup
	next := make(chan T)
	for range min(appliers, len(all)) {
		wg.Go(func() {
			for t := range next {
				f(t)
			}
		})
	}
	for _, t := range all {
		next <- t
	}
	close(next)
	wg.Wait()
}

// setStraysAside renames the logs that the image does not have here: of a topic
// that it does not know, or of a partition whose replicas are elsewhere. It also renames the logs
// that are known to belong to an earlier topic of the same name, which openLog would rename one at a time.
func (ps *Partitions) setStraysAside(im *image.Image) {
	assigned := func(tp kafka.TopicPartition) bool {
		topic := im.TopicByName(tp.Topic)
		return topic != nil && topic.Partition(tp.Partition) != nil && hosts(topic.Partition(tp.Partition), ps.self)
	}
	ps.dirs.ForgetUnless(assigned)
	var strays []kafka.TopicPartition
	for _, l := range ps.dirs.All() {
		// A hosted partition is left to openLog, which may be replacing its log concurrently.
		if assigned(l.Partition) && (ps.known(l.Partition) != nil || !ps.dirs.OfAnotherTopic(l, im.TopicByName(l.Partition.Topic).ID)) {
			continue
		}
		ps.logger.Warn("log is of no partition of this broker and is kept aside", "path", l.Path)
		strays = append(strays, l.Partition)
	}
	// One call renames current and future logs, and writes the checkpoints once for all of them.
	if err := ps.dirs.SetAside(strays...); err != nil {
		ps.logger.Error("stray log could not be renamed", "error", err)
	}
}

// remove ends a partition here: its topic was deleted, or its replica moved to
// other brokers. It reports whether its log is to be taken away.
func (ps *Partitions) remove(tp kafka.TopicPartition, id kafka.TopicID, deleted bool) bool {
	p := ps.known(tp)
	if p == nil || p.topicID != id {
		return false
	}
	why := errors.New(errors.NotLeaderOrFollower, "partition %s has left broker %d", tp, ps.self)
	if deleted {
		why = errors.New(errors.UnknownTopicOrPartition, "the topic of partition %s was deleted", tp)
	}
	p.end(why)
	ps.losses.remove(p)
	ps.mu.Lock()
	delete(ps.hosted, tp)
	ps.mu.Unlock()
	return true
}

// end makes a partition answer everybody with why, for good, once no append is
// under way. Who is opening it comes to the end before.
func (p *Partition) end(why error) {
	p.warming.Lock()
	defer p.warming.Unlock()
	p.cold.Store(nil)
	p.stop(why)
}

// stop ends the partition's role and makes it respond to every request with why; warming is held.
func (p *Partition) stop(why error) {
	p.owner.fetchers.assign(p, kafka.NoLeader)
	p.role.Lock()
	defer p.role.Unlock()
	p.owner.moves.drop(p)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.gone, p.leader, p.follower = why, nil, nil
	p.epoch = kafka.NoEpoch // If the partition comes back, it must take its role again even in the same leader epoch.
	p.upset()
}

// apply makes one partition what the image says. It is called for several
// partitions at a time, but not for the same one.
func (ps *Partitions) apply(a assignment, im *image.Image, set *settings) {
	tp, c := a.name(), &cold{a, im, set}
	p := ps.known(tp)
	if p == nil {
		p = &Partition{name: tp, topicID: a.topic.ID, owner: ps, epoch: kafka.NoEpoch, leaderID: kafka.NoLeader}
		p.cold.Store(c)
		if !ps.unconfirmed.Load() {
			_ = ps.takeBack(p) // openLog will not go on without it
		}
		if !ps.dirs.Unopened(tp) {
			p.warm() // a new log costs nothing
		}
		ps.host(p)
		return
	}
	if !p.chill(c) && p.fault() == nil {
		p.assume(a, coreState(a, im, set.of(tp.Topic).minISR))
	}
}

// host adds a partition to those that are here, and has it opened if it is cold.
func (ps *Partitions) host(p *Partition) {
	ps.mu.Lock()
	ps.hosted[p.name] = p
	ps.mu.Unlock()
	if p.cold.Load() == nil {
		return
	}
	select {
	case ps.chilled <- struct{}{}:
	default: // openCold is about to look
	}
}

// openLog finds the partition's log or makes it, in the directory that the image
// names if that is online here. The controllers are told when it is another one.
func (ps *Partitions) openLog(p *Partition, a assignment, im *image.Image, set *settings) error {
	wanted := a.state.Directory(ps.self)
	where := usable(wanted)
	config := set.of(p.name.Topic).log
	unconfirmed := ps.unconfirmed.Load()
	if _, there := ps.dirs.Where(p.name); !there {
		if !core.MayMake(unconfirmed) {
			return errUnconfirmed
		}
		if err := ps.takeBack(p); err != nil {
			return err
		}
	}
	if _, err := ps.dirs.Adopt(p.name, p.topicID, wanted); err != nil {
		return err
	}
	assigned := wanted
	if p.wasRefused { // The assignment to the lost directory is then no evidence of a loss.
		assigned = where
	}
	expected := ps.dirs.Expected(p.name, p.topicID, assigned)
	if _, there := ps.dirs.Where(p.name); !there {
		p.missing(expected)
	}
	l, err := ps.dirs.Create(p.name, p.topicID, config, where)
	if errors.CodeOf(err) == errors.InconsistentTopicID && !unconfirmed {
		p.missing(expected)
		ps.logger.Warn("log is of an earlier topic, or of none, and is kept aside", "partition", p.name, "error", err)
		if err := stderrors.Join(ps.dirs.Stray(p.name), ps.takeBack(p)); err != nil {
			return err
		}
		l, err = ps.dirs.Create(p.name, p.topicID, config, where)
	}
	if err != nil {
		return err
	}
	if loss := l.Loss(); loss != nil {
		ps.losses.set(p, *loss, lossHeld)
	}
	p.log.Store(l)
	ps.journal.read(p.logDirectory())
	if to, moving := ps.resumeMove(p); !moving || to != wanted { // else the controllers know where it is going to be
		ps.reportHome(p, a, im)
	}
	return nil
}

// usable returns the log directory in which to create a replica that the controllers have assigned to a directory.
func usable(assigned kafka.DirectoryID) kafka.DirectoryID {
	if assigned == kafka.DirectoryLost {
		return kafka.DirectoryUnassigned // the directory is gone, and the log with it
	}
	return assigned
}

// reportHome tells the controllers which log directory holds a replica, if the image has a different one.
func (ps *Partitions) reportHome(p *Partition, a assignment, im *image.Image) {
	if dir, ok := ps.dirs.Where(p.name); ok && dir != a.state.Directory(ps.self) && !im.MetadataVersion().Before(image.MV37IV2) {
		ps.homes.assign(p, dir)
	}
}

// takeBack gives a partition the log back that was kept when its topic was deleted, if there is one. Others may count
// on what is in it: in its place no new one is made.
func (ps *Partitions) takeBack(p *Partition) error {
	_, err := ps.dirs.Revive(p.name, p.topicID)
	if err != nil {
		ps.logger.Error("the log of a deleted topic could not be given back", "partition", p.name, "error", err)
	}
	return err
}
