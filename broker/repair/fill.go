package repair

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"kvorum/broker/repair/core"
	"kvorum/broker/storage"
	"kvorum/broker/storage/producer"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// maxLostRanges limits the unrecoverable ranges that are listed for one corrupt range. Later ones are found once those have been skipped.
const maxLostRanges = 100

// maxConfirmedGaps limits the gaps of one range for which all sources are asked. The scrubber compares the others.
const maxConfirmedGaps = 16

// attempt is one try to repair a segment.
type attempt struct {
	log     *storage.Log
	own     core.Compaction
	sources []Source
	// failures holds the sources that have not responded. They are not asked again.
	failures map[string]error
	// skip is the range within which the operator has chosen to skip what no source has. force extends that to what a silent source may have.
	skip  core.Range
	force bool
	// lossy is true if a source has offered a version of the current patch that may lack values.
	lossy bool
	// excluded names the sources whose version of the current patch is incompatible. They count as silent, because they may become usable.
	excluded []string
	// vacant lists offsets that no source can vouch for, but that the corrupt bytes show to be a gap.
	vacant  []core.Range
	nowMs   int64
	fetched int64
}

// filling is the result of one attempt to fill a corrupt range.
type filling struct {
	core.Splice
	patch *storage.Patch
	// lost lists what no source has supplied, and blocked is the reason for the first of those ranges. The patch ends there.
	lost    []core.Range
	blocked core.Choice
	skipped []core.Range
	// atRisk lists what a lossy source has supplied although a silent source may have more values.
	atRisk []core.Range
	// lossless holds the other sources that were used, by name. reasons explains a wait, together with attempt.failures.
	lossless map[string]core.Compaction
	reasons  []string
	// offered is the size of all batches that the sources have, including those after the end of the patch.
	// endsAlike is true if the corrupt bytes resemble the last of them, and unlike if they differ from any.
	offered           int64
	endsAlike, unlike bool
	confirmedGaps     int
	// indexLost is true if the segment's transaction index will be rebuilt after the repair.
	indexLost bool
	// incompatible is true if the sources have the range, but only in a version that the log must not use.
	incompatible bool
	// aborted lists the log's aborted transactions in the range whose marker the patch has not reached.
	aborted []storage.AbortedTransaction
	// transactions is nil unless the attempt may skip records.
	transactions transactions
}

// fill fills a patch as far as that is safe. A lossy source is the last choice for each batch. Rejecting the last copy would lose its other values too, and its
// replica could not be rebuilt from this corrupt log. While another source may have the batch, using the lossy one is a skip that the operator must force.
func (a *attempt) fill(ctx context.Context, p *storage.Patch) (*filling, error) {
	a.lossy, a.excluded = false, nil
	f, err := a.fillCompatible(ctx, p)
	if err == nil && f.incompatible && a.lossy {
		f, err = a.excludeIncompatible(ctx, f)
	}
	if err != nil || len(f.atRisk) == 0 || f.Identical() {
		return f, err
	}
	// A request confirms one range, and a prefix of another version cannot be committed, so the operator must confirm all parts together.
	span := f.atRisk[0]
	for _, r := range slices.Concat(f.atRisk, f.skipped, f.lost) {
		span = core.Range{From: min(span.From, r.From), To: max(span.To, r.To)}
	}
	if a.force && a.skip.Contains(span) && p.Complete() {
		f.skipped = []core.Range{span}
		return f, nil
	}
	if !f.incompatible {
		f.reasons = append(f.reasons, "another copy may lack values, and the leader uses it only after `kvorum partitions skip-corrupt --force`")
	}
	p.Reset()
	f.lost, f.skipped, f.incompatible = []core.Range{span}, nil, false
	f.blocked.Silent, f.blocked.SilentInSync = true, true // A coordinator must not skip the values that the lossy source has.
	return f, nil
}

