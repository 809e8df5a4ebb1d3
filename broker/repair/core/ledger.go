package core

import (
	"cmp"
	"maps"
	"slices"

	"kvorum/internal/kafka"
)

// A log keeps a marker until the batches of its transaction are gone, and logs reach that point at different times. After a splice, these rules must hold
// again, so that consumers, the cleaner and new replicas see the outcomes that the damaged log had:
//
//  1. Every aborted batch is listed in the log's transaction index.
//  2. Every entry of that index has its marker.
//  3. After any other transactional batch, the next marker of its producer is a commit, or the transaction is still open.
//
// The commit in rule 3 may belong to a later transaction, which changes no outcome. If no commit follows a committed batch, some log has purged its marker.
// That log had none of the transaction's records left, so each of them is superseded or an expired tombstone, and the batch can be dropped.

// Kind is the role of a batch in a transaction.
type Kind uint8

const (
	// Plain is a batch outside of transactions.
	Plain Kind = iota
	// Data is a batch of a transaction, even if compaction has removed its records.
	Data
	// CommitMarker and AbortMarker end a transaction.
	CommitMarker
	AbortMarker
	// EmptyMarker is a marker whose record was purged. It ends nothing.
	EmptyMarker
)

// Outcome is what a source knows about the transaction of a batch.
type Outcome uint8

const (
	// Undecided means that the source lacks the marker, or cannot read its transaction index.
	Undecided Outcome = iota
	// Committed and Aborted are final.
	Committed
	Aborted
)

// Batch summarizes a batch of a patch.
type Batch struct {
	Range
	Kind     Kind
	Producer kafka.ProducerID
	Outcome  Outcome
	// Stretch numbers the parts of the patch that one source has supplied without interruption. It is Recreated for the batches of a skip.
	Stretch int
}

// Recreated is the Stretch of a batch that no source has supplied.
const Recreated = -1

// beforeSkip replaces the Stretch of an undecided batch that skipped offsets follow, so that no later commit counts as its own.
const beforeSkip = -2

// Abort is an entry of a transaction index. Last is the offset of the marker.
type Abort struct {
	Producer    kafka.ProducerID
	First, Last kafka.Offset
}

// Marker is a marker that must be added to a patch.
type Marker struct {
	At       kafka.Offset
	Producer kafka.ProducerID
	Commit   bool
}

// Sequel is what the log has for a producer after the patch.
type Sequel struct {
	// Marker is the kind of the producer's next intact marker, or Plain if it has none.
	Marker Kind
	// Hidden is true if corrupt or skipped offsets may have had an earlier marker, or if it is unknown whether a transaction is open.
	// Final is true if no later repair can reveal such a marker, because only skipped offsets hide it.
	Hidden, Final bool
	// Open is true if the producer has no further marker because its transaction from offset First is still open.
	Open  bool
	First kafka.Offset
}

// Surroundings describes the log around a patch.
type Surroundings struct {
	// Purged is above every marker that the log or the patch may lack.
	Purged kafka.Offset
	// EverCleaned is true if compaction may have removed entries from the transaction index. IndexLost is true if the index is unreadable.
	EverCleaned, IndexLost bool
	// Identical is true if the patch has the log's own batches, whose outcomes need no source.
	Identical bool
	// OpenBefore lists the producers that have batches without a marker before the patch. It may be empty if no source has purged anything in the range.
	OpenBefore []kafka.ProducerID
	// Sequels has an entry for each producer that Ledger.Unfinished has returned.
	Sequels map[kafka.ProducerID]Sequel
}

// Edits makes a patch comply with the rules.
type Edits struct {
	// Dropped has the base offsets of the batches to remove. Aborted has those of the aborted batches that stay.
	Dropped, Aborted Offsets
	// Markers is sorted by offset.
	Markers []Marker
	// Purged is true if a batch at the end of the patch is dropped because the log no longer has its marker.
	Purged bool
	// Risky is true if the edits rest on a guess, so that only an operator may accept them. A guess never makes an aborted record visible.
	Risky bool
}

// maxFreeOffsets limits the offsets that a Ledger remembers for markers whose own offset is unknown.
const maxFreeOffsets = 1024

