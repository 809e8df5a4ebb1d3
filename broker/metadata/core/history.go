package core

import (
	"cmp"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/quorumrecovery"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/historyid"
	"kvorum/protocol/batch"
)

// Controllers that were restored from an old copy reuse offsets and epochs. Once their log has grown past this
// broker's, a Fetch cannot tell the two histories apart. So after a start and after every failure the broker fetches
// its last stored batch, the anchor, again, and follows the controllers only if they return the same batch.

// staleLeaderMs is how long a leader with an old epoch must keep responding before it counts as restored from an old copy. A leader that was merely
// deposed finds out within an election timeout.
const staleLeaderMs = 3_000

// forkNoteMs is the interval at which a lasting divergence is logged.
const forkNoteMs = 60_000

// history tracks whether the controllers' log matches this broker's log.
type history struct {
	own historyid.Copy // the stored log, or what an empty one must continue
	// foreign describes controllers with another history ID, once they have responded for staleLeaderMs. Until then, the responses may come from one
	// leftover controller. foreignSinceMs is the time of the first such response since the last response of this broker's own leader.
	foreign        string
	foreignSinceMs *int64

	anchor *fingerprint // of the last stored batch, while it must be compared; otherwise nil
	// forked describes how the controllers' log differs, and stale describes an epoch that is too old. Both are normally empty.
	forked, stale string
	// forkNotedMs is when forked was last logged.
	forkNotedMs int64
	// staleSinceMs is when a leader first responded with an old epoch. It is nil if the last response had a current epoch.
	staleSinceMs *int64
}

// fingerprint identifies a batch. The checksum covers its timestamps and records.
type fingerprint struct {
	base  kafka.Offset
	epoch kafka.LeaderEpoch
	crc   uint32
}

func fingerprintOf(v batch.View) fingerprint { return fingerprint{v.BaseOffset(), v.Epoch(), v.CRC()} }

// Anchor makes the Observer compare last, the last stored batch, with the controllers' log before it accepts anything else from them. It must be
// called between two steps, while no request is in flight.
func (c *Observer) Anchor(last batch.View) {
	if c.download == nil && last.EndOffset() == c.end {
		anchor := fingerprintOf(last)
		c.history.anchor = &anchor
		c.stored(c.end, c.lastEpoch)
	}
}

// Divergence returns the evidence that the controllers have lost committed metadata, or "" if there is none.
func (c *Observer) Divergence() string {
	return cmp.Or(c.history.foreign, c.history.forked, c.history.stale)
}

// SetHistory sets the history of the stored log. It must be called between two steps.
func (c *Observer) SetHistory(own historyid.Copy) { c.history.own = own }

// Foreign reports whether the controllers have a history that does not continue this broker's.
func (c *Observer) Foreign() bool { return c.history.foreign != "" }

// checkHistory returns an error if nothing in a response may be used, not even its epoch, because its sender has another history.
func (c *Observer) checkHistory(resp *kmsg.FetchResponse) error {
	return historyid.Copy{History: c.history.own.History, End: max(c.end, c.history.own.End)}.Check(resp)
}

// retryForeign handles the response of a controller for which checkHistory has returned err.
func (c *Observer) retryForeign(nowMs int64, address kafka.Endpoint, err error, out *Effects) {
	switch h := &c.history; {
	case h.foreignSinceMs == nil:
		h.foreignSinceMs = &nowMs
	case nowMs-*h.foreignSinceMs >= staleLeaderMs:
		h.foreign = err.Error()
	}
	c.retry(nowMs, out, "ignoring the controllers at %s: %v", address, err)
}

// retryForked records a divergence and schedules the next Fetch. It rate-limits its own warnings, because each redirect from a follower to the leader
// resets the failure count that retry uses for this purpose.
func (c *Observer) retryForked(nowMs int64, out *Effects, reason string) {
	h := &c.history
	if h.forked == "" || nowMs-h.forkNotedMs >= forkNoteMs {
		out.Note = reason + ": the controllers have lost metadata, so the broker does not follow them; see docs/operate/repair.md"
		h.forkNotedMs = nowMs
	}
	h.forked = reason
	c.backOff(nowMs)
}

// anchorRequest is a Fetch that starts at the anchor. The log may have grown since Anchor, by batches from peers.
func (c *Observer) anchorRequest() *kmsg.FetchRequest {
	req, anchor := c.fetchRequest(), c.history.anchor
	part := &req.Topics[0].Partitions[0]
	part.FetchOffset, part.LastFetchedEpoch = int64(anchor.base), int32(anchor.epoch)
	return req
}

// compareAnchor handles the response to anchorRequest.
func (c *Observer) compareAnchor(nowMs int64, address kafka.Endpoint, part *kmsg.FetchResponseTopicPartition, out *Effects) {
	first, _, err := batch.Next(part.RecordBatches)
	switch {
	case err != nil || first.CheckCRC() != nil:
		c.retry(nowMs, out, "controller %s did not return the committed batch at offset %d", address, c.history.anchor.base)
	case fingerprintOf(first) != *c.history.anchor:
		c.retryForked(nowMs, out, fmt.Sprintf("the controllers' metadata log has different records at the committed offset %d", c.history.anchor.base))
	default:
		c.history.anchor, c.history.forked = nil, ""
		c.failing, c.dueMs = 0, nowMs
	}
}

// admitSnapshot reports whether a snapshot that the controllers offer may replace the log. After a divergence only the
// snapshot of a quorum recovery may.
func (c *Observer) admitSnapshot(nowMs int64, id kafka.EpochOffset, out *Effects) bool {
	h := &c.history
	forked := h.forked
	if id.Offset > c.end && id.Epoch < c.lastEpoch {
		forked = fmt.Sprintf("the controllers' snapshot at offset %d has epoch %d, older than the committed epoch %d", id.Offset, id.Epoch, c.lastEpoch)
	}
	if forked != "" && int64(id.Epoch) < int64(c.lastEpoch)+quorumrecovery.Jump {
		c.retryForked(nowMs, out, forked)
		return false
	}
	anchored := h.anchor != nil
	h.anchor, h.forked = nil, ""
	if anchored && id.Offset <= c.end { // the controllers have deleted the anchor, so there is nothing to compare
		c.failing, c.dueMs = 0, nowMs
		return false
	}
	return true
}

// noteLeaderEpoch detects a quorum whose leader stays in an epoch older than one that this broker has seen.
func (c *Observer) noteLeaderEpoch(nowMs int64, reported Leader) {
	switch h := &c.history; {
	case reported.Epoch >= c.epoch:
		h.stale, h.staleSinceMs = "", nil
	case reported.ID < 0:
	case h.staleSinceMs == nil:
		h.staleSinceMs = &nowMs
	case nowMs-*h.staleSinceMs >= staleLeaderMs && reported.Epoch < c.lastEpoch:
		h.stale = fmt.Sprintf("the active controller has epoch %d, older than the committed epoch %d", reported.Epoch, c.lastEpoch)
	}
}
