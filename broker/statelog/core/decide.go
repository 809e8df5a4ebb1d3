package core

import (
	"kvorum/internal/kafka"
	"kvorum/internal/planted"
	"kvorum/protocol/batch"
	"kvorum/protocol/errors"
)

// decision is an event or a marker that the state has folded in, with what came of it.
// Until it is appended it can be taken back.
type decision struct {
	request *Request // nil of timers
	event   Event    // nil of a marker
	retryMs int64    // of a timer
	effects Effects
	// unreadable is why the loader would reject one of the records, or nil.
	unreadable error
}

func (d *decision) marker() *Marker {
	if d.request == nil {
		return nil
	}
	return d.request.Marker
}

// deciding is the batch in the making.
type deciding struct {
	// saved is the state before the first of the decisions.
	saved     State
	decisions []decision
	bytes     int // of their records, about
	builder   *batch.Builder
	buffer    []byte
	// moved are the timers that the first of the decisions, as many as looked, set or stop.
	moved  map[Timer]struct{}
	looked int
	// probe is a scratch state that loads the records of the batch before they are appended. It is created on first use.
	probe State
}

func (d *deciding) reset() {
	clear(d.decisions)
	clear(d.moved)
	d.saved, d.probe, d.decisions, d.bytes, d.looked = nil, nil, d.decisions[:0], 0, 0
}

// moves reports whether one of the decisions sets or stops a timer.
func (d *deciding) moves(t Timer) bool {
	if d.moved == nil {
		d.moved = map[Timer]struct{}{}
	}
	for ; d.looked < len(d.decisions); d.looked++ {
		for _, c := range d.decisions[d.looked].effects.Timers {
			d.moved[c.Timer] = struct{}{}
		}
	}
	_, yes := d.moved[t]
	return yes
}

// recordOverhead is more than a record takes in a batch beside its key and value.
const recordOverhead = 24

func sizeOf(records []Record) int {
	n := 0
	for _, r := range records {
		n += recordOverhead + len(r.Key) + len(r.Value)
	}
	return n
}

// step folds a decision in.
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

// evaluate folds a new decision in and notes its effects.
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
			return errors.New(errors.InvalidRecord, "the request needs a record that no coordinator could load: %v", err)
		}
	}
	return nil
}

// decide folds an event in and adds what comes of it to the batch. What does not
// fit goes into the next one.
func (c *Core) decide(d decision) {
	if c.saved == nil {
		c.saved = c.state.Clone()
	}
	c.evaluate(&d)
	size := sizeOf(d.effects.Records)
	alone := d.alone()
	if len(c.decisions) > 0 && (alone || c.bytes+size > c.room()) {
		// Take the state back to before this event: append the others first.
		c.state = c.saved.Clone()
		for i := range c.decisions {
			c.step(&c.decisions[i])
		}
		c.flush()
		if !c.usable() {
			// Who is parked has its answer by that, or will have.
			if d.marker() != nil {
				d.request.fail(errors.NotCoordinator)
			}
			return
		}
		c.saved = c.state.Clone()
		c.evaluate(&d)
		size, alone = sizeOf(d.effects.Records), d.alone()
	}
	c.decisions, c.bytes = append(c.decisions, d), c.bytes+size
	if alone || c.bytes > c.room() {
		c.flush()
	}
}

// alone reports whether the decision needs a batch of its own: it belongs to a producer, it may be split, or it will be rejected and must
// not fail other requests.
func (d *decision) alone() bool {
	return d.marker() != nil || d.unreadable != nil || len(d.effects.Records) > 0 && (d.effects.Transaction != nil || d.effects.Splittable)
}

// maxCompressedRecords limits the uncompressed size of the records in a compressed batch, in bytes. Earlier releases cannot load a larger
// batch, and they may lead the partition during a rolling upgrade.
const maxCompressedRecords = batch.DefaultInflateLimit

