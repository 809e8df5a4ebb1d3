package cluster

import (
	"slices"

	"kvorum/integration/sim/internal/history"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/protocol/batch"
)

// oracle checks the invariants. It is deliberately slow and simple. It uses only the records that leaders expose below their high watermarks and the
// responses that producers received, and knows nothing about how either was produced.
//
// Invariants are named as in the public TLA+ models where one exists:
//
//	ConsistentRead                 every later leader has what a leader exposed below its high watermark
//	LeaderCompleteness             a new leader has all committed records
//	LeaderCandidateCompleteness    so does every replica in the controllers' ISR or ELR
//	NeverTwoLeadersInOneEpoch      a partition has one leader per leader epoch
//	OneControllerInAnEpoch         each epoch of the metadata log is claimed by one controller
//	NoCommittedRecordLostGlobally  an acknowledged batch is committed at the acknowledged offset
//	OnlyActiveReplicasJoin         a replica that joins an ISR is neither fenced nor shutting down
//	ProofOfDeath                   a broker that is fenced before its session expires has refused two connections
//	NoFencedLeader                 a fenced broker leads no partition
//	UncleanElectionsWait           elections that may lose data wait for the sessions of brokers presumed dead
//	NoLivingBrokerIsReplaced       a second process cannot take the ID of a broker that is heartbeating
//	Idempotence                    no producer sequence number is committed twice or skipped
//	CommittedRecordsAreSetAside    a follower truncates committed records only after it has made a durable copy
//	NoFalseAlarm                   no broker reports lost records if none are lost
//	MetadataLogMatching            every node has the same metadata at the same offset
//	LogMatching                    below the high watermark, replicas are identical and can look up every record
type oracle struct {
	logs    map[kafka.TopicPartition]*history.Log
	leaders map[leaderKey]kafka.BrokerID
	claims  map[kafka.LeaderEpoch]kafka.NodeID
	images  map[kafka.Offset][32]byte
	latest  *image.Image
	// givenUpIn holds the leader epoch in which the operator last gave up a replica of each partition.
	givenUpIn map[kafka.TopicPartition]kafka.LeaderEpoch
}

type leaderKey struct {
	name  kafka.TopicPartition
	epoch kafka.LeaderEpoch
}

func newOracle() oracle {
	t := oracle{
		logs: map[kafka.TopicPartition]*history.Log{}, leaders: map[leaderKey]kafka.BrokerID{},
		claims: map[kafka.LeaderEpoch]kafka.NodeID{}, images: map[kafka.Offset][32]byte{}, givenUpIn: map[kafka.TopicPartition]kafka.LeaderEpoch{},
	}
	for _, name := range allPartitions() {
		t.logs[name] = history.NewLog()
	}
	return t
}

// Committed returns the history of a partition. Workloads must not modify it.
func (w *World) Committed(name kafka.TopicPartition) *history.Log { return w.oracle.logs[name] }

// Latest returns the latest committed metadata image, or nil if there is none yet.
func (w *World) Latest() *image.Image { return w.oracle.latest }

// Elections returns the number of leader epochs, over all partitions, in which a broker has started to lead.
func (w *World) Elections() int { return len(w.oracle.leaders) }

// CheckReplica checks that a replica holds the entire history of its partition, except for what was rightly removed.
func (w *World) CheckReplica(p *Replica) {
	if w.deletions != nil {
		p.Broker.lacksBelow[p.Name] = w.onlyLeftBelow(p.Name)
		p.audit()
		return
	}
	w.oracle.compare(p, 0, w.Committed(p.Name).End)
	w.oracle.findAll(p)
}

// claimed records which controller leads an epoch of the metadata log.
func (t *oracle) claimed(w *World, epoch kafka.LeaderEpoch, by kafka.NodeID) {
	if before, ok := t.claims[epoch]; ok && before != by {
		w.Failf("OneControllerInAnEpoch", "epoch %d of the metadata log was claimed by controller %d after controller %d", epoch, by, before)
	}
	t.claims[epoch] = by
}

// committed records the new batches below a leader's high watermark, after comparing the last batch that is already known.
func (t *oracle) committed(p *Replica) {
	known, hw := t.logs[p.Name], p.Log.HighWatermark()
	if p.OnAbandonedBranch() {
		p.markLostBelow(hw)
		return
	}
	if hw <= known.End {
		return
	}
	from := known.End
	if n := len(known.Batches); n > 0 && p.w.deletions == nil {
		from = known.Batches[n-1].Base
	}
	t.compare(p, from, hw)
}

