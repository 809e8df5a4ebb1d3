package core

import (
	"bytes"
	"fmt"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
	"kvorum/quorum/controller"
)

// The write pipeline of the active controller. A decision is encoded, folded into the pending image and queued. Whole batches from the queue are
// proposed together, one proposal at a time. Committed batches leave the queue and release their replies.
//
// A single proposal in flight preserves order without bookkeeping. It costs no throughput under load, because everything that arrives during one
// proposal goes into the next.

const (
	// maxBatchRecords is Kafka's limit on the number of records in a metadata log batch.
	maxBatchRecords = 10_000
	// maxBatchBytes keeps a batch within one proposal. Kafka's own limit is 8 MiB.
	maxBatchBytes = maxProposalBytes
	// maxAtomicBytes is Kafka's limit on the size of a batch. Larger atomic decisions need a metadata transaction.
	maxAtomicBytes = 8 << 20
)

// input returns the input for a decision in the current step.
func (c *Core) input(caller controller.Caller) controller.Input {
	return controller.Input{
		Image:        c.pending,
		NowMs:        c.now,
		WallAheadMs:  c.wallAheadMs,
		PeerWallMs:   c.peerWallMs,
		Rand:         c.rand,
		NextOffset:   c.next,
		KRaftVersion: c.kraft,
		Faults:       c.failover.faults,
		Clones:       c.rivals.clones,
		Sessions:     c.sessions,
		Settings:     &c.cfg.Settings,
		Memo:         &c.memo,
		Caller:       caller,
		IsFetching:   c.follows,
	}
}

// apply folds a decision into the pending image and queues its batches. If it returns an error, no state has changed.
func (c *Core) apply(d controller.Decision) error {
	if len(d.Records) == 0 {
		c.recoveries.begin(c.now, d.Recover)
		return nil
	}
	if c.transaction != nil {
		panic(fmt.Sprintf("core: a decision of %d records within the metadata transaction of a migration", len(d.Records)))
	}
	batches, folded, err := c.encode(d)
	if err != nil {
		return err
	}
	c.stats.UncleanElections += controller.UncleanElections(c.pending, d.Records)
	if controller.OnlyExpandsISRs(c.input(controller.Caller{}), d.Records) {
		for i := range batches {
			batches[i].expandsISRs = true
		}
	}
	before := c.pending
	c.pending = folded
	if _, only := d.Records[0].Record.(*record.NoOpRecord); only && len(d.Records) == 1 {
		batches[0].noOp = true
	}
	c.enqueue(batches...)
	if !folded.SameBrokers(before) {
		for b := range folded.Brokers() {
			if old := before.Broker(b.ID); b.Fenced && old != nil && !old.Fenced {
				c.recordDeposition(b.ID)
			}
		}
	}
	c.stats.DecisionRecords += int64(len(d.Records))
	if controller.EnablesElections(d) {
		c.electSoon()
	}
	c.recoveries.begin(c.now, d.Recover)
	return nil
}

// enqueue appends batches to the queue. Their offsets must continue from the last queued batch.
func (c *Core) enqueue(batches ...pendingBatch) {
	for _, b := range batches {
		c.queue = append(c.queue, b)
		c.bytes += len(b.data)
		c.next = b.end
	}
}

// encode converts a decision to batches that start at c.next, and returns them with the resulting image. An atomic decision that does not fit in one
// batch is wrapped in a metadata transaction (KIP-868) that ends in its last batch. The batches are queued together, so records of other decisions
// cannot interleave.
func (c *Core) encode(d controller.Decision) ([]pendingBatch, *image.Image, error) {
	values := make([][]byte, 0, len(d.Records)+2)
	size := 0
	for _, m := range d.Records {
		v, err := m.Append(nil)
		if err != nil {
			return nil, nil, err
		}
		if len(v) > maxBatchBytes && batch.DataSize([][]byte{v}) > batch.MaxMetadataSize { // every controller would reject the batch
			return nil, nil, errcode.New(errcode.PolicyViolation, "the request needs a %s of %d bytes, which exceeds the metadata log batch limit of %d bytes",
				m.Record.RecordName(), len(v), batch.MaxMetadataSize)
		}
		values = append(values, v)
		size += len(v)
	}
	transaction := false
	if d.Atomic && (len(values) > c.limits.batchRecords || size > c.limits.batchBytes) {
		mv := c.pending.MetadataVersion()
		transaction = mv >= image.MV36IV1
		if !transaction && (len(values) > c.limits.batchRecords || batch.DataSize(values) > c.limits.atomicBytes) {
			return nil, nil, errcode.New(errcode.PolicyViolation,
				"the request needs %d records in one atomic write, but metadata.version %s does not support transactions and the limit is %d", len(values), mv,
				c.limits.batchRecords)
		}
	}
	first := c.next
	if transaction {
		values = wrapTransaction(values)
		first++ // BeginTransactionRecord occupies an offset
	}
	folded, err := c.fold(c.pending, first, d.Records)
	if err != nil {
		return nil, nil, err
	}
	limit := c.limits.batchBytes
	if d.Atomic && !transaction {
		limit = c.limits.atomicBytes
	}
	return c.split(values, limit), folded, nil
}

// fold returns base with records applied, starting at offset first. Transaction markers occupy an offset but have no effect, because only this
// controller's own decisions read the pending image.
func (c *Core) fold(base *image.Image, first kafka.Offset, records []record.Message) (*image.Image, error) {
	delta := image.NewDelta(base)
	for i, m := range records {
		switch m.Record.(type) {
		case *record.BeginTransactionRecord, *record.EndTransactionRecord, *record.AbortTransactionRecord:
			continue
		}
		if err := delta.ReplayAt(first+kafka.Offset(i), m.Record); err != nil {
			return nil, err
		}
	}
	last := first + kafka.Offset(len(records)) - 1
	return delta.Apply(image.Position{Offset: last, Epoch: c.epoch, TimestampMs: c.wallMs()}), nil
}

