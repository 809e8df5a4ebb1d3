package sim

import (
	"fmt"
	"slices"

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
//	TransactionsEndAsDecided       a producer's transactions do not interleave, and each ends in every log as acknowledged
//	MarkersFollowDecisions         no partition has a marker before the decision is committed
//	ReadCommitted                  read_committed consumers see committed transactions and no others
//	CommittedRecordsAreSetAside    a follower truncates committed records only after it has made a durable copy
//	NoFalseAlarm                   no broker reports lost records if none are lost
//	MetadataLogMatching            every node has the same metadata at the same offset
//	LogMatching                    below the high watermark, replicas are identical and can look up every record
type oracle struct {
	logs    map[kafka.TopicPartition]*committedLog
	leaders map[leaderKey]kafka.BrokerID
	claims  map[kafka.LeaderEpoch]kafka.NodeID
	images  map[kafka.Offset][32]byte
	latest  *image.Image
}

type leaderKey struct {
	name  kafka.TopicPartition
	epoch kafka.LeaderEpoch
}

// committedLog holds everything that was ever committed in a partition.
type committedLog struct {
	batches []entry
	end     kafka.Offset
	next    map[kafka.ProducerID]int32
	// lostBatches holds the batches that were committed and then lost on every disk or given up by the operator.
	lostBatches []entry
	// givenUpIn is the leader epoch in which the operator last gave up a replica.
	givenUpIn kafka.LeaderEpoch
}

// entry is a committed batch.
type entry struct {
	base, end kafka.Offset
	epoch     kafka.LeaderEpoch
	producer  kafka.ProducerID
	sequence  int32
	crc       uint32
	stamp     stamp
}

func (e entry) String() string {
	return fmt.Sprintf("offsets %d to %d of epoch %d by producer %d from sequence %d%v",
		e.base, e.end-1, e.epoch, e.producer, e.sequence, e.stamp)
}

func newOracle() oracle {
	t := oracle{
		logs: map[kafka.TopicPartition]*committedLog{}, leaders: map[leaderKey]kafka.BrokerID{},
		claims: map[kafka.LeaderEpoch]kafka.NodeID{}, images: map[kafka.Offset][32]byte{},
	}
	for _, name := range allPartitions() {
		t.logs[name] = &committedLog{next: map[kafka.ProducerID]int32{}}
	}
	return t
}

// claimed records which controller leads an epoch of the metadata log.
func (t *oracle) claimed(w *World, epoch kafka.LeaderEpoch, by kafka.NodeID) {
	if before, ok := t.claims[epoch]; ok && before != by {
		w.fail("OneControllerInAnEpoch", "epoch %d of the metadata log was claimed by controller %d after controller %d", epoch, by, before)
	}
	t.claims[epoch] = by
}

func entryOf(v batch.View) entry {
	return entry{v.BaseOffset(), v.EndOffset(), v.Epoch(), v.ProducerID(), v.BaseSequence(), v.CRC(), stampOf(v)}
}

// committed records the new batches below a leader's high watermark, after comparing the last batch that is already known.
func (t *oracle) committed(p *partition) {
	known, hw := t.logs[p.name], p.log.HighWatermark()
	if p.onAbandonedBranch() {
		p.markLostBelow(hw)
		return
	}
	if hw <= known.end {
		return
	}
	from := known.end
	if n := len(known.batches); n > 0 {
		from = known.batches[n-1].base
	}
	t.compare(p, from, hw)
}

// compare compares a range of a replica with the committed log and records any new batches. from must be at a batch boundary.
func (t *oracle) compare(p *partition, from, upTo kafka.Offset) {
	w, known := p.b.w, t.logs[p.name]
	i := len(known.batches)
	for i > 0 && known.batches[i-1].base >= from {
		i--
	}
	for from < upTo {
		data := p.read(from, upTo, 1<<20)
		if len(data) == 0 {
			w.fail("ConsistentRead", "broker %d returned no records of %s at offset %d, below its high watermark %d", p.b.id, p.name, from, upTo)
		}
		for v, err := range batch.All(data) {
			if err == nil {
				err = v.CheckCRC()
			}
			if err != nil {
				w.fail("ConsistentRead", "broker %d returned a corrupt batch of %s at offset %d: %v", p.b.id, p.name, from, err)
			}
			if from = v.EndOffset(); from > upTo {
				break
			}
			switch e := entryOf(v); {
			case i == len(known.batches):
				if p.name == transactionsPartition {
					w.transactions.ledger.decide(v)
				}
				t.add(w, p, known, e)
			case known.batches[i] != e:
				w.fail("ConsistentRead", "broker %d has a different batch in %s: got %v, but %v was committed", p.b.id, p.name, e, known.batches[i])
			}
			i++
		}
	}
}

// findAll looks up every committed batch by its offset, as a consumer that starts there would.
func (t *oracle) findAll(p *partition) {
	for _, e := range t.logs[p.name].batches {
		if v, _, err := batch.Next(p.read(e.base, e.end, 1)); err != nil || entryOf(v) != e {
			p.b.w.fail("LogMatching", "broker %d failed to look up %v in %s: %v", p.b.id, e, p.name, err)
		}
	}
}

// add records a committed batch.
func (t *oracle) add(w *World, p *partition, known *committedLog, e entry) {
	if e.base != known.end {
		w.fail("ConsistentRead", "broker %d has a gap in %s: got %v after offset %d", p.b.id, p.name, e, known.end)
	}
	if e.stamp != (stamp{}) {
		w.transactions.ledger.add(w, p.name, e)
	} else if want := known.next[e.producer]; e.producer >= 0 && e.sequence != want {
		w.fail("Idempotence", "%s has %v, but the next sequence is %d", p.name, e, want)
	}
	known.next[e.producer] += int32(e.end - e.base)
	known.batches, known.end = append(known.batches, e), e.end
	t.candidates(w, p.name)
}

// candidates checks the replicas that could be elected now. A broker that is down or whose registration is stale may lack records, because the
// controllers learn of its restart before they elect it.
func (t *oracle) candidates(w *World, name kafka.TopicPartition) {
	state := partitionIn(t.latest, name)
	for _, id := range slices.Concat(state.ISR, state.ELR) {
		b, known := w.brokers[id], t.latest.Broker(id)
		if p := b.partition(name); p != nil && b.up && known != nil && known.Epoch == b.epoch && p.log.LogEnd() < t.logs[name].end {
			w.fail("LeaderCandidateCompleteness", "broker %d in ISR %v or ELR %v has %s up to offset %d, but offset %d is committed; %s",
				id, state.ISR, state.ELR, name, p.log.LogEnd(), t.logs[name].end, w.describe())
		}
	}
}

// elected checks a broker that becomes the leader.
func (t *oracle) elected(p *partition, epoch kafka.LeaderEpoch) {
	w, key := p.b.w, leaderKey{p.name, epoch}
	if was, ok := t.leaders[key]; ok && was != p.b.id {
		w.fail("NeverTwoLeadersInOneEpoch", "brokers %d and %d both lead %s in epoch %d", was, p.b.id, p.name, epoch)
	}
	t.leaders[key] = p.b.id
	known, end := t.logs[p.name], p.log.LogEnd()
	switch {
	case p.onAbandonedBranch():
	case p.deposed():
		// This is a zombie leader of an old epoch, without followers. It can expose only the records below its high watermark, so the rest of its log does
		// not matter.
		t.compare(p, 0, min(known.end, p.log.HighWatermark()))
	case end < known.end:
		w.fail("LeaderCompleteness", "broker %d leads %s in epoch %d with log end offset %d, but offset %d is committed",
			p.b.id, p.name, epoch, end, known.end)
	default:
		t.compare(p, 0, known.end)
		t.committed(p) // a replica that the operator had given up can return in time, with the records that counted as lost
	}
}

// acknowledged checks an acknowledgement that a producer received.
func (t *oracle) acknowledged(w *World, name kafka.TopicPartition, at kafka.Offset, id kafka.ProducerID, sequence, count int32) {
	for _, e := range t.logs[name].batches {
		if e.base == at {
			if e.producer != id || e.sequence != sequence || e.end != at+kafka.Offset(count) {
				w.fail("NoCommittedRecordLostGlobally", "producer %d got an acknowledgement for sequence %d of %s at offset %d, but the committed batch is %v", id,
					sequence, name, at, e)
			}
			return
		}
	}
	w.fail("NoCommittedRecordLostGlobally", "producer %d got an acknowledgement for sequence %d of %s at offset %d, which is not committed",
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
			if partitionIn(im, name) != nil {
				t.candidates(w, name)
			}
		}
		w.power.observe(im, w.brokers[:])
	}
	if at%7 != 0 {
		return // hashing scans the whole image, so check only some offsets
	}
	h := im.Hash()
	if was, ok := t.images[at]; ok && was != h {
		w.fail("MetadataLogMatching", "two nodes have different metadata at offset %d", at)
	}
	t.images[at] = h
}

