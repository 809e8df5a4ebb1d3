package ledger

import (
	"maps"
	"slices"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/statetable"
	"kvorum/protocol/loss"
)

// tail is the evidence of one replica. It lasts until the replica is in sync or is elected, because opening a log removes the evidence from its files.
type tail struct {
	Topic     kafka.TopicID     `json:"topic_id"`
	Partition kafka.PartitionID `json:"partition"`
	loss.Tail
	// Followed is true if another replica has led since the loss.
	Followed bool `json:"followed,omitempty"`

	// reported is true if a controller that records losses has received the evidence since the partition last had a leader.
	reported bool
}

// NoteTail adds evidence that a replica has lost records at its end. It is durable after the next Save.
func (l *Ledger) NoteTail(p statetable.Partition, evidence loss.Tail) {
	defer l.changed()
	l.mu.Lock()
	defer l.mu.Unlock()
	if old, known := l.tails[p]; known {
		evidence = evidence.Merge(old.Tail)
	}
	l.tails[p] = tail{Topic: p.Topic, Partition: p.Partition, Tail: evidence}
}

// RemoveTails forgets the evidence of the partitions for which obsolete returns true. obsolete must not call the Ledger.
func (l *Ledger) RemoveTails(obsolete func(statetable.Partition) bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	before := len(l.tails)
	if maps.DeleteFunc(l.tails, func(p statetable.Partition, _ tail) bool { return obsolete(p) }); len(l.tails) < before {
		l.changed()
	}
}

// RefuteTail forgets the evidence of a replica whose directory an operator has put back: the log was opened with the same manifest, and has the same end.
func (l *Ledger) RefuteTail(p statetable.Partition, opened loss.ManifestEdit, end kafka.Offset) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.refuteTail(p, opened, end)
}

func (l *Ledger) refuteTail(p statetable.Partition, opened loss.ManifestEdit, end kafka.Offset) {
	switch t := l.tails[p]; {
	case opened.ID == 0 || opened.ID != t.Manifest.ID:
	case opened.Sequence < t.Manifest.Sequence: // The broker's own edits would let this older copy reach the sequence number.
		t.Manifest = loss.ManifestEdit{}
		l.tails[p] = t
		l.changed()
	case end == t.Flushed && end >= t.Committed:
		delete(l.tails, p)
		l.changed()
	}
}

// ReportTail returns a replica's evidence for a log report, or nil. recorded is true if the receiver records the loss that its election causes.
func (l *Ledger) ReportTail(p statetable.Partition, recorded bool) *loss.Tail {
	l.mu.Lock()
	defer l.mu.Unlock()
	t, ok := l.tails[p]
	if !ok {
		return nil
	}
	t.reported = t.reported || recorded
	l.tails[p] = t
	return &t.Tail
}

// Observe advances a replica's evidence when its broker applies a partition's state. If the replica is elected by a controller that has not seen the
// evidence, Observe keeps the loss itself. elected is that loss, without its end offset. The loss of an incomplete log covers its end too, so such a log
// has a lost tail only if it is shorter than its checkpoint. A complete log can first refute the evidence, as in RefuteTail.
func (l *Ledger) Observe(self kafka.BrokerID, state *image.Partition, elected loss.Loss, opened loss.ManifestEdit, incomplete bool) {
	p := statetable.Partition{Topic: elected.TopicID, Partition: elected.Partition}
	l.mu.Lock()
	defer l.mu.Unlock()
	if !incomplete {
		l.refuteTail(p, opened, elected.From)
	}
	t, ok := l.tails[p]
	if !ok || state.Leader == kafka.NoLeader {
		return
	}
	defer l.changed()
	if !slices.Contains(state.ISR, self) {
		// The election of that leader has settled the lost offsets, which may since have been given to other records.
		l.tails[p] = tail{Topic: p.Topic, Partition: p.Partition, Tail: loss.UnknownTail, Followed: true}
		return
	}
	delete(l.tails, p)
	// A follower can join the ISR and be elected within one image, and has then lost nothing.
	if state.Leader == self && !t.reported && (!t.Followed || state.Recovery == image.Recovering) {
		if t.Committed > elected.From {
			elected.To = t.Committed
		} else if incomplete {
			return
		}
		elected.LeaderEpoch = state.LeaderEpoch - 1
		l.merge(elected)
	}
}