// compare compares a range of a replica with the committed log and records any new batches. from must be at a batch boundary.
func (t *oracle) compare(p *Replica, from, upTo kafka.Offset) {
	w, known := p.w, t.logs[p.Name]
	i := len(known.Batches)
	for i > 0 && known.Batches[i-1].Base >= from {
		i--
	}
	for from < upTo {
		data := p.Read(from, upTo, 1<<20)
		if len(data) == 0 {
			w.Failf("ConsistentRead", "broker %d returned no records of %s at offset %d, below its high watermark %d", p.Broker.ID, p.Name, from, upTo)
		}
		for v, err := range batch.All(data) {
			if err == nil {
				err = v.CheckCRC()
			}
			if err != nil {
				w.Failf("ConsistentRead", "broker %d returned a corrupt batch of %s at offset %d: %v", p.Broker.ID, p.Name, from, err)
			}
			if from = v.EndOffset(); from > upTo {
				break
			}
			switch e := history.BatchOf(v); {
			case i == len(known.Batches):
				t.add(w, p, known, v, e)
			case known.Batches[i] != e:
				w.Failf("ConsistentRead", "broker %d has a different batch in %s: got %v, but %v was committed", p.Broker.ID, p.Name, e, known.Batches[i])
			}
			i++
		}
	}
}

// findAll looks up every committed batch by its offset, as a consumer that starts there would.
func (t *oracle) findAll(p *Replica) {
	for _, e := range t.logs[p.Name].Batches {
		if v, _, err := batch.Next(p.Read(e.Base, e.End, 1)); err != nil || history.BatchOf(v) != e {
			p.w.Failf("LogMatching", "broker %d failed to look up %v in %s: %v", p.Broker.ID, e, p.Name, err)
		}
	}
}

// add records a committed batch.
func (t *oracle) add(w *World, p *Replica, known *history.Log, v batch.View, e history.Batch) {
	if e.Base != known.End {
		w.Failf("ConsistentRead", "broker %d has a gap in %s: got %v after offset %d", p.Broker.ID, p.Name, e, known.End)
	}
	if w.deletions != nil {
		w.deletions.Commit(p.Name, v)
	} else {
		w.workloads.BatchCommitted(p.Name, v, e)
	}
	if want := known.NextSequence(e.Producer); e.Stamp == (history.Stamp{}) && e.Producer >= 0 && e.Sequence != want {
		w.Failf("Idempotence", "%s has %v, but the next sequence is %d", p.Name, e, want)
	}
	known.Append(e)
	t.candidates(w, p.Name)
}

// candidates checks the replicas that could be elected now. A broker that is down or whose registration is stale may lack records, because the
// controllers learn of its restart before they elect it.
func (t *oracle) candidates(w *World, name kafka.TopicPartition) {
	state := PartitionIn(t.latest, name)
	for _, id := range slices.Concat(state.ISR, state.ELR) {
		b, known := w.Brokers[id], t.latest.Broker(id)
		if p := b.Replica(name); p != nil && b.Up && known != nil && known.Epoch == b.epoch && p.Log.LogEnd() < t.logs[name].End {
			w.Failf("LeaderCandidateCompleteness", "broker %d in ISR %v or ELR %v has %s up to offset %d, but offset %d is committed; %s",
				id, state.ISR, state.ELR, name, p.Log.LogEnd(), t.logs[name].End, w.Describe())
		}
	}
}

// elected checks a broker that becomes the leader.
func (t *oracle) elected(p *Replica, epoch kafka.LeaderEpoch) {
	w, key := p.w, leaderKey{p.Name, epoch}
	if was, ok := t.leaders[key]; ok && was != p.Broker.ID {
		w.Failf("NeverTwoLeadersInOneEpoch", "brokers %d and %d both lead %s in epoch %d", was, p.Broker.ID, p.Name, epoch)
	}
	t.leaders[key] = p.Broker.ID
	known, end := t.logs[p.Name], p.Log.LogEnd()
	switch {
	case p.OnAbandonedBranch():
	case w.deletions != nil && (p.Deposed() || end >= known.End):
		p.audit()
	case p.Deposed():
		// This is a zombie leader of an old epoch, without followers. It can expose only the records below its high watermark, so the rest of its log does
		// not matter.
		t.compare(p, 0, min(known.End, p.Log.HighWatermark()))
	case end < known.End:
		w.Failf("LeaderCompleteness", "broker %d leads %s in epoch %d with log end offset %d, but offset %d is committed",
			p.Broker.ID, p.Name, epoch, end, known.End)
	default:
		t.compare(p, 0, known.End)
		t.committed(p) // a replica that the operator had given up can return in time, with the records that counted as lost
	}
}