// room is how many bytes of records are collected in one batch. A single decision may exceed it if its records compress.
func (c *Core) room() int { return min(c.Log.MaxBatch()-batch.HeaderSize, maxCompressedRecords) }

// maxUncompressed is the largest size of a batch before compression.
func (c *Core) maxUncompressed() int {
	if c.Compression.Codec == batch.None {
		return c.Log.MaxBatch()
	}
	return batch.HeaderSize + maxCompressedRecords
}

// flush appends the batch. Then its answers and tasks wait for the high watermark and
// its timers are set; or the append fails, and nothing of it has happened.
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
	end, asked := c.state.End(), 0
	if appended > 0 {
		c.appended(end)
	}
	for i := range c.decisions {
		d := &c.decisions[i]
		c.apply(d.effects, end)
		if d.request != nil {
			asked++
		}
		if d.marker() != nil {
			c.reply(d.request, nil, end)
		}
	}
	c.Tell(Note{What: Appended, Requests: asked, Before: c.saved, After: c.state})
	c.deciding.reset()
}

// apply carries out the effects of a decision that is appended.
func (c *Core) apply(e Effects, end kafka.Offset) {
	for _, t := range e.Timers {
		c.timers.set(t)
	}
	for _, a := range e.Answers {
		r := c.parked[a.Token]
		if r == nil {
			panic("statelog: an answer for a request that does not wait")
		}
		delete(c.parked, a.Token)
		c.reply(r, a.Response, end)
	}
	for _, t := range e.Tasks {
		c.tasks = append(c.tasks, task{end, t})
	}
}

// append writes the records of all decisions, as one batch unless one decision
// has more than fits. It returns how many records, or markers, are in the log.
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
		b.SetProducer(-1, -1, 0, false) // a sequence without a producer, as Apache's coordinators write it
		if t := c.decisions[0].effects.Transaction; t != nil {
			b.SetProducer(t.Producer, t.Epoch, 0, true)
			o.Guard = t.Guard
		}
	}
	begin()
	for i := range c.decisions {
		e := &c.decisions[i].effects
		for _, r := range e.Records {
			if e.Splittable && b.Count() > 0 && b.Size()+recordOverhead+len(r.Key)+len(r.Value) > c.room() {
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
				return n, errors.New(errors.RecordListTooLarge, "the records of the request exceed the limit of %d bytes for a batch before compression", limit)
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

// write appends the builder's batch.
func (c *Core) write(at kafka.Offset, o AppendOptions) error {
	c.buffer = c.builder.AppendTo(c.buffer[:0], at, c.Epoch)
	if len(c.buffer) > c.Log.MaxBatch() {
		return errors.New(errors.RecordListTooLarge, "the records of the request need a batch of %d bytes, max.message.bytes of the topic is %d",
			len(c.buffer), c.Log.MaxBatch())
	}
	return c.put(at, o)
}

func (c *Core) appendMarker(m *Marker) (int, error) {
	at := c.saved.End()
	c.buffer = batch.AppendEndTxn(c.buffer[:0], at, c.Epoch, c.env.WallMs, m.EndTxn)
	if err := c.put(at, AppendOptions{NowMs: c.env.WallMs, TransactionVersion: m.TransactionVersion}); err != nil {
		return 0, err
	}
	return 1, nil
}

// put appends the buffer, which the state thinks to be at an offset. Where the
// log says otherwise somebody else has appended, and the state is built anew.
func (c *Core) put(at kafka.Offset, o AppendOptions) error {
	first, err := c.Log.Append(c.buffer, o)
	if err != nil {
		return err
	}
	if first != at {
		c.Tell(Note{What: Overtaken, Offset: first, Wanted: at})
		c.broken = true
	}
	if cap(c.buffer) > keptBuffer {
		c.buffer = nil
	}
	return nil
}

// keptBuffer is the largest buffer that is kept for the next batch, as
// group.coordinator.cached.buffer.max.bytes is by default.
const keptBuffer = 1 << 20