// checkJoined checks that no fenced or shutting-down broker joins an ISR.
func checkJoined(w *World, was, is *image.Image) {
	for _, name := range allPartitions() {
		now, old := partitionIn(is, name), partitionIn(was, name)
		if now == nil || old == nil || now.PartitionEpoch != old.PartitionEpoch+1 || now.LeaderEpoch != old.LeaderEpoch {
			continue // an election, or more than one step
		}
		for _, id := range now.ISR {
			if b := was.Broker(id); !slices.Contains(old.ISR, id) && !b.Active() && !is.Broker(id).Active() {
				w.fail("OnlyActiveReplicasJoin", "broker %d joined ISR %v of %s while it was fenced or shutting down", id, now.ISR, name)
			}
		}
	}
}

// checkLeaders checks that no fenced broker is a leader. Brokers and clients would wait for a leader that is gone, and a new active controller would
// not know that an election is outstanding.
func checkLeaders(w *World, im *image.Image) {
	for _, name := range allPartitions() {
		p := partitionIn(im, name)
		if p == nil || p.Leader == kafka.NoLeader {
			continue
		}
		if b := im.Broker(p.Leader); b == nil || b.Fenced && !w.electedByRecovery(name, p) {
			w.fail("NoFencedLeader", "fenced broker %d leads %s at metadata offset %d", p.Leader, name, im.At().Offset)
		}
	}
}