// Ledger follows the transactions of a patch, and derives its Edits.
type Ledger struct {
	edits Edits
	// from is the start of the patch, and next is the offset that the ledger has reached.
	from, next kafka.Offset
	// due has the index entries whose marker the patch has not reached, in marker order.
	due       []Abort
	producers map[kafka.ProducerID]*account
	// undecided has the batches that a commit from another stretch follows.
	undecided []undecidedBatch
	free      []kafka.Offset
}

// account is the state of one producer in a Ledger.
type account struct {
	// due is the producer's part of Ledger.due. indexedBefore is true if the index lists a transaction that is open at the start of the patch.
	due           []Abort
	indexedBefore bool
	// first is the producer's first batch in the patch, and firstMarker is the kind of its first marker. Both are Plain until then.
	first       Batch
	firstMarker Kind
	// pending has the batches since the last marker that are not known to be aborted.
	pending []Batch
}

type undecidedBatch struct {
	at kafka.Offset
	// guessed is true if the commit is not an original one.
	guessed bool
}

// NewLedger returns the ledger of a patch that starts at an offset. indexed has the log's aborted transactions that overlap the patch.
func NewLedger(from kafka.Offset, indexed []Abort) *Ledger {
	l := &Ledger{from: from, next: from, producers: map[kafka.ProducerID]*account{}}
	for _, a := range slices.SortedFunc(slices.Values(indexed), func(a, b Abort) int { return cmp.Compare(a.Last, b.Last) }) {
		if a.Last >= from {
			p := l.account(a.Producer)
			l.due = append(l.due, a)
			p.due = append(p.due, a)
			p.indexedBefore = p.indexedBefore || a.First < from
		}
	}
	return l
}

func (l *Ledger) account(id kafka.ProducerID) *account {
	if l.producers[id] == nil {
		l.producers[id] = new(account)
	}
	return l.producers[id]
}

// Observe processes the next batch of the patch.
func (l *Ledger) Observe(b Batch) {
	if b.Kind == EmptyMarker && slices.ContainsFunc(l.account(b.Producer).due, func(a Abort) bool { return a.Last == b.From }) {
		l.edits.Dropped.Add(b.From) // The next call recreates the marker in its place.
		return
	}
	l.Reach(b.From)
	l.next = max(l.next, b.To)
	for len(l.due) > 0 && l.due[0].Last < b.To {
		a := l.popDue()
		l.edits.Risky = l.edits.Risky || b.Kind != AbortMarker || b.Producer != a.Producer
	}
	if b.Kind == Plain {
		return
	}
	p := l.account(b.Producer)
	if p.first.Kind == Plain {
		p.first = b
	}
	switch {
	case b.Kind == EmptyMarker:
	case b.Kind != Data:
		l.end(p, b)
	case len(p.due) > 0 && p.due[0].First <= b.From:
		l.edits.Aborted.Add(b.From)
	case b.Outcome == Aborted:
		l.edits.Dropped.Add(b.From)
	default:
		p.pending = append(p.pending, b)
	}
}

// ObserveSkip must precede Observe for the placeholder of skipped offsets. Those may have had the abort marker of any batch whose outcome is undecided.
func (l *Ledger) ObserveSkip() {
	for _, p := range l.producers {
		for i, b := range p.pending {
			if b.Outcome == Undecided {
				p.pending[i].Stretch = beforeSkip
			}
		}
	}
}

// Reach processes the gap that ends at an offset. The caller must reach the end of the patch.
func (l *Ledger) Reach(at kafka.Offset) {
	for len(l.due) > 0 && l.due[0].Last < at {
		a := l.popDue()
		l.skipTo(a.Last)
		l.next++
		l.edits.Markers = append(l.edits.Markers, Marker{At: a.Last, Producer: a.Producer})
		p, marker := l.account(a.Producer), Batch{Range: Range{a.Last, a.Last + 1}, Kind: AbortMarker}
		if p.first.Kind == Plain {
			p.first = marker
		}
		l.end(p, marker)
	}
	l.skipTo(at)
}

func (l *Ledger) skipTo(at kafka.Offset) {
	for free := l.next; free < at && len(l.free) < maxFreeOffsets; free++ {
		l.free = append(l.free, free)
	}
	l.next = max(l.next, at)
}