// CheckAcknowledged checks an acknowledgement that a producer received.
func (w *World) CheckAcknowledged(name kafka.TopicPartition, at kafka.Offset, id kafka.ProducerID, sequence, count int32) {
	for _, e := range w.Committed(name).Batches {
		if e.Base == at {
			if e.Producer != id || e.Sequence != sequence || e.End != at+kafka.Offset(count) {
				w.Failf("NoCommittedRecordLostGlobally", "producer %d got an acknowledgement for sequence %d of %s at offset %d, but the committed batch is %v", id,
					sequence, name, at, e)
			}
			return
		}
	}
	w.Failf("NoCommittedRecordLostGlobally", "producer %d got an acknowledgement for sequence %d of %s at offset %d, which is not committed",
		id, sequence, name, at)
}

// committedImage records a committed image from a controller or a broker. All nodes must have the same image at the same offset.
func (t *oracle) committedImage(w *World, im *image.Image) {
	at := im.At().Offset
	if t.latest == nil || at > t.latest.At().Offset {
		traceChanges(w, t.latest, im)
		checkJoined(w, t.latest, im)
		checkLeaders(w, im)
		t.latest = im
		for _, name := range allPartitions() {
			if PartitionIn(im, name) != nil {
				t.candidates(w, name)
			}
		}
		w.power.observe(im, w.Brokers[:])
	}
	if at%7 != 0 {
		return // hashing scans the whole image, so check only some offsets
	}
	h := im.Hash()
	if was, ok := t.images[at]; ok && was != h {
		w.Failf("MetadataLogMatching", "two nodes have different metadata at offset %d", at)
	}
	t.images[at] = h
}

// checkJoined checks that no fenced or shutting-down broker joins an ISR.
func checkJoined(w *World, was, is *image.Image) {
	for _, name := range allPartitions() {
		now, old := PartitionIn(is, name), PartitionIn(was, name)
		if now == nil || old == nil || now.PartitionEpoch != old.PartitionEpoch+1 || now.LeaderEpoch != old.LeaderEpoch {
			continue // an election, or more than one step
		}
		for _, id := range now.ISR {
			if b := was.Broker(id); !slices.Contains(old.ISR, id) && !b.Active() && !is.Broker(id).Active() {
				w.Failf("OnlyActiveReplicasJoin", "broker %d joined ISR %v of %s while it was fenced or shutting down", id, now.ISR, name)
			}
		}
	}
}

// checkLeaders checks that no fenced broker is a leader. Brokers and clients would wait for a leader that is gone, and a new active controller would
// not know that an election is outstanding.
func checkLeaders(w *World, im *image.Image) {
	for _, name := range allPartitions() {
		p := PartitionIn(im, name)
		if p == nil || p.Leader == kafka.NoLeader {
			continue
		}
		if b := im.Broker(p.Leader); b == nil || b.Fenced && !w.electedByRecovery(name, p) {
			w.Failf("NoFencedLeader", "fenced broker %d leads %s at metadata offset %d", p.Leader, name, im.At().Offset)
		}
	}
}

// electedByRecovery reports whether a quorum recovery made a fenced broker the leader of a partition because it had the longest log, and no other replica has
// joined the ISR since.
func (w *World) electedByRecovery(name kafka.TopicPartition, p *image.Partition) bool {
	if w.quorum == nil || w.quorum.origin == nil || len(p.ISR) > 1 {
		return false
	}
	first := PartitionIn(w.quorum.origin.Image, name)
	return first != nil && first.LeaderEpoch == p.LeaderEpoch && w.quorum.origin.Image.Broker(first.Leader).Fenced
}

// traceChanges adds partition state changes to the trace.
func traceChanges(w *World, was, is *image.Image) {
	for _, name := range allPartitions() {
		now := PartitionIn(is, name)
		if old := PartitionIn(was, name); now == nil || old != nil && old.PartitionEpoch == now.PartitionEpoch &&
			minISROf(was, name.Topic) == minISROf(is, name.Topic) {
			continue
		}
		countAddedReplica(w, PartitionIn(was, name), now)
		w.Tracef("controllers: %s is led by %d in epoch %d.%d, ISR %v, ELR %v, last known %v, min ISR %d, at offset %d",
			name, now.Leader, now.LeaderEpoch,
			now.PartitionEpoch, now.ISR, now.ELR, now.LastKnownELR, minISROf(is, name.Topic), is.At().Offset)
	}
}
