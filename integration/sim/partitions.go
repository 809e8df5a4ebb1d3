package sim

import (
	"path"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/replica/core"
	"kvorum/broker/storage"
	"kvorum/broker/storage/producer"
	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

// partition is one replica. It consists of the production log, the production leader or follower core, and the shell between them.
type partition struct {
	b       *broker
	name    kafka.TopicPartition
	topicID kafka.TopicID
	log     *storage.Log

	leader      *core.Leader
	follower    *core.Follower
	leaderships int // the number of times that it has become the leader
	epoch       kafka.LeaderEpoch
	leaderID    kafka.BrokerID

	proposal *core.Proposal // the ISR change to send
	fetching waiting
	altering waiting
	parked   []parked
	// deposedAt is when the oracle noticed that the controllers had ended the leader epoch, or 0.
	deposedAt int64
}

// parked is a produce request that is waiting for the high watermark.
type parked struct {
	upTo        kafka.Offset
	leaderships int
	answer      func(error)
}

const segmentBytes = 16 << 10 // small, so that a run crosses many segment boundaries

// lagMaxMs returns replica.lag.time.max.ms. It must leave time for fast failover to act first.
func (w *World) lagMaxMs() int64 {
	if w.plan.FastFailover {
		return 6000
	}
	return 1500
}

// open opens a log from the broker's disk.
func (b *broker) open(name kafka.TopicPartition, id kafka.TopicID) *partition {
	dir := "/" + name.String()
	if err := b.fs.MkdirAll(dir, 0o755); err != nil {
		panic(err)
	}
	syncPath(b.fs, "/")
	c := b.checkpoints[name]
	p := &partition{b: b, name: name, topicID: id, epoch: kafka.NoEpoch, leaderID: kafka.NoLeader}
	o := storage.Options{Partition: name, TopicID: id, Dir: dir, Files: b.files, Config: b.w.logConfig(), RecoveryPoint: c.recovery,
		ProducerExpirationMs: 1 << 40, NowMs: b.wallClock(), LowerRecoveryPoint: func(_ *storage.Log, to kafka.Offset) error {
			c := b.checkpoints[name]
			c.recovery = to
			b.checkpoints[name] = c
			return nil
		}}
	b.watchLoss(&o)
	log, err := storage.Open(o)
	if err != nil {
		b.w.fail("Recovery", "broker %d failed to open %s: %v", b.id, path.Base(dir), err)
	}
	if d := log.Corruption(); d != nil { // no simulated fault corrupts fsynced data
		b.w.fail("Recovery", "broker %d found corrupt records in %s: %v", b.id, path.Base(dir), d.Err)
	}
	log.SetHighWatermark(c.highWatermark)
	p.log = log
	return p
}

func syncPath(fs vfs.FS, name string) {
	f, err := fs.OpenDir(name)
	if err == nil {
		err = f.Sync()
	}
	if err != nil {
		panic(err)
	}
	_ = f.Close()
}

// logConfig returns the log config of all topics.
func (w *World) logConfig() storage.LogConfig {
	c := storage.NewLogConfig(config.Layers{}, nil)
	c.SegmentBytes, c.IndexIntervalBytes = segmentBytes, 512
	c.RetentionMs, c.RetentionBytes = -1, -1
	if w.plan.Flush {
		c.FlushMessages = 1
	}
	return c
}

// applyImage updates the replica's role and state from the image.
func (p *partition) applyImage(im *image.Image, state *image.Partition) {
	if state.LeaderEpoch < p.epoch {
		return
	}
	leads := state.Leader == p.b.id
	s := p.coreState(im, state)
	if j := p.b.journal[p.name]; j != nil && j.DecidedBy(state.LeaderEpoch, state.PartitionEpoch) {
		delete(p.b.journal, p.name)
	}
	changed := state.LeaderEpoch != p.epoch || leads != (p.leader != nil)
	p.epoch, p.leaderID = state.LeaderEpoch, state.Leader
	switch {
	case leads && changed:
		p.lead(s)
	case leads:
		p.applyEffects(p.leader.Step(core.ImageChanged{State: s, NowMs: p.b.w.now}))
	case p.follower == nil:
		if p.follower = core.NewFollower(state.LeaderEpoch); p.leader != nil {
			p.follower.Resigned(p.leader)
		}
		p.resign()
	default:
		p.follower.Elected(state.LeaderEpoch)
	}
	if p.follower != nil {
		p.follower.Observe(state.LeaderEpoch, state.Leader, slices.Contains(state.ISR, p.b.id))
	}
}

func (p *partition) coreState(im *image.Image, state *image.Partition) core.State {
	minISR := 1
	if v, ok := im.ConfigValue(image.Resource{Type: image.ResourceTopic, Name: p.name.Topic}, "min.insync.replicas"); ok {
		minISR = int(v[0] - '0')
	}
	s := core.State{LeaderEpoch: state.LeaderEpoch, PartitionEpoch: state.PartitionEpoch, ISR: state.ISR, MinISR: minISR}
	for _, id := range state.Replicas {
		r := core.Replica{ID: id, Epoch: kafka.NoBrokerEpoch}
		if b := im.Broker(id); b != nil {
			r.Epoch, r.Active, r.FastFailover = b.Epoch, b.Active(), b.SupportsFastFailover()
		}
		s.Replicas = append(s.Replicas, r)
	}
	return s
}

// lead starts a leader epoch.
func (p *partition) lead(s core.State) {
	p.log.AssignEpochStart(s.LeaderEpoch, p.log.LogEnd())
	p.deposedAt = 0
	p.b.w.oracle.elected(p, s.LeaderEpoch)
	if p.leader != nil {
		p.applyEffects(p.leader.Step(core.ImageChanged{State: s, NowMs: p.b.w.now}))
		return
	}
	p.follower = nil
	p.leaderships++
	p.b.w.tracef("broker %d leads %s in epoch %d from offset %d, high watermark %d",
		p.b.id, p.name, s.LeaderEpoch, p.log.LogEnd(), p.log.HighWatermark())
	p.b.w.event("leader elected")
	var e core.Effects
	p.leader, e = core.NewLeader(core.LeaderOptions{Self: p.b.id, LagMaxMs: p.b.w.lagMaxMs(), SlowFollowerMs: slowFollowerMs, State: s, End: p.log.LogEnd(),
		HighWatermark: p.log.HighWatermark(), Proposed: p.b.journal[p.name], NowMs: p.b.w.now})
	p.applyEffects(e)
}

// resign ends leadership and fails the waiting produce requests.
func (p *partition) resign() {
	p.leader, p.proposal = nil, nil
	p.release()
}

func (p *partition) applyEffects(e core.Effects) {
	if e.HighWatermarkMoved {
		p.log.SetHighWatermark(p.leader.HighWatermark())
		p.b.w.oracle.committed(p)
	}
	if e.Propose != nil {
		if p.proposal = e.Propose; e.Propose.Expands() {
			p.b.journal[p.name] = e.Propose
		}
	}
	p.release()
}

// release completes the parked requests that no longer need to wait.
func (p *partition) release() {
	kept := p.parked[:0]
	for _, q := range p.parked {
		switch err, done := p.reached(q); {
		case done:
			q.answer(err)
		default:
			kept = append(kept, q)
		}
	}
	p.parked = kept
}

// reached corresponds to Partition.checkEnoughReplicasReachOffset in Apache Kafka.
func (p *partition) reached(q parked) (error, bool) {
	switch {
	case p.leader == nil || p.leaderships != q.leaderships:
		return errcode.New(errcode.NotLeaderOrFollower, "no longer the leader"), true
	case p.leader.HighWatermark() < q.upTo:
		return nil, false
	case p.leader.UnderMinISR():
		return errcode.New(errcode.NotEnoughReplicasAfterAppend, "not enough in-sync replicas"), true
	default:
		return nil, true
	}
}

func (p *partition) tick() {
	if p.leader == nil {
		return
	}
	e := p.leader.Step(core.Tick{NowMs: p.b.w.now})
	if e.Propose != nil {
		p.b.w.lagShrinks[partitionVersion{p.name, e.Propose.PartitionEpoch}] = true
	}
	if p.applyEffects(e); p.b.fastFailover() {
		p.evaluateSample()
		p.checkLease()
	}
}

// produce appends a client's batch with acks=all.
func (p *partition) produce(records []byte, respond func(kafka.Offset, error)) {
	switch {
	case p.b.stalledDisk > 0: // the request times out
	case p.b.lowDisk > 0:
		respond(0, errcode.KafkaStorageError.Err())
	default:
		p.write(records, storage.AppendOptions{Origin: producer.Client, NowMs: p.b.wallClock()}, respond)
	}
}

// write appends a batch from a client or a coordinator and responds once it is committed.
func (p *partition) write(records []byte, o storage.AppendOptions, respond func(kafka.Offset, error)) {
	if p.leader == nil {
		respond(0, errcode.New(errcode.NotLeaderOrFollower, "not the leader"))
		return
	}
	if p.leader.UnderMinISR() {
		p.b.w.event("produce rejected under min ISR")
		respond(0, errcode.New(errcode.NotEnoughReplicas, "not enough in-sync replicas"))
		return
	}
	if p.deposed() {
		p.b.w.event("zombie leader appended")
	}
	done, err := p.log.AppendLeader(records, p.leader.Epoch(), o)
	if err != nil {
		respond(0, err)
		return
	}
	if done.Duplicate {
		p.b.w.event("duplicate batch detected")
	} else {
		p.applyEffects(p.leader.Step(core.Appended{End: done.Last + 1, NowMs: p.b.w.now}))
		p.leader.StartSample(p.b.w.now)
	}
	p.parked = append(p.parked, parked{upTo: done.Last + 1, leaderships: p.leaderships, answer: func(err error) { respond(done.First, err) }})
	p.release()
}

// deposed reports whether the controllers have started a later leader epoch.
func (p *partition) deposed() bool {
	latest := partitionIn(p.b.w.oracle.latest, p.name)
	return latest != nil && latest.LeaderEpoch > p.epoch
}

// proposeAgain sends the leader's pending ISR change, retrying until it is decided.
func (p *partition) proposeAgain() {
	change := p.proposal
	if p.leader == nil || change == nil || p.altering.busy(p.b.w.now) {
		return
	}
	if p.leader.Proposed() != change {
		p.proposal = nil
		return
	}
	req := kmsg.NewPtrAlterPartitionRequest()
	req.Version = 3
	req.BrokerID, req.BrokerEpoch = int32(p.b.id), int64(p.b.epoch)
	t := kmsg.NewAlterPartitionRequestTopic()
	t.TopicID = p.topicID
	part := kmsg.NewAlterPartitionRequestTopicPartition()
	part.Partition, part.LeaderEpoch, part.PartitionEpoch = int32(p.name.Partition), int32(change.LeaderEpoch), int32(change.PartitionEpoch)
	for _, m := range change.ISR {
		e := kmsg.NewAlterPartitionRequestTopicPartitionNewEpochISR()
		e.BrokerID, e.BrokerEpoch = int32(m.ID), int64(m.Epoch)
		if m.ID == p.b.id {
			e.BrokerEpoch = int64(p.b.epoch)
		}
		part.NewEpochISR = append(part.NewEpochISR, e)
	}
	t.Partitions = append(t.Partitions, part)
	req.Topics = append(req.Topics, t)
	call := p.altering.begin(p.b.w.now)
	p.b.w.event("ISR change proposed")
	p.b.w.callController(p.b.node(), p.b.pickController(), req, func(r kmsg.Response) {
		if p.altering.done(call) {
			p.altered(change, r)
		}
	})
	p.b.w.proposed(p, change)
}

func (p *partition) altered(change *core.Proposal, r kmsg.Response) {
	a := core.AlterPartitionResult{Proposal: change, Outcome: core.Failed, NowMs: p.b.w.now}
	if resp, ok := r.(*kmsg.AlterPartitionResponse); ok && resp.ErrorCode == 0 && len(resp.Topics) == 1 {
		part := resp.Topics[0].Partitions[0]
		a.Outcome, a.PartitionEpoch = core.OutcomeOf(errcode.Code(part.ErrorCode)), kafka.PartitionEpoch(part.PartitionEpoch)
	}
	if a.Withdrawn() && p.b.journal[p.name] == change {
		delete(p.b.journal, p.name)
	}
	if p.leader != nil {
		p.applyEffects(p.leader.Step(a))
	}
}

// position returns the log's end offset, high watermark and last epoch.
func (p *partition) position() core.Position {
	return core.Position{End: p.log.LogEnd(), HighWatermark: p.log.HighWatermark(), LastEpoch: p.log.LatestEpoch()}
}

// fetch sends a follower fetch to the leader.
func (p *partition) fetch() {
	if p.follower == nil || p.leaderID == kafka.NoLeader || p.fetching.busy(p.b.w.now) {
		return
	}
	if p.b.slowFetches > 0 && !p.b.w.chance(100) {
		return
	}
	fetchReq, ok := p.follower.NextFetch(p.position())
	if !ok {
		return
	}
	call, leader := p.fetching.begin(p.b.w.now), p.b.w.brokers[p.leaderID]
	me, epoch, instance := p.b.id, p.b.epoch, p.b.starts
	p.b.w.send(p.b.node(), leader.node(), func() {
		a, records, ok := leader.serve(p.name, me, epoch, fetchReq)
		p.b.w.send(leader.node(), p.b.node(), func() {
			p.b.monitor.recordResponse(leader.id, p.b.w.now)
			if p.b.starts == instance && p.fetching.done(call) && ok && p.b.stalledDisk == 0 {
				p.applyFetch(fetchReq, a, records)
			}
		})
	})
}

// serve handles a follower's fetch. It returns false for an error that the follower must retry.
func (b *broker) serve(
	name kafka.TopicPartition, from kafka.BrokerID, epoch kafka.BrokerEpoch, fetchReq core.FetchRequest,
) (a core.FetchResponse, records []byte, ok bool) {
	a.Diverging = kafka.EpochOffset{Epoch: kafka.NoEpoch}
	reachable := b.monitor.detector.RecordFetch(from, b.w.now)
	p := b.partition(name)
	if p == nil || p.leader == nil || fetchReq.LeaderEpoch > p.epoch || !p.leader.Admits(from, epoch) {
		return a, nil, false
	}
	if fetchReq.LeaderEpoch < p.epoch {
		a.Fenced = true
		return a, nil, true
	}
	p.checkNoLossProven(from, fetchReq)
	a.HighWatermark, a.LogStart, a.LogEnd = p.log.HighWatermark(), p.log.LogStart(), p.log.LogEnd()
	if fetchReq.LastEpoch != kafka.NoEpoch {
		switch e, end := p.log.EpochEnd(fetchReq.LastEpoch); {
		case e == kafka.NoEpoch || end == kafka.NoOffset:
			a.OutOfRange = true
			return a, nil, true
		case e < fetchReq.LastEpoch || end < fetchReq.Offset:
			a.Diverging = kafka.EpochOffset{Epoch: e, Offset: end}
			b.w.event("divergence reported")
			return a, nil, true
		}
	}
	if fetchReq.Offset < a.LogStart || fetchReq.Offset > a.LogEnd {
		a.OutOfRange = true
		return a, nil, true
	}
	if fetchReq.Offset < a.LogEnd {
		records = p.read(fetchReq.Offset, a.LogEnd, b.w.fetchSize())
		a.Records = len(records) > 0
	}
	p.applyEffects(p.leader.Step(core.FollowerFetched{
		ID: from, BrokerEpoch: epoch, Offset: fetchReq.Offset, LogStart: a.LogStart, Faulty: !reachable || b.w.brokers[from].stalledDisk > 0, NowMs: b.w.now,
	}))
	return a, records, true
}

// read returns complete batches starting at an offset.
func (p *partition) read(from, upTo kafka.Offset, maxBytes int) []byte {
	s, err := p.log.Read(from, maxBytes, upTo, true)
	if err != nil {
		p.b.w.fail("ConsistentRead", "broker %d failed to read %s at offset %d: %v", p.b.id, p.name, from, err)
	}
	if s.Len() == 0 {
		return nil
	}
	defer s.Release()
	data, err := s.AppendTo(nil)
	if err != nil {
		panic(err)
	}
	return data
}

// applyFetch applies a fetch response to the log, as the follower core decides.
func (p *partition) applyFetch(fetchReq core.FetchRequest, a core.FetchResponse, records []byte) {
	if p.follower == nil {
		return
	}
	d, ok := p.follower.HandleResponse(fetchReq, a, p.position(), func(e kafka.LeaderEpoch) kafka.EpochOffset {
		epoch, end := p.log.EpochEnd(e)
		return kafka.EpochOffset{Epoch: epoch, Offset: end}
	})
	if !ok {
		return
	}
	var err error
	switch {
	case d.Truncate:
		p.b.w.tracef("broker %d truncates %s from offset %d to %d", p.b.id, p.name, p.log.LogEnd(), d.To)
		p.b.w.event("follower truncated")
		p.setAside(d)
		err = p.log.TruncateTo(d.To)
	case d.Restart:
		err = p.log.TruncateFullyAndStartAt(d.To)
	case d.Append:
		err = p.append(records, d.UpToEpoch)
	}
	if err != nil {
		p.b.w.fail("LogMatching", "broker %d failed to apply a fetch from leader %d for %s at offset %d: %v", p.b.id, p.leaderID, p.name, fetchReq.Offset, err)
	}
	p.log.SetHighWatermark(max(p.log.HighWatermark(), d.HighWatermark))
}

// append appends the batches whose leader epoch is at most upTo.
func (p *partition) append(records []byte, upTo kafka.LeaderEpoch) error {
	n := 0
	for v, err := range batch.All(records) {
		if err != nil {
			return err
		}
		if v.Epoch() > upTo {
			break
		}
		n += v.Size()
	}
	if n == 0 {
		return nil
	}
	_, err := p.log.AppendFollower(records[:n], p.b.wallClock())
	return err
}