func (l *Ledger) popDue() Abort {
	a := l.due[0]
	l.due = l.due[1:]
	l.producers[a.Producer].due = l.producers[a.Producer].due[1:]
	return a
}

// end applies a marker to the pending batches of its producer. A marker from the same stretch as a batch is that batch's own, so it decides the outcome.
func (l *Ledger) end(p *account, marker Batch) {
	for _, b := range p.pending {
		if marker.Kind == AbortMarker {
			l.edits.Dropped.Add(b.From)
		} else if b.Outcome == Undecided && b.Stretch != marker.Stretch {
			l.undecided = append(l.undecided, undecidedBatch{b.From, marker.Stretch == Recreated || b.Stretch == beforeSkip})
		}
	}
	p.pending = p.pending[:0]
	p.firstMarker = cmp.Or(p.firstMarker, marker.Kind)
}

// Unfinished returns the producers whose Sequel is needed.
func (l *Ledger) Unfinished(openBefore []kafka.ProducerID) (ids []kafka.ProducerID) {
	for _, id := range openBefore {
		if p := l.account(id); !p.indexedBefore && p.firstMarker == Plain && len(p.pending) == 0 {
			ids = append(ids, id)
		}
	}
	for id, p := range l.producers {
		if len(p.pending) > 0 {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// Close returns the edits. The Ledger must not be used afterward.
func (l *Ledger) Close(s Surroundings) Edits {
	for _, id := range slices.Sorted(maps.Keys(l.producers)) {
		for _, b := range l.producers[id].pending {
			l.closeBatch(b, s.Sequels[id], s.Purged)
		}
	}
	for _, b := range l.undecided {
		if !s.Identical && (b.at < s.Purged || b.guessed && (s.EverCleaned || s.IndexLost)) { // An abort marker may be gone, together with its index entry.
			l.edits.Dropped.Add(b.at)
			l.edits.Risky = true
		}
	}
	for _, id := range s.OpenBefore {
		l.closeEarlier(id, s)
	}
	slices.SortFunc(l.edits.Markers, func(a, b Marker) int { return cmp.Compare(a.At, b.At) })
	return l.edits
}

// closeBatch applies rule 3 to a batch that no marker of the patch follows.
func (l *Ledger) closeBatch(b Batch, next Sequel, purged kafka.Offset) {
	switch {
	case next.Open && next.First <= b.From:
	case next.Marker == CommitMarker || next.Hidden:
		if b.Outcome == Undecided {
			l.undecided = append(l.undecided, undecidedBatch{b.From, next.Hidden || b.Stretch == beforeSkip})
		}
		if next.Marker != CommitMarker && b.From < purged { // The repair of a later range, if there is one, will show whether the marker still exists.
			l.edits.Risky = true
			if next.Final {
				l.edits.Dropped.Add(b.From)
			}
		}
	case next.Marker == AbortMarker || b.From < purged:
		l.edits.Dropped.Add(b.From)
		l.edits.Purged = true
	}
}

// closeEarlier applies rule 3 to the batches that a producer has before the patch. Those cannot be dropped, so they need a marker.
func (l *Ledger) closeEarlier(id kafka.ProducerID, s Surroundings) {
	p, next := l.account(id), s.Sequels[id]
	marker := cmp.Or(p.firstMarker, next.Marker)
	switch {
	case p.indexedBefore, marker == CommitMarker, marker == AbortMarker && s.IndexLost:
	case p.first.Kind == EmptyMarker && !s.IndexLost:
		l.edits.Dropped.Add(p.first.From)
		l.edits.Markers = append(l.edits.Markers, Marker{At: p.first.From, Producer: id, Commit: true})
	case p.firstMarker == Plain && next.Open && next.First < l.from:
	default:
		// The offset of the marker is unknown. A replica that is unreachable now may have another batch at the one that is chosen here.
		l.edits.Risky = true
		if len(l.free) > 0 && (p.first.Kind == Plain || l.free[0] < p.first.From) && (p.firstMarker != Plain || !next.Hidden) {
			l.edits.Markers = append(l.edits.Markers, Marker{At: l.free[0], Producer: id, Commit: !s.IndexLost})
			l.free = l.free[1:]
		}
	}
}