// excludeIncompatible fills a patch again without the incompatible sources that have outranked a lossy one. It returns the first result if that does not help,
// or if the log can be rebuilt without a loss because such a source is in sync.
func (a *attempt) excludeIncompatible(ctx context.Context, first *filling) (f *filling, err error) {
	inSync := false
	for f = first; f.incompatible; {
		i := slices.IndexFunc(a.sources, func(s Source) bool {
			c, used := f.lossless[s.Name]
			alone := f.Splice
			alone.Sources = []core.Compaction{c}
			return used && (!alone.Safe() || f.Outdated(c))
		})
		if i < 0 {
			return first, nil
		}
		a.excluded, inSync = append(a.excluded, a.sources[i].Name), inSync || a.sources[i].InSync
		if f, err = a.fillCompatible(ctx, first.patch); err != nil {
			return nil, err
		}
	}
	if inSync && !f.Identical() {
		first.patch.Reset()
		return first, nil
	}
	for _, name := range a.excluded {
		f.reasons = append(f.reasons, name+": its copy is in an incompatible state of compaction")
	}
	f.blocked.SilentInSync = true // A coordinator must not skip the values that an excluded source has.
	return f, nil
}

// fillCompatible fills a patch with a version that suits the log's state of compaction.
func (a *attempt) fillCompatible(ctx context.Context, p *storage.Patch) (*filling, error) {
	f, err := a.pass(ctx, p, a.sources, true)
	if err == nil && len(f.lost) > 0 && !f.blocked.Silent && !f.blocked.Conflict {
		filled := f.offered > 0 && f.offered == p.Bytes && !f.unlike
		if a.vacant = f.Vacant(f.lost, filled, f.endsAlike, core.Range{From: p.From, To: p.FirstOffset}); len(a.vacant) > 0 {
			f, err = a.pass(ctx, p, a.sources, true)
		}
	}
	if err == nil && (f.MayLackRecords() || f.Gaps && !p.Complete() && !f.Compacted()) {
		f, err = a.pass(ctx, p, a.sources, false)
	}
	if err != nil || f.Safe() {
		return f, err
	}
	f.incompatible = p.Complete()
	for i := 1; i < len(a.sources) && f.To > f.From; i++ { // Another replica may be in the same state of compaction.
		other, err := a.pass(ctx, p, slices.Concat(a.sources[i:], a.sources[:i]), true)
		if err != nil || other.To >= f.To && other.Safe() {
			return other, err
		}
	}
	p.Reset()
	f.skipped = nil
	return f, nil
}

// pass fills a patch from the start, and continues after the first missing batch only to find the others.
func (a *attempt) pass(ctx context.Context, p *storage.Patch, sources []Source, gaps bool) (*filling, error) {
	p.Reset()
	f := &filling{patch: p, lossless: map[string]core.Compaction{}, Splice: core.Splice{
		Range: core.Range{From: p.From, To: p.To}, CorruptBytes: p.Bytes, Compacts: a.log.Config().Compact, Own: a.own,
		EverCleaned: a.log.Deletions().Note().Purge.ID != 0,
	}}
	aborted, lost, err := a.log.RecordedAborts(p.From, p.To)
	f.aborted, f.indexLost, f.AbortsUnknown = aborted, lost, err != nil
	if a.skip.From < p.To && p.From < a.skip.To {
		before, err := p.ProducersBefore()
		if err != nil {
			return nil, err
		}
		f.transactions = transactionsOf(before)
	}
	at := max(p.From, a.log.LogStart())
	for at < p.To && len(f.lost) < maxLostRanges {
		offers, replies := a.ask(ctx, p, sources, at)
		c, err := core.Choose(offers, core.Range{From: at, To: p.To}, gaps), ctx.Err()
		switch {
		case err != nil:
		case c.Source >= 0:
			f.Doubtful = f.Doubtful || c.Doubtful && at >= replies[c.Source].Compaction.Cleaned
			from := at
			at, err = f.take(replies[c.Source], offers[c.Source], at, c.Until, gaps)
			if !offers[c.Source].Lossy {
				f.lossless[sources[c.Source].Name] = replies[c.Source].Compaction
			} else if c.Silent {
				f.atRisk = extend(f.atRisk, core.Range{From: from, To: at})
			}
		default:
			at, err = c.Next, a.miss(ctx, f, core.Range{From: at, To: c.Next}, c)
		}
		if err != nil {
			return nil, err
		}
	}
	if f.Bytes = p.Size; len(f.lost) > 0 {
		f.To, f.CorruptBytes, f.Partial = p.Next, 0, true
	}
	p.Next = f.To
	f.AbortsDiffer = f.AbortsDiffer || slices.ContainsFunc(f.aborted, func(t storage.AbortedTransaction) bool {
		return t.Last < f.To && t.Last >= a.log.LogStart()
	})
	if f.Purged() == 0 {
		return f, nil
	}
	before, err := p.ProducersBefore()
	f.InTransaction = slices.ContainsFunc(before, func(e producer.Entry) bool { return e.TransactionFirst != kafka.NoOffset })
	return f, err
}

