package cluster

import (
	"slices"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
)

// ForkAfterDeletion loses the end of every partition in an unclean election, after its records were deleted on request. The new leader writes other
// records at the deleted offsets, and the returning replicas must not delete those. runUntil runs the cluster without faults until a condition holds.
func (w *World) ForkAfterDeletion(runUntil func(what string, done func() bool)) {
	d, n := w.deletions, w.Plan.Deletion.Faulty
	witness, behind, deleting := w.Brokers[n], w.Brokers[(n+1)%BrokerCount], w.Brokers[(n+2)%BrokerCount]
	everywhere := func(what string, holds func(kafka.TopicPartition) bool) {
		runUntil(what, func() bool {
			return !slices.ContainsFunc(DataPartitions(), func(name kafka.TopicPartition) bool { return !holds(name) })
		})
	}
	commitMore := func(ends map[kafka.TopicPartition]kafka.Offset) {
		everywhere("committed records", func(name kafka.TopicPartition) bool { return w.Committed(name).End > ends[name]+10 })
	}
	leadsAlone := func(b *Broker) {
		everywhere("a sole leader", func(name kafka.TopicPartition) bool {
			p := b.Replica(name)
			return p != nil && p.Leader != nil && !p.Deposed() && len(p.Leader.ISR()) == 1
		})
	}

	commitMore(nil)
	runUntil("all brokers to be in sync", w.AllInSync)
	behind.kill()
	commitMore(w.committedEnds())
	for { // The deleting broker may happen to leave an ISR just before the witness stops.
		everywhere("two in-sync replicas", func(name kafka.TopicPartition) bool {
			isr := PartitionIn(w.Latest(), name).ISR
			return len(isr) == 2 && !slices.Contains(isr, behind.ID)
		})
		witness.kill()
		runUntil("the fencing of the witness", func() bool { return w.Latest().Broker(witness.ID).Fenced })
		if !slices.ContainsFunc(DataPartitions(), func(name kafka.TopicPartition) bool { return PartitionIn(w.Latest(), name).Leader != deleting.ID }) {
			break
		}
		witness.start()
	}
	leadsAlone(deleting)
	commitMore(w.committedEnds())

	// The witness learns of the request by restarting its log. If no record follows, it has no leader epoch by which the next leader could see the fork.
	d.quiet = w.Seed%8 != 7
	deleted := w.committedEnds()
	for _, name := range DataPartitions() {
		deleting.Replica(name).deleteRecords(deleted[name])
	}
	witness.start()
	everywhere("the witness to learn of the request", func(name kafka.TopicPartition) bool {
		p := witness.Replica(name)
		return p != nil && p.Log.LogStart() >= deleted[name]
	})
	for _, b := range []*Broker{witness, deleting} { // A stopped broker that won an election would commit its branch when it returns.
		b.kill()
		runUntil("the fencing of a stopped broker", func() bool { return w.Latest().Broker(b.ID).Fenced })
	}
	d.quiet = false

	w.markLostOnAllDisks([]*Broker{behind})
	for _, name := range DataPartitions() {
		fork := w.Committed(name).End
		d.Truncate(name, fork)
		d.forks[name], deleting.requested[name] = fork, min(fork, deleted[name])
		w.oracle.givenUpIn[name] = PartitionIn(w.Latest(), name).LeaderEpoch + 1
		witness.excuse(name, deleted[name])
		deleting.excuse(name, deleted[name])
	}
	runUntil("unclean elections", w.configureTopics("unclean.leader.election.enable", "true"))
	behind.start()
	leadsAlone(behind)
	runUntil("clean elections", w.configureTopics("unclean.leader.election.enable", "false"))
	commitMore(deleted)
	w.Event("deleted offsets reused after an unclean election")
	witness.start()
	deleting.start()
	runUntil("a min ISR of 2", w.configureTopics("min.insync.replicas", "2"))
	runUntil("recovery from the fork", w.AllInSync)
	d.forking = false
}

func (w *World) committedEnds() map[kafka.TopicPartition]kafka.Offset {
	ends := map[kafka.TopicPartition]kafka.Offset{}
	for _, name := range DataPartitions() {
		ends[name] = w.Committed(name).End
	}
	return ends
}

// configureTopics returns a function to poll, which sets a config of both topics and reports whether the change is committed.
func (w *World) configureTopics(name, value string) (poll func() bool) {
	return func() bool {
		done := true
		for _, topic := range topics {
			if is, _ := w.Latest().ConfigValue(image.Resource{Type: image.ResourceTopic, Name: topic}, name); is != value {
				if done = false; w.Step%512 == 0 {
					w.alterTopic(topic, name, value)
				}
			}
		}
		return done
	}
}

// MayProduce reports whether a producer may start a batch. Transactions wait for the end of ForkAfterDeletion, which would lose their markers.
func (w *World) MayProduce(transactional bool) bool {
	return !w.Healing && !w.deletions.quiet && !(transactional && w.deletions.forking)
}

// hasLostBranch reports whether a replica still has offsets that ForkAfterDeletion has given to other records.
func (p *Replica) hasLostBranch() bool {
	fork, forked := p.w.deletions.forks[p.Name]
	return forked && p.w.deletions.forking && p.Log.LogEnd() > fork && p.Log.Epochs().Latest() < p.w.oracle.givenUpIn[p.Name]
}
