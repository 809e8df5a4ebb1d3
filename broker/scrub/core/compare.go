package core

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"

	"kvorum/internal/kafka"
	"kvorum/protocol/scrubbing"
)

// Batch identifies the contents of an intact batch: its CRC, and the header fields that the CRC does not cover.
type Batch struct {
	Base, Last kafka.Offset
	Epoch      kafka.LeaderEpoch
	CRC, Size  uint32
	// Rewritten is true if a cleaner has changed the batch. A cleaner copies other batches byte for byte.
	Rewritten bool
	// Skipped is true for the empty batch that replaces offsets that an operator has skipped (batch.AppendEmpty). Rewritten is then false.
	Skipped bool
}

// compactionExplains reports whether two batches can be versions of the same batch.
func compactionExplains(a, b Batch) bool {
	if (a.Skipped || b.Skipped) && a.Size != b.Size { // The other batch has records.
		return false
	}
	return (a.Rewritten || b.Rewritten) && a.offsets() == b.offsets() && a.Epoch == b.Epoch
}

func (b Batch) offsets() scrubbing.Range { return scrubbing.Range{From: b.Base, To: b.Last + 1} }

// Batches is a list of batches in offset order.
type Batches []Batch

const encodedBatchSize = 29

// The last byte of an encoded batch has at most one of these flags.
const flagRewritten, flagSkipped = 1, 2

// Within returns a copy of the batches that overlap r.
func (bs Batches) Within(r scrubbing.Range) Batches {
	return slices.DeleteFunc(slices.Clone(bs), func(b Batch) bool { return !b.offsets().Overlaps(r) })
}

// Encode returns the fields of each batch in big-endian order.
func (bs Batches) Encode() []byte {
	be, data := binary.BigEndian, make([]byte, 0, len(bs)*encodedBatchSize)
	for _, b := range bs {
		data = be.AppendUint64(be.AppendUint64(data, uint64(b.Base)), uint64(b.Last))
		data = be.AppendUint32(be.AppendUint32(be.AppendUint32(data, uint32(b.Epoch)), b.CRC), b.Size)
		if data = append(data, 0); b.Rewritten {
			data[len(data)-1] = flagRewritten
		} else if b.Skipped {
			data[len(data)-1] = flagSkipped
		}
	}
	return data
}

// DecodeBatches reverses Encode.
func DecodeBatches(data []byte) (Batches, error) {
	if len(data)%encodedBatchSize != 0 {
		return nil, fmt.Errorf("the batch list has %d bytes, which is not a multiple of %d", len(data), encodedBatchSize)
	}
	be, bs := binary.BigEndian, make(Batches, 0, len(data)/encodedBatchSize)
	for b := range slices.Chunk(data, encodedBatchSize) {
		if b[28] > flagSkipped {
			return nil, fmt.Errorf("the batch list has unknown flags %#x", b[28])
		}
		bs = append(bs, Batch{
			Base: kafka.Offset(be.Uint64(b)), Last: kafka.Offset(be.Uint64(b[8:])), Epoch: kafka.LeaderEpoch(be.Uint32(b[16:])),
			CRC: be.Uint32(b[20:]), Size: be.Uint32(b[24:]), Rewritten: b[28] == flagRewritten, Skipped: b[28] == flagSkipped,
		})
	}
	return bs, nil
}

// Digest returns a hash of the batches, which does not depend on segment boundaries.
func (bs Batches) Digest() []byte {
	sum := sha256.Sum256(bs.Encode())
	return sum[:]
}

// Reading is what one replica has found in a range.
type Reading struct {
	scrubbing.Summary
	Batches Batches
}

// Append adds a reading that starts at r.Next.
func (r *Reading) Append(next Reading) {
	if r.Comparable.From < r.Comparable.To && next.Comparable.From <= r.Comparable.To {
		next.Comparable.From = r.Comparable.From
	} else if r.Comparable.From < r.Comparable.To {
		next.Comparable = r.Comparable
	}
	if len(r.Batches) > 0 && len(next.Batches) > 0 && r.Batches[len(r.Batches)-1] == next.Batches[0] {
		next.Batches = next.Batches[1:]
	}
	next.Batches, next.Corrupt = append(r.Batches, next.Batches...), append(r.Corrupt, next.Corrupt...)
	*r = next
}

// Differences lists the offsets at which two replicas differ without a legitimate reason.
type Differences struct {
	// LocalGaps and PeerGaps are batches that only the other replica has.
	LocalGaps, PeerGaps []scrubbing.Range
	// LocalSuspects and PeerSuspects are gaps that the cleaner of a third replica may have caused. A LiveSearch decides.
	LocalSuspects, PeerSuspects []scrubbing.Range
	// Conflicts are ranges in which the replicas have different batches. Nothing shows which replica is right.
	Conflicts []scrubbing.Range
}

// None reports whether the replicas agree.
func (d Differences) None() bool {
	return len(d.LocalGaps)+len(d.PeerGaps)+len(d.LocalSuspects)+len(d.PeerSuspects)+len(d.Conflicts) == 0
}