// ask reads an offset from the sources until a lossless one has its batch.
func (a *attempt) ask(ctx context.Context, p *storage.Patch, sources []Source, at kafka.Offset) (offers []core.Offer, replies []Reply) {
	size := int64(maxReadBytes)
	if rest := p.Bytes - p.Size; rest > 0 {
		size = min(size, rest)
	}
	for _, s := range sources {
		var reply Reply
		if a.failures[s.Name] == nil && !slices.Contains(a.excluded, s.Name) {
			reply, a.failures[s.Name] = read(ctx, s, p, at, int(size))
		}
		a.fetched += int64(len(reply.Records))
		o := offerOf(reply, p, at)
		o.InSync, o.Lossy = s.InSync, o.Answer == core.Intact && p.Loses(reply.Compaction.Basis)
		o.Compacted = at < max(reply.Compaction.Cleaned, reply.Compaction.Basis.End)
		a.lossy = a.lossy || o.Lossy
		if offers, replies = append(offers, o), append(replies, reply); o.Supplies(at) && !o.Lossy {
			break
		}
	}
	return offers, replies
}

// read returns a source's reply, or an error if the reply proves nothing.
//
// An uncommitted batch may belong to another history, so it counts only if it is provably the damaged one. Without such batches, a follower could wait
// forever: its truncation needs the repair, and the high watermark needs that follower.
func read(ctx context.Context, s Source, p *storage.Patch, at kafka.Offset, size int) (Reply, error) {
	reply, err := s.Read(ctx, at, size)
	if err != nil {
		return Reply{}, err
	}
	if reply.Answer == core.Uncommitted {
		v, _, err := batch.Next(reply.Records)
		if reply.Answer, reply.Records = core.Unknown, nil; err == nil && p.IsOwn(v) {
			reply.Records = v
		}
	}
	if len(reply.Records) == 0 && reply.Answer == core.Unknown {
		return reply, fmt.Errorf("offset %d is not known to be committed", at)
	}
	return reply, nil
}

// offerOf classifies a reply by its first batch. Apache Kafka sends corrupt batches as they are.
func offerOf(reply Reply, p *storage.Patch, at kafka.Offset) core.Offer {
	if len(reply.Records) == 0 {
		if reply.Answer == core.Intact && reply.Next <= at {
			return core.Offer{Answer: core.Unknown}
		}
		return core.Offer{Answer: reply.Answer, Next: reply.Next}
	}
	v, _, err := batch.Next(reply.Records)
	switch {
	case err != nil || v.CheckCRC() != nil || v.EndOffset() <= at:
		return core.Offer{Answer: core.Lacks, Next: at + 1}
	case v.BaseOffset() < p.To && p.Check(v, p.Next) != nil:
		return core.Offer{Answer: core.OtherHistory}
	}
	return core.Offer{Answer: core.Intact, Next: v.BaseOffset()}
}

