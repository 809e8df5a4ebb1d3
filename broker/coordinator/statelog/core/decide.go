package core

import (
	"slices"

	"kvorum/internal/kafka"
	"kvorum/internal/planted"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

// decision is an event or marker that has been folded into the state, together with its effects. It can be rolled back until it is appended.
type decision struct {
	request *Request // nil for a timer
	event   Event    // nil for a marker
	retryMs int64    // set for a timer
	effects Effects
	// unreadable is the error with which the loader would reject one of the records, or nil.
	unreadable error
}

func (d *decision) marker() *Marker {
	if d.request == nil {
		return nil
	}
	return d.request.Marker
}

// pendingBatch is the batch being built.
type pendingBatch struct {
	// saved is the state before the first decision.
	saved     State
	decisions []decision
	bytes     int // approximate size of the decisions' records
	builder   *batch.Builder
	buffer    []byte
	// changedTimers holds the timers that decisions[:scanned] set or cancel.
	changedTimers map[Timer]struct{}
	scanned       int
	// probe is a scratch state that loads the records of the batch before they are appended. It is created on first use.
	probe State
}

func (d *pendingBatch) reset() {
	clear(d.decisions)
	clear(d.changedTimers)
	d.saved, d.probe, d.decisions, d.bytes, d.scanned = nil, nil, d.decisions[:0], 0, 0
}

// changesTimer reports whether any decision in the batch sets or cancels a timer.
func (d *pendingBatch) changesTimer(t Timer) bool {
	if d.changedTimers == nil {
		d.changedTimers = map[Timer]struct{}{}
	}
	for ; d.scanned < len(d.decisions); d.scanned++ {
		for _, c := range d.decisions[d.scanned].effects.Timers {
			d.changedTimers[c.Timer] = struct{}{}
		}
	}
	_, yes := d.changedTimers[t]
	return yes
}

// recordOverhead is an upper bound for the bytes that a record uses in a batch in addition to its key and value.
const recordOverhead = 24

func sizeOf(records []Record) int {
	n := 0
	for _, r := range records {
		n += recordOverhead + len(r.Key) + len(r.Value)
	}
	return n
}

// step folds a decision into the state.
func (c *Core) step(d *decision) Effects {
	if m := d.marker(); m != nil {
		c.state.LoadEnd(c.state.End(), m.ProducerID, m.Commit)
		return Effects{}
	}
	token := Token(0)
	if d.request != nil {
		token = d.request.token
	}
	return c.state.Step(c.env, token, d.event)
}

// evaluate folds a new decision into the state and records its effects.
func (c *Core) evaluate(d *decision) {
	d.effects = c.step(d)
	if len(d.effects.Records) == 0 && !planted.Is(planted.LeakRejectedProducer) {
		// A decision without records shares its batch, whose other records must not become part of its transaction.
		d.effects.Transaction = nil
	}
	d.unreadable = c.checkReadable(d.effects.Records)
}

// checkReadable runs the loader on records that are about to be written. One record that the loader rejects would make the whole
// partition unavailable after the next leader change. An empty state is sufficient, because compaction can leave any record first.
func (c *Core) checkReadable(records []Record) error {
	for _, r := range records {
		if c.probe == nil {
			c.probe = c.New()
		}
		if err := c.probe.Load(c.probe.End(), -1, r.Key, r.Value); err != nil {
			return errcode.New(errcode.InvalidRecord, "request would write a record that the coordinator cannot load: %v", err)
		}
	}
	return nil
}

// decide folds an event into the state and adds its effects to the batch. If they do not fit, they start the next batch.
func (c *Core) decide(d decision) {
	if c.saved == nil {
		c.saved = c.state.Clone()
	}
	c.evaluate(&d)
	size := sizeOf(d.effects.Records)
	alone := d.alone()
	if len(c.decisions) > 0 && (alone || c.bytes+size > c.batchCapacity()) {
		// Roll the state back to before this event and append the earlier decisions first.
		c.state = c.saved.Clone()
		for i := range c.decisions {
			c.step(&c.decisions[i])
		}
		c.flush()
		if !c.usable() {
			// A parked request has already been failed, or soon will be. A marker request is not parked, so fail it here.
			if d.marker() != nil {
				d.request.fail(errcode.NotCoordinator)
			}
			return
		}
		c.saved = c.state.Clone()
		c.evaluate(&d)
		size, alone = sizeOf(d.effects.Records), d.alone()
	}
	c.decisions, c.bytes = append(c.decisions, d), c.bytes+size
	if alone || c.bytes > c.batchCapacity() {
		c.flush()
	}
}

// alone reports whether the decision needs a batch of its own: it belongs to a transaction, or it will be rejected and must not fail other
// requests.
func (d *decision) alone() bool {
	return d.marker() != nil || d.unreadable != nil || len(d.effects.Records) > 0 && d.effects.Transaction != nil
}

// maxCompressedRecords limits the uncompressed size of the records in a compressed batch, in bytes. It bounds the memory that the next
// leader needs to load the batch.
const maxCompressedRecords = batch.DefaultInflateLimit

// batchCapacity returns the number of record bytes to collect in one batch. A single decision may exceed it if its records compress.
func (c *Core) batchCapacity() int {
	return min(c.Log.MaxBatch()-batch.HeaderSize, maxCompressedRecords)
}

// maxUncompressed returns the maximum size of a batch before compression.
func (c *Core) maxUncompressed() int {
	if c.Compression.Codec == batch.None {
		return c.Log.MaxBatch()
	}
	return batch.HeaderSize + maxCompressedRecords
}

// flush appends the batch. On success, its timers are set and its responses and tasks wait for the high watermark. On failure, the batch is rolled
// back.
func (c *Core) flush() {
	if len(c.decisions) == 0 {
		return
	}
	appended, err := c.append()
	if err != nil {
		c.rollBack(err, appended)
		if lost(err) {
			c.lost(err)
		}
		return
	}
	end, requests := c.state.End(), 0
	if appended > 0 {
		c.appended(end)
	}
	for i := range c.decisions {
		d := &c.decisions[i]
		c.apply(d.effects, end)
		if d.request != nil {
			requests++
		}
		if d.marker() != nil {
			c.reply(d.request, nil, end)
		}
	}
	c.Notify(Note{Kind: Appended, Requests: requests, Before: c.saved, After: c.state})
	c.pendingBatch.reset()
}

// apply carries out the effects of an appended decision.
func (c *Core) apply(e Effects, end kafka.Offset) {
	for _, t := range e.Timers {
		c.timers.set(t)
	}
	for _, a := range e.Replies {
		r := c.parked[a.Token]
		if r == nil {
			panic("statelog: response to a request that is not waiting")
		}
		delete(c.parked, a.Token)
		c.reply(r, a.Response, end)
	}
	for _, t := range e.Tasks {
		c.tasks = append(c.tasks, task{end, t})
	}
}

// append writes the records of all decisions as one batch, unless a single splittable decision needs several. It returns the number of records or
// markers that were appended.
func (c *Core) append() (int, error) {
	if m := c.decisions[0].marker(); m != nil {
		return c.appendMarker(m)
	}
	if err := c.decisions[0].unreadable; err != nil {
		return 0, err
	}
	if c.builder == nil {
		c.builder = batch.NewBuilder(c.Compression)
	}
	b, now, at, n := c.builder, c.env.WallMs, c.saved.End(), 0
	b.Reset()
	o, limit := AppendOptions{NowMs: now}, c.maxUncompressed()
	begin := func() {
		b.SetProducer(-1, -1, 0, false) // sequence 0 without a producer ID, as Apache Kafka's coordinators write it
		if t := c.decisions[0].effects.Transaction; t != nil {
			b.SetProducer(t.Producer, t.Epoch, 0, true)
			o.Guard = t.Guard
		}
	}
	begin()
	split, prefix := c.splits(), c.decisions[0].effects.AtomicPrefix
	for i := range c.decisions {
		for j, r := range c.decisions[i].effects.Records {
			if split && j >= prefix && b.Count() > 0 && b.Size()+recordOverhead+len(r.Key)+len(r.Value) > c.batchCapacity() {
				if err := c.write(at+kafka.Offset(n), o); err != nil {
					return n, err
				}
				n += b.Count()
				b.Reset()
				begin()
			}
			b.Add(now, r.Key, r.Value)
			if b.Size() > limit {
				c.builder = nil // releases its oversized buffers
				return n, errcode.New(errcode.RecordListTooLarge, "request's records exceed the limit of %d bytes for a batch before compression", limit)
			}
		}
	}
	if b.Count() == 0 {
		return n, nil
	}
	if err := c.write(at+kafka.Offset(n), o); err != nil {
		return n, err
	}
	return n + b.Count(), nil
}

// splits reports whether the batch is one decision that needs several batches and may use them. If a record after the atomic prefix does not fit in
// a batch, the decision stays whole, so that it fails without appending anything. A prefix that does not fit fails as the first batch.
func (c *Core) splits() bool {
	e, capacity := &c.decisions[0].effects, c.batchCapacity()
	return len(c.decisions) == 1 && e.Splittable && c.bytes > capacity &&
		!slices.ContainsFunc(e.Records[e.AtomicPrefix:], func(r Record) bool { return recordOverhead+len(r.Key)+len(r.Value) > capacity })
}

// write appends the builder's batch.
func (c *Core) write(at kafka.Offset, o AppendOptions) error {
	c.buffer = c.builder.AppendTo(c.buffer[:0], at, c.Epoch)
	if len(c.buffer) > c.Log.MaxBatch() {
		return errcode.New(errcode.RecordListTooLarge, "request needs a batch of %d bytes, which exceeds the topic's max.message.bytes of %d",
			len(c.buffer), c.Log.MaxBatch())
	}
	return c.appendBuffer(at, o)
}

func (c *Core) appendMarker(m *Marker) (int, error) {
	at := c.saved.End()
	c.buffer = batch.AppendEndTxn(c.buffer[:0], at, c.Epoch, c.env.WallMs, m.EndTxn)
	if err := c.appendBuffer(at, AppendOptions{NowMs: c.env.WallMs, TransactionVersion: m.TransactionVersion, Ends: m.Ends}); err != nil {
		return 0, err
	}
	return 1, nil
}

// appendBuffer appends the buffer, which the state expects to land at offset at. If the log assigns a different offset, another writer has appended
// and the state must be reloaded.
func (c *Core) appendBuffer(at kafka.Offset, o AppendOptions) error {
	first, err := c.Log.Append(c.buffer, o)
	if err != nil {
		return err
	}
	if first != at {
		c.Notify(Note{Kind: UnexpectedAppend, Offset: first, Wanted: at})
		c.diverged = true
	}
	if cap(c.buffer) > maxCachedBuffer {
		c.buffer = nil
	}
	return nil
}

// maxCachedBuffer is the largest buffer that is reused for the next batch. It matches the default of group.coordinator.cached.buffer.max.bytes.
const maxCachedBuffer = 1 << 20
