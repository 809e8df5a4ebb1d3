package repair

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"kvorum/broker/deletion"
	"kvorum/broker/repair/core"
	"kvorum/broker/storage"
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
	// conditions holds the latest Condition that each source has reported. leads is true if this replica is the leader.
	conditions map[string]core.Condition
	leads      bool
	// severalRanges is true if the log had more than one corrupt range when the attempt began.
	severalRanges bool
	// history follows the log's transactions from one patch to the next.
	history *history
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
	// indexLost is true if the segment's transaction index will be rebuilt after the repair. indexErr is the failure to read any of the indexes.
	indexLost bool
	indexErr  error
	// undecided is true if a source does not know the outcome of a transaction in the range.
	undecided bool
	// ignoresEarlier is true if the edits do not consider the transactions that seem to be open before the range.
	ignoresEarlier bool
	// needsForce is true if a skip may be rejected unless it is forced.
	needsForce bool
	// gapsDoubted is true if the gaps of the sources count as lost records.
	gapsDoubted bool
	// incompatible is true if the sources have the range, but only in a version that the log must not use.
	incompatible bool
	// ledger has seen the batches of the patch. source is the name of the latest source, and stretch counts how often that name has changed.
	ledger  *core.Ledger
	source  string
	stretch int
	// witnesses describes the logs whose records have superseded records of the patch.
	witnesses []deletion.Compaction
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
	if err == nil && f.incompatible && a.skip.Contains(core.Range{From: p.From, To: p.To}) {
		f, err = a.acceptRisk(ctx, f)
	}
	if err != nil {
		return nil, err
	}
	if len(f.skipped) > 1 && f.Compacted() { // A request confirms one range, and a prefix of another version cannot be committed.
		f.skipped = []core.Range{{From: f.skipped[0].From, To: f.skipped[len(f.skipped)-1].To}}
	}
	if len(f.atRisk) == 0 || f.Identical() {
		return f, nil
	}
	span := f.atRisk[0] // For the same reason, the operator must confirm all parts together.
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
// or if the log can be rebuilt without a loss because such a source is intact and in sync.
func (a *attempt) excludeIncompatible(ctx context.Context, first *filling) (f *filling, err error) {
	inSync := false
	for f = first; f.incompatible; {
		i := slices.IndexFunc(a.sources, func(s Source) bool {
			c, used := f.lossless[s.Name]
			return used && f.Mismatches(c)
		})
		if i < 0 {
			return first, nil
		}
		a.excluded = append(a.excluded, a.sources[i].Name)
		inSync = inSync || a.sources[i].InSync && a.conditionOf(a.sources[i]).MayBeSound()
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
	f, err := a.collect(ctx, p)
	if err != nil {
		return nil, err
	}
	if usable, err := a.reconcile(ctx, f, false); usable || err != nil {
		return f, err
	}
	f.incompatible = p.Complete()
	if len(a.sources) > 1 && f.To > f.From {
		if other, err := a.fillOtherwise(ctx, f); other != nil || err != nil {
			return other, err
		}
	}
	p.Reset()
	f.skipped = nil
	return f, nil
}

// fillOtherwise returns another usable version that reaches as far as the first, or nil. It tries each source first, because that one may be in the same state
// of compaction. It then tries each source alone, because the others would fill its gaps with records that it knows to be superseded.
func (a *attempt) fillOtherwise(ctx context.Context, first *filling) (*filling, error) {
	excluded, n := a.excluded, len(a.sources)
	defer func() { a.excluded = excluded }()
	for i := 1; i < 2*n; i++ {
		sources, alone := slices.Concat(a.sources[i%n:], a.sources[:i%n]), i >= n
		if a.excluded = slices.Clone(excluded); alone {
			for _, s := range sources[1:] {
				a.excluded = append(a.excluded, s.Name)
			}
		}
		f, err := a.pass(ctx, first.patch, sources, true)
		if err != nil {
			return nil, err
		}
		if f.To < first.To || alone && len(f.lost)+len(f.skipped)+len(f.atRisk) > 0 {
			continue
		}
		if usable, err := a.reconcile(ctx, f, false); usable || err != nil {
			return f, err
		}
	}
	return nil, nil
}

// acceptRisk fills a patch that has no usable version at an operator's request, with all that the sources have. It returns the first result if the log can be
// rebuilt instead, or if the request lacks a force that it needs.
func (a *attempt) acceptRisk(ctx context.Context, first *filling) (*filling, error) {
	a.excluded = nil
	p := first.patch
	f, err := a.collect(ctx, p)
	if err != nil {
		return nil, err
	}
	fallback := a.fallback()
	if len(f.skipped) > 0 { // No copy of another log could avoid this skip.
		fallback = core.Escalate
	}
	if !p.Complete() || fallback == core.Rebuild || !a.force && (fallback == core.Wait || f.undecided || f.indexLost) {
		p.Reset()
		return first, nil
	}
	f.skipped = []core.Range{{From: p.From, To: p.To}}
	_, err = a.reconcile(ctx, f, true)
	return f, err
}

// collect fills a patch from all sources in their order of preference.
func (a *attempt) collect(ctx context.Context, p *storage.Patch) (*filling, error) {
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
	return f, err
}

// pass fills a patch from the start, and continues after the first missing batch only to find the others.
func (a *attempt) pass(ctx context.Context, p *storage.Patch, sources []Source, gaps bool) (*filling, error) {
	p.Reset()
	f := &filling{patch: p, gapsDoubted: !gaps, lossless: map[string]core.Compaction{}, Splice: core.Splice{
		Range: core.Range{From: p.From, To: p.To}, CorruptBytes: p.Bytes, Compacts: a.log.Config().Compact, Own: a.own,
		EverCleaned: a.log.Deletions().Note().Purge.ID != 0,
	}}
	aborted, lost, err := a.log.RecordedAborts(p.From, p.To)
	f.indexLost, f.indexErr = lost, err
	at := max(p.From, a.log.LogStart())
	f.ledger = newLedger(at, aborted)
	if a.skip.From < p.To && p.From < a.skip.To {
		if f.transactions, err = a.transactionsBefore(ctx, p); err != nil {
			return nil, err
		}
	}
	for at < p.To && len(f.lost) < maxLostRanges {
		offers, replies := a.ask(ctx, p, sources, at)
		c, err := core.Choose(offers, core.Range{From: at, To: p.To}, gaps), ctx.Err()
		switch {
		case err != nil:
		case c.Source >= 0:
			f.Doubtful = f.Doubtful || c.Doubtful && !offers[c.Source].Compacted
			if name := sources[c.Source].Name; name != f.source {
				f.source = name
				f.stretch++
			}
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
	f.ledger.Reach(f.To)
	return f, nil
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
			reply, a.failures[s.Name] = a.readForPatch(ctx, s, p, at, int(size))
		}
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

// read sends a range read to a source, and records its condition.
func (a *attempt) read(ctx context.Context, s Source, at kafka.Offset, size int) (Reply, error) {
	reply, err := s.Read(ctx, at, size)
	if err == nil {
		a.conditions[s.Name] = reply.Condition
		a.fetched += int64(len(reply.Records))
	}
	return reply, err
}

// readForPatch returns a source's reply, or an error if the reply proves nothing.
//
// An uncommitted batch may belong to another history, so it counts only if it is provably the damaged one. Without such batches, a follower could wait
// forever: its truncation needs the repair, and the high watermark needs that follower.
func (a *attempt) readForPatch(ctx context.Context, s Source, p *storage.Patch, at kafka.Offset, size int) (Reply, error) {
	reply, err := a.read(ctx, s, at, size)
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
	f.Gaps = f.Gaps || o.Next > at
	at = min(o.Next, until)
	for v, err := range batch.All(reply.Records) {
		if err != nil || v.BaseOffset() >= until || f.patch.Check(v, at) != nil || v.BaseOffset() > at && !gaps {
			break
		}
		if v.BaseOffset() > at && at >= reply.Compaction.Cleaned && f.confirmedGaps < maxConfirmedGaps {
			f.confirmedGaps++
			break
		}
		likeness, outcome := f.patch.Compare(v, f.offered), reply.outcomeOf(v)
		f.undecided = f.undecided || outcome == core.Undecided
		if f.endsAlike, f.unlike = likeness >= storage.SimilarBatch, f.unlike || likeness == storage.OtherBatch; len(f.lost) == 0 {
			if f.Aligned, f.Differs = f.endsAlike, f.unlike; likeness != storage.SameBatch {
				_, hasHorizon := v.DeleteHorizon()
				f.Unconfirmed, f.Regrown = true, f.Regrown || hasHorizon || v.Codec() != batch.None
			}
			if err := f.add(v, outcome, f.stretch); err != nil {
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

// add appends a batch to the patch.
func (f *filling) add(v batch.View, outcome core.Outcome, stretch int) error {
	f.transactions.observe(v)
	if outcome == core.Aborted {
		f.transactions.abort(v.ProducerID())
	}
	if v.Skipped() {
		f.ledger.ObserveSkip()
	}
	f.ledger.Observe(core.Batch{
		Range: core.Range{From: v.BaseOffset(), To: v.EndOffset()}, Kind: kindOf(v), Producer: v.ProducerID(), Outcome: outcome, Stretch: stretch,
	})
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
