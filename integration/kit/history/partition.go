package history

import (
	"slices"
	"time"
)

// Partition holds the records that were sent to one partition.
type Partition struct {
	Index int32

	model *Model
	topic *Topic
	name  string

	byID     map[ID]*write
	byOffset map[Offset]*write
	byKey    map[string][]*write
	// unplacedBytes is the size of the records with unknown offsets, which may be anywhere in the log.
	unplacedBytes int64
	// end follows the last known offset.
	end Offset
	// The records below deletable may be deleted, and those below deleted must be.
	deletable, deleted Offset
	// gapEnd follows the last record that a mirror was allowed to skip.
	gapEnd Offset
}

// String returns the name, as topic-partition.
func (p *Partition) String() string { return p.name }

// Sending must be called before a record is sent. It returns the ID that the record must carry. The transaction may be nil.
func (p *Partition) Sending(r Record, by *Producer, in *Transaction) ID {
	p.model.mu.Lock()
	defer p.model.mu.Unlock()
	p.model.lastID++
	w := &write{content: contentOf(r), id: p.model.lastID, offset: unknownOffset, producer: by, transaction: in}
	p.byID[w.id], p.byKey[w.key] = w, append(p.byKey[w.key], w)
	p.unplacedBytes += w.size
	return w.id
}

// Acknowledged reports the offset that a producer has received with acks=all.
func (p *Partition) Acknowledged(id ID, at Offset) {
	p.model.mu.Lock()
	defer p.model.mu.Unlock()
	p.place("the acknowledgment", p.byID[id], at)
}

// place fixes the offset of a record forever.
func (p *Partition) place(witness string, w *write, at Offset) {
	switch other := p.byOffset[at]; {
	case other == w:
	case at < 0:
		p.model.fail(Lost, "%s: %s has no offset for %v", p, witness, w)
	case other != nil:
		p.model.fail(Lost, "%s: %s has %v in the place of %v", p, witness, w, other)
	case w.offset != unknownOffset:
		p.model.fail(Duplicated, "%s: %s has %v at offset %d", p, witness, w, at)
	default:
		w.offset, p.byOffset[at], p.end = at, w, max(p.end, at+1)
		p.unplacedBytes -= w.size
	}
}

// End returns the offset after the last record that was acknowledged or read.
func (p *Partition) End() Offset {
	p.model.mu.Lock()
	defer p.model.mu.Unlock()
	return p.end
}

// EndAt returns an offset from which all known records were sent after a time.
func (p *Partition) EndAt(t time.Time) Offset {
	p.model.mu.Lock()
	defer p.model.mu.Unlock()
	for at := p.end - 1; at >= 0; at-- {
		if w := p.byOffset[at]; w != nil && !w.sent().After(t) {
			return at + 1
		}
	}
	return 0
}

// SentAfter reports whether the record at an offset is known, and was sent after a time.
func (p *Partition) SentAfter(at Offset, t time.Time) bool {
	p.model.mu.Lock()
	defer p.model.mu.Unlock()
	return p.byOffset[at] != nil && p.byOffset[at].sent().After(t)
}

// Trimming must be called before a DeleteRecords request is sent.
func (p *Partition) Trimming(before Offset) {
	p.model.mu.Lock()
	defer p.model.mu.Unlock()
	p.deletable = max(p.deletable, before)
}

// Trimmed reports that the request was acknowledged.
func (p *Partition) Trimmed(before Offset) {
	p.model.mu.Lock()
	defer p.model.mu.Unlock()
	p.deleted = max(p.deleted, before)
}

func (p *Partition) expireBeyond(limit int64) {
	at := p.end
	for later := p.unplacedBytes; at > p.deletable && later < limit; {
		at--
		if w := p.byOffset[at]; w != nil {
			later += w.size
		}
	}
	p.deletable = max(p.deletable, at)
}

// expired reports whether retention or a request allows the log start offset to pass a record.
func (p *Partition) expired(w *write) bool {
	return w.offset < p.deletable || !w.sent().After(p.topic.expired)
}

// compactable reports whether compaction may have removed a record.
func (p *Partition) compactable(w *write, now time.Time) bool {
	return p.topic.tombstones > 0 && (w.maybeUnmirrored || p.superseded(w) || w.tombstone && now.Sub(w.sent()) >= p.topic.tombstones)
}

// superseded reports whether the log may have a later, committed record with the same key.
func (p *Partition) superseded(w *write) bool {
	return slices.ContainsFunc(p.byKey[w.key], func(other *write) bool {
		mayFollow := other.offset == unknownOffset && !other.unseen && (other.producer != w.producer || other.id >= w.id)
		return (mayFollow || other.offset > w.offset) && (other.outcome() == committed || other.outcome() == undecided)
	})
}