// electedByRecovery reports whether a quorum recovery made a fenced broker the leader of a partition because it had the longest log, and no other replica has
// joined the ISR since.
func (w *World) electedByRecovery(name kafka.TopicPartition, p *image.Partition) bool {
	if w.quorum == nil || w.quorum.origin == nil || len(p.ISR) > 1 {
		return false
	}
	first := partitionIn(w.quorum.origin.Image, name)
	return first != nil && first.LeaderEpoch == p.LeaderEpoch && w.quorum.origin.Image.Broker(first.Leader).Fenced
}

// traceChanges adds partition state changes to the trace.
func traceChanges(w *World, was, is *image.Image) {
	for _, name := range allPartitions() {
		now := partitionIn(is, name)
		if old := partitionIn(was, name); now == nil || old != nil && old.PartitionEpoch == now.PartitionEpoch &&
			minISROf(was, name.Topic) == minISROf(is, name.Topic) {
			continue
		}
		countAddedReplica(w, partitionIn(was, name), now)
		w.tracef("controllers: %s is led by %d in epoch %d.%d, ISR %v, ELR %v, last known %v, min ISR %d, at offset %d",
			name, now.Leader, now.LeaderEpoch,
			now.PartitionEpoch, now.ISR, now.ELR, now.LastKnownELR, minISROf(is, name.Topic), is.At().Offset)
	}
}

func partitionIn(im *image.Image, name kafka.TopicPartition) *image.Partition {
	if im == nil || im.TopicByName(name.Topic) == nil {
		return nil
	}
	return im.TopicByName(name.Topic).Partition(name.Partition)
}
