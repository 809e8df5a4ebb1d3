package scrub

import (
	"bytes"
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"kvorum/broker/scrub/core"
	"kvorum/broker/storage"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
	"kvorum/protocol/scrubbing"
)

const (
	// maxRereads limits the requests for the second read of a range.
	maxRereads = 4
	// searchTimeout limits a search for live records, which must finish within a request.
	searchTimeout = requestTimeout * 2 / 3
)

// comparison compares one step of a pass with one peer.
type comparison struct {
	*Scrubber
	log     *storage.Log
	peer    kafka.BrokerID
	request scrubbing.Compare
	// end is the offset up to which the peer has supplied digests, and differing lists the ranges whose digests differ.
	end       kafka.Offset
	differing []scrubbing.Range
	err       error
}

// compareStep compares a step with the other members of the ISR, and records in the step whether that was possible.
func (s *Scrubber) compareStep(ctx context.Context, l *storage.Log, isr []kafka.BrokerID, q scrubbing.Compare, local *reading) {
	var all []*comparison
	for _, peer := range isr {
		if peer != s.cfg.Self {
			c := &comparison{Scrubber: s, log: l, peer: peer, request: q}
			c.err = c.fetchDigests(ctx, local.Reading)
			all = append(all, c)
		}
	}
	for _, c := range all { // Any peer may have revealed a compaction that explains the differences.
		if c.err == nil {
			c.err = c.conclude(ctx)
		}
		if c.err == nil {
			local.step.Uncompared = false
		} else if !errors.Is(c.err, errUnsupported) && errcode.CodeOf(c.err) != errcode.ReplicaNotAvailable {
			local.step.PeerFailure = core.PeerFailure(c.peer, c.err)
		}
	}
}

func (c *comparison) send(ctx context.Context, q scrubbing.Compare) (core.Reading, error) {
	if err := c.checkInSync(q, c.peer); err != nil {
		return core.Reading{}, err
	}
	r, err := c.peers.compare(ctx, c.peer, q)
	if err != nil {
		return r, err
	}
	return r, c.checkInSync(q, c.peer)
}

// fetchDigests takes several requests if the peer has much more data in the range.
func (c *comparison) fetchDigests(ctx context.Context, local core.Reading) error {
	for q := c.request; q.Read.From < q.Read.To; {
		theirs, err := c.send(ctx, q)
		if err != nil {
			return err
		}
		if !bytes.Equal(theirs.Digest, local.Batches.Within(theirs.Comparable).Digest()) && (!q.ListBatches || !core.Compare(local, theirs).None()) {
			c.differing = append(c.differing, theirs.Comparable)
		}
		c.state.update(keyOf(c.log), func(r *core.Replica) { r.Learn(local.Merge(theirs.History)) })
		if c.end = theirs.Comparable.To; theirs.Next <= q.Read.From { // The peer's log ends here.
			break
		}
		q.Read.From = theirs.Next
	}
	return nil
}

// conclude starts the repair of gaps, and records the other differences.
func (c *comparison) conclude(ctx context.Context) error {
	var conflicts []scrubbing.Range
	for _, differing := range c.differing {
		local, theirs, err := c.reread(ctx, core.Intersect(c.request.Read, differing))
		if err != nil {
			return err
		}
		r, _ := c.state.get(keyOf(c.log))
		d := core.Compare(local, theirs).Within(differing, slices.Concat(conflicts, r.MismatchWith(c.peer)))
		if err := c.markGaps(ctx, d); err != nil {
			return err
		}
		conflicts = append(conflicts, d.Conflicts...)
	}
	var opened bool
	c.state.update(keyOf(c.log), func(r *core.Replica) {
		opened = r.Compared(c.peer, scrubbing.Range{From: c.request.Read.From, To: c.end}, conflicts)
	})
	if opened {
		c.cfg.Logger.Error("replicas differ although their checksums are valid; see docs/operate/corruption.md",
			"partition", c.log.Partition().String(), "broker", int32(c.peer), "offset", int64(conflicts[0].From))
		c.state.save()
	}
	return nil
}

// reread reads a range again on both brokers, because a repair or a truncation may have changed a log between the first reads. It includes the neighboring
// batches, so that a batch with a wrong base offset is not mistaken for two gaps.
func (c *comparison) reread(ctx context.Context, differing scrubbing.Range) (local, theirs core.Reading, _ error) {
	want := scrubbing.Range{From: max(differing.From-1, 0), To: math.MaxInt64}
	for rest := want; ; rest.From = local.Next {
		r, err := c.read(ctx, c.log, rest, stepBytes, c.isRequested(c.log))
		if err != nil {
			return local, theirs, err
		}
		if local.Append(r.Reading); r.Next >= r.step.LogEnd || len(r.Batches) > 0 && r.Batches[len(r.Batches)-1].Base >= differing.To {
			break
		}
	}
	q := c.request
	q.Read, q.Comparable, q.ListBatches, q.Reread = scrubbing.Range{From: want.From, To: local.Next}, local.Comparable, true, true
	for i := 0; i < maxRereads && q.Read.From < q.Read.To; i++ {
		r, err := c.send(ctx, q)
		if err != nil {
			return local, theirs, err
		}
		theirs.Append(r)
		q.Read.From = r.Next
	}
	return local, theirs, nil
}

// markGaps starts the repair of the gaps that compaction cannot explain.
func (c *comparison) markGaps(ctx context.Context, d core.Differences) error {
	peerLive, err := c.findLive(ctx, c.log, d.PeerSuspects, c.isRequested(c.log))
	var theirs core.Reading
	if q := c.request; err == nil && len(d.LocalSuspects) > 0 {
		q.FindLive = d.LocalSuspects
		theirs, err = c.send(ctx, q)
	}
	if err != nil {
		return err
	}
	if len(d.LocalSuspects)+len(d.PeerSuspects) > 0 && len(peerLive)+len(theirs.Live) == 0 {
		c.state.update(keyOf(c.log), func(r *core.Replica) { r.Pass.FutileSearches++ })
	}
	for _, gap := range slices.Concat(d.LocalGaps, theirs.Live) {
		if err := c.log.Corruptions().MarkMissing(gap.From); err != nil {
			return err
		}
	}
	for _, gap := range slices.Concat(d.PeerGaps, peerLive) {
		q := c.request
		q.Missing = &gap.From
		if _, err := c.send(ctx, q); err != nil {
			return err
		}
	}
	return nil
}

// findLive returns the ranges that contain a live record. Only records without a key count if it cannot read the rest of the log in time.
func (s *Scrubber) findLive(ctx context.Context, l *storage.Log, ranges []scrubbing.Range, requested bool) ([]scrubbing.Range, error) {
	if len(ranges) == 0 {
		return nil, nil
	}
	search, deadline := core.LiveSearch{Ranges: ranges, Compact: l.Config().Compact}, time.Now().Add(searchTimeout)
	for rest := (scrubbing.Range{From: ranges[0].From, To: l.LogEnd()}); time.Now().Before(deadline); {
		r, err := s.scan(ctx, l, rest, stepBytes, requested, search.Observe)
		if err != nil || len(r.Corrupt) > 0 || r.CleanedEnd > ranges[0].From || r.step.LogEnd < rest.To { // The search may have missed a tombstone.
			return search.Certain(), err
		}
		if live := search.Live(); r.Next >= rest.To || r.Next >= ranges[len(ranges)-1].To && len(live) == len(search.Certain()) {
			return live, nil
		}
		rest.From = r.Next
	}
	return search.Certain(), nil
}