// take uses the leading batches of a reply that fit the patch and start below until, and returns the offset after them.
func (f *filling) take(reply Reply, o core.Offer, at, until kafka.Offset, gaps bool) (kafka.Offset, error) {
	if !slices.Contains(f.Sources, reply.Compaction) {
		f.Sources = append(f.Sources, reply.Compaction)
	}
	f.Gaps, f.AbortsUnknown = f.Gaps || o.Next > at, f.AbortsUnknown || reply.AbortsUnknown
	at = min(o.Next, until)
	for v, err := range batch.All(reply.Records) {
		if err != nil || v.BaseOffset() >= until || f.patch.Check(v, at) != nil || v.BaseOffset() > at && !gaps {
			break
		}
		if v.BaseOffset() > at && at >= reply.Compaction.Cleaned && f.confirmedGaps < maxConfirmedGaps {
			f.confirmedGaps++
			break
		}
		likeness := f.patch.Compare(v, f.offered)
		if f.endsAlike, f.unlike = likeness >= storage.SimilarBatch, f.unlike || likeness == storage.OtherBatch; len(f.lost) == 0 {
			if f.Aligned, f.Differs = f.endsAlike, f.unlike; likeness != storage.SameBatch {
				_, hasHorizon := v.DeleteHorizon()
				f.Unconfirmed, f.Regrown = true, f.Regrown || hasHorizon || v.Codec() != batch.None
			}
			if err := f.add(v, reply.Aborted); err != nil {
				return at, err
			}
		}
		f.Gaps = f.Gaps || v.BaseOffset() > at
		at, f.offered = v.EndOffset(), f.offered+int64(len(v))
	}
	if at == o.Next && at < until && len(reply.Records) > 0 {
		return at, errors.New("the log has changed during the repair")
	}
	return at, nil
}

// add appends a batch to the patch. aborted lists the aborted transactions of its source.
func (f *filling) add(v batch.View, aborted []storage.AbortedTransaction) error {
	covers := func(t storage.AbortedTransaction) bool {
		return t.Producer == v.ProducerID() && t.First <= v.BaseOffset() && v.BaseOffset() <= t.Last
	}
	switch f.transactions.observe(v); {
	case !v.Transactional():
	case !v.Control():
		f.Transactional = true
		if i := slices.IndexFunc(aborted, covers); i >= 0 && !f.AbortsUnknown && (!f.indexLost || aborted[i].Last >= f.patch.To) {
			f.AbortsDiffer = f.AbortsDiffer || !slices.ContainsFunc(f.aborted, covers)
		}
	case v.Count() > 0:
		f.aborted = slices.DeleteFunc(f.aborted, covers)
	}
	return f.patch.Append(v)
}

// miss handles a range that no source has supplied.
func (a *attempt) miss(ctx context.Context, f *filling, r core.Range, c core.Choice) error {
	if slices.ContainsFunc(a.vacant, func(v core.Range) bool { return v.Contains(r) }) {
		return nil
	}
	if len(f.lost) == 0 && a.skip.Contains(r) && (a.force || !c.Silent && !c.Conflict) {
		f.skipped = extend(f.skipped, r)
		return f.skip(ctx, a.log, r, a.force, a.nowMs)
	}
	if len(f.lost) == 0 {
		f.blocked = c
	}
	f.lost, f.blocked.Silent = extend(f.lost, r), f.blocked.Silent || c.Silent
	return nil
}

// extend appends a range to a list, or joins it with the last one.
func extend(all []core.Range, r core.Range) []core.Range {
	if n := len(all); n > 0 && all[n-1].To == r.From {
		all[n-1].To = r.To
		return all
	}
	return append(all, r)
}