// Within returns the differences that overlap a range. A gap that overlaps a conflict, or a mismatch that is already known, becomes a conflict.
func (d Differences) Within(r scrubbing.Range, known []scrubbing.Range) Differences {
	known = slices.Concat(known, d.Conflicts)
	outside := func(x scrubbing.Range) bool { return !x.Overlaps(r) }
	d.Conflicts = slices.DeleteFunc(d.Conflicts, outside)
	for _, gaps := range []*[]scrubbing.Range{&d.LocalGaps, &d.PeerGaps, &d.LocalSuspects, &d.PeerSuspects} {
		*gaps = slices.DeleteFunc(slices.DeleteFunc(*gaps, outside), func(gap scrubbing.Range) bool {
			disputed := slices.ContainsFunc(known, gap.Overlaps)
			if disputed {
				d.Conflicts = append(d.Conflicts, gap)
			}
			return disputed
		})
		*gaps = (*gaps)[:min(len(*gaps), scrubbing.MaxFindLive)]
	}
	return d
}

// Intersect returns the offsets that are in both ranges.
func Intersect(a, b scrubbing.Range) scrubbing.Range {
	return scrubbing.Range{From: max(a.From, b.From), To: min(a.To, b.To)}
}

func span(a, b scrubbing.Range) scrubbing.Range {
	return scrubbing.Range{From: min(a.From, b.From), To: max(a.To, b.To)}
}

// Compare compares the offsets that are comparable on both replicas and not known to be corrupt on either. Compaction can remove a batch, or change its CRC
// and size, but it never changes the offsets or the leader epoch of a batch.
func Compare(local, peer Reading) (d Differences) {
	both, compactedEnd := Intersect(local.Comparable, peer.Comparable), local.Merge(peer.History).UncompactedFrom()
	corrupt := slices.Concat(local.Corrupt, peer.Corrupt)
	known := func(b Batch) bool { return slices.ContainsFunc(corrupt, b.offsets().Overlaps) }
	ours, theirs := slices.DeleteFunc(local.Batches.Within(both), known), slices.DeleteFunc(peer.Batches.Within(both), known)
	var run unmatched
	var runs []unmatched
	for len(ours)+len(theirs) > 0 {
		switch {
		case len(theirs) == 0 || len(ours) > 0 && ours[0].Last < theirs[0].Base:
			run.ours, ours = append(run.ours, ours[0]), ours[1:]
		case len(ours) == 0 || theirs[0].Last < ours[0].Base:
			run.theirs, theirs = append(run.theirs, theirs[0]), theirs[1:]
		default:
			a, b := ours[0], theirs[0]
			ours, theirs = ours[1:], theirs[1:]
			if a == b || compactionExplains(a, b) {
				if a != b { // The topic has been compacted, even if no replica remembers that.
					compactedEnd = max(compactedEnd, both.To)
				}
				if len(run.ours)+len(run.theirs) > 0 {
					runs = append(runs, run)
				}
				run = unmatched{}
			} else {
				d.Conflicts, run.conflict = append(d.Conflicts, span(a.offsets(), b.offsets())), true
			}
		}
	}
	for _, run := range append(runs, run) {
		d.classify(run, max(local.CleanedEnd, peer.CleanedEnd), compactedEnd)
	}
	return d
}

// unmatched holds the batches between two matching batches that have no counterpart on the other replica.
type unmatched struct {
	ours, theirs Batches
	conflict     bool // the replicas also have overlapping batches that differ
}

func (d *Differences) classify(run unmatched, cleanedEnd, compactedEnd kafka.Offset) {
	if len(run.ours) > 0 && len(run.theirs) > 0 {
		d.findShifted(run)
	}
	ours, theirs := uncompacted(run.ours, compactedEnd), uncompacted(run.theirs, compactedEnd)
	if run.conflict || len(ours) > 0 && len(theirs) > 0 { // Filling these gaps could duplicate records.
		d.Conflicts = append(append(d.Conflicts, ours...), theirs...)
		return
	}
	d.PeerGaps, d.LocalGaps = append(d.PeerGaps, ours...), append(d.LocalGaps, theirs...)
	if len(ours)+len(theirs) == 0 {
		d.PeerSuspects = append(d.PeerSuspects, uncompacted(run.ours, cleanedEnd)...)
		d.LocalSuspects = append(d.LocalSuspects, uncompacted(run.theirs, cleanedEnd)...)
	}
}

// findShifted reports the batches that the replicas store at different offsets. A corrupt base offset can move a batch within a gap that compaction left.
func (d *Differences) findShifted(run unmatched) {
	contents := func(b Batch) Batch { b.Base, b.Last = 0, b.Last-b.Base; return b }
	ours := make(map[Batch]Batch, len(run.ours))
	for _, b := range run.ours {
		ours[contents(b)] = b
	}
	for _, b := range run.theirs {
		if a, found := ours[contents(b)]; found {
			d.Conflicts = append(d.Conflicts, span(a.offsets(), b.offsets()))
		}
	}
}

// uncompacted returns one range with the batches that compaction cannot have removed, or no range.
func uncompacted(bs Batches, compactedEnd kafka.Offset) []scrubbing.Range {
	first := slices.IndexFunc(bs, func(b Batch) bool { return b.Base >= compactedEnd })
	if first < 0 {
		return nil
	}
	return []scrubbing.Range{span(bs[first].offsets(), bs[len(bs)-1].offsets())}
}
