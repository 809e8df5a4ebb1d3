package tiered

import (
	replica "kvorum/broker/replica/core"
	"kvorum/broker/replica/follower"
	"kvorum/broker/storage"
	"kvorum/broker/storage/producer"
	"kvorum/integration/sim/internal/leaderlog"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// producerID identifies the only producer. Its sequence numbers equal the offsets, so they are valid in every history.
const producerID = 1

func (b *broker) leadership() *leadership { return b.w.controller.leaderships[b.image.epoch] }

// lead appends records, shrinks the ISR and advances the high watermark.
func (b *broker) lead() {
	w, l := b.w, b.leadership()
	if b.image.config.Tiered {
		b.ledTiered = b.image.epoch
	} else if b.tasks[untierTask] == nil && b.untieringDue() && w.Chance(4) {
		b.startTask(untierTask, b.untier)
	}
	if !w.Healing && w.Chance(3) {
		b.produce()
	}
	if w.Chance(16) {
		b.settleStart()
	}
	committed := b.log.LogEnd()
	for id := range kafka.BrokerID(brokerCount) {
		if id != b.id && w.Now-l.caughtUpMs[id] > lagMaxMs {
			w.controller.alterISR(b, id, false)
		}
		if id != b.id && l.isr[id] {
			committed = min(committed, l.fetched[id])
		}
	}
	if committed > b.log.HighWatermark() {
		b.log.SetHighWatermark(committed)
		w.oracle.committed(b)
	}
}

// produce appends a batch of one record.
func (b *broker) produce() {
	w, offset := b.w, b.log.LogEnd()
	timestampMs := w.Now - w.Rand.Int64N(5*stepMs)
	builder := batch.NewBuilder(batch.None.Default())
	builder.SetProducer(producerID, 0, int32(offset), false)
	builder.Add(timestampMs, nil, make([]byte, w.Rand.IntN(32)))
	data := builder.AppendTo(nil, offset, b.image.epoch)
	w.oracle.appended(&record{epoch: b.image.epoch, offset: offset, timestampMs: timestampMs, data: string(data)})
	batch.Restamp(batch.View(data), 0, kafka.NoEpoch)
	done, err := b.log.AppendLeader(data, b.image.epoch, storage.AppendOptions{Origin: producer.Client, NowMs: w.Now})
	if err != nil || done.Duplicate {
		w.Failf("ProducerState", "broker %d did not append sequence number %d: %v", b.id, offset, err)
	}
	w.Event("record produced")
	b.maybeRoll()
}

// maybeRoll makes the replicas roll at different offsets.
func (b *broker) maybeRoll() {
	if b.w.Chance(16) && b.log.ActiveBase() < b.log.LogEnd() {
		b.w.must(b.log.Roll(b.w.Now))
	}
}

// source returns the leader that a follower can reach in its leader epoch, or nil.
func (b *broker) source() *broker {
	if b.image.leader == kafka.NoLeader {
		return nil
	}
	leader := b.w.brokers[b.image.leader]
	if !leader.leads() || leader.image.epoch != b.image.epoch || leader.noPeers.active() || b.noPeers.active() {
		return nil
	}
	return leader
}

func (b *broker) epochEnd(epoch kafka.LeaderEpoch) kafka.EpochOffset {
	return follower.EpochEndsOf(b.log)(epoch)
}

// fetch sends one fetch request and applies the response.
func (b *broker) fetch() {
	leader := b.source()
	if leader == nil || b.tasks[bootstrapTask] != nil {
		return
	}
	w, at := b.w, follower.PositionOf(b.log)
	request, _ := b.follower.NextFetch(at)
	response, records, moved := leader.serve(b.id, request)
	optional := response.Records && !b.copiesAll && w.plan.FromLastTiered && replica.MaySkipTiered(response, at)
	if b.image.config.Tiered && (moved || optional) {
		b.startTask(bootstrapTask, func(t *task) { b.bootstrap(t, request, moved) })
		return
	}
	change, ok := b.follower.HandleResponse(request, response, at, b.epochEnd)
	if moved || !ok {
		return
	}
	if change.Truncate && change.To < b.log.FirstSegmentBase() {
		w.Event("truncation below the local start")
	}
	w.must(follower.ApplyChange(b.log, change, records, w.Now, func() { b.log.SetHighWatermark(max(b.log.HighWatermark(), change.HighWatermark)) }))
	if change.Truncate || change.Restart {
		w.Tracef("broker %d truncates or restarts its log at offset %d and has %s", b.id, change.To, b.describe())
		return
	}
	if change.Append {
		b.maybeRoll()
	}
	b.copyPrefix(leader)
}

// serve handles a follower's fetch request. moved means OFFSET_MOVED_TO_TIERED_STORAGE.
func (b *broker) serve(from kafka.BrokerID, request replica.FetchRequest) (a replica.FetchResponse, records []byte, moved bool) {
	a, ok := leaderlog.Check(b.log, request.Offset, request.LastEpoch)
	if a.OutOfRange {
		a.Note = b.exchangeNotes(request, false)
	}
	if !ok {
		return a, nil, false
	}
	if request.Offset < b.log.LocalStart() {
		return a, nil, true
	}
	if a.Records = request.Offset < a.LogEnd; a.Records {
		records = b.read(request.Offset, 450)
	}
	l := b.leadership()
	a.Note, l.logStart[from] = b.exchangeNotes(request, true), request.LogStart
	if l.fetched[from] = request.Offset; request.Offset >= max(a.HighWatermark, l.start) {
		l.caughtUpMs[from] = b.w.Now
		b.w.controller.alterISR(b, from, true)
	}
	return a, records, false
}

// read returns complete batches from the local log.
func (b *broker) read(from kafka.Offset, maxBytes int) []byte {
	data, err := leaderlog.ReadBatches(b.log, from, maxBytes)
	b.w.must(err)
	return data
}