func wrapTransaction(values [][]byte) [][]byte {
	name := "kvorum large operation"
	begin, errBegin := record.Message{Record: &record.BeginTransactionRecord{Name: &name}}.Append(nil)
	end, errEnd := record.Message{Record: &record.EndTransactionRecord{}}.Append(nil)
	if errBegin != nil || errEnd != nil {
		panic(fmt.Sprintf("core: encode a transaction marker: %v, %v", errBegin, errEnd))
	}
	wrapped := append([][]byte{begin}, values...)
	return append(wrapped, end)
}

// split encodes values as batches of at most maxBatchRecords records and about
// limit bytes.
func (c *Core) split(values [][]byte, limit int) []pendingBatch {
	var out []pendingBatch
	base := c.next
	for len(values) > 0 {
		n, size := 0, 0
		for n < len(values) && n < c.limits.batchRecords && (n == 0 || size+len(values[n]) <= limit) {
			size += len(values[n])
			n++
		}
		data := batch.AppendData(nil, base, c.epoch, c.wallMs(), values[:n])
		base += kafka.Offset(n)
		out = append(out, pendingBatch{end: base, data: data})
		values = values[n:]
	}
	return out
}

// propose proposes as many queued batches as fit in one proposal, unless a proposal is already in flight or the batches are paced.
func (c *Core) propose() {
	if c.role != active || c.inFlight > 0 || len(c.queue) == 0 || c.pacedUntilMs() > 0 {
		return
	}
	n, size := 1, len(c.queue[0].data)
	for n < len(c.queue) && size+len(c.queue[n].data) <= c.limits.proposalBytes {
		size += len(c.queue[n].data)
		n++
	}
	proposal, changeEnd := make([]byte, 0, size), kafka.Offset(0)
	for _, b := range c.queue[:n] {
		proposal = append(proposal, b.data...)
		if !b.noOp {
			changeEnd = b.end
		}
		if b.expandsISRs {
			c.nextExpansionMs = c.now + c.pacingMs()
		}
	}
	c.inFlight = n
	c.out.Append = &Append{Epoch: c.epoch, Base: batch.View(proposal).BaseOffset(), Batches: proposal, ChangeEnd: changeEnd}
}

// stepAppended handles the outcome of the proposal in flight. The batches of an accepted proposal arrive in a Committed event, either before or after
// this event.
func (c *Core) stepAppended(ev Appended) {
	if c.role != active {
		return
	}
	if !ev.Accepted {
		c.resign("an append was rejected or its outcome is unknown")
		return
	}
}

// stepCommitted folds committed batches and removes them from the queue.
func (c *Core) stepCommitted(ev Committed) error {
	before := c.committed()
	steps, err := c.replay.Feed(ev.Batches)
	if err != nil {
		return err
	}
	for _, step := range steps {
		c.out.Changes = append(c.out.Changes, step.Changes)
	}
	c.receipts.replay(ev.Batches)
	c.committedBytes += int64(len(ev.Batches))
	c.changed = true
	if c.role == active && c.leader != c.cfg.Self {
		c.resign(fmt.Sprintf("controller %d claimed epoch %d", c.leader, c.epoch))
	}
	if c.role != active {
		c.balancer.Replay(c.now, before, c.committed(), ev.Batches)
	}
	c.activateIfCaughtUp()
	if c.role == active {
		c.dequeue(ev.Batches)
	}
	c.brokers.changed(c.committed())
	return nil
}

// dequeue removes committed batches from the queue. A committed batch matches only if it is byte for byte the queued batch: an earlier proposal from
// this node can still commit in the same epoch, and it must never release a reply. When the queue is empty, the pending image is reset to the
// committed image so that the two share memory again.
func (c *Core) dequeue(committed []byte) {
	for v := range batch.All(committed) { // Feed has already validated the batches
		switch {
		case len(c.queue) > 0 && v.EndOffset() <= batch.View(c.queue[0].data).BaseOffset():
			// The batch predates this node's activation.
		case len(c.queue) > 0 && bytes.Equal(v, c.queue[0].data):
			c.bytes -= len(v)
			c.queue = c.queue[1:]
			c.inFlight = max(0, c.inFlight-1)
		case v.EndOffset() > c.next || len(c.queue) > 0:
			c.resign(fmt.Sprintf("the batch committed at offset %d differs from the proposed batch", v.BaseOffset()))
			return
		}
	}
	if len(c.queue) > 0 {
		return
	}
	c.queue = nil
	if c.next != c.end() {
		panic(fmt.Sprintf("core: nothing is pending, but the next offset is %d and the committed log ends at %d", c.next, c.end()))
	}
	if c.transaction == nil { // the committed image does not advance during a transaction
		c.pending = c.committed()
	}
}

// stepLoaded replaces the state with a snapshot.
func (c *Core) stepLoaded(ev Loaded) {
	c.resign("loaded a snapshot")
	c.receipts.abort()
	step := c.replay.Load(ev.Snapshot)
	c.balancer.Loaded(c.now, step.Image)
	c.out.Changes = append(c.out.Changes, step.Changes)
	c.changed = true
	if epoch := step.Image.At().Epoch; epoch > c.epoch {
		// A snapshot does not record the leader of its epoch. StoredClaim or the next LeaderChange sets the leader.
		c.epoch, c.leader = epoch, kafka.NoNode
	}
	c.brokers.changed(c.committed())
}
