package cluster

import (
	"math"
	"path"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/deletion"
	"kvorum/broker/replica/core"
	"kvorum/broker/replica/follower"
	"kvorum/broker/storage"
	"kvorum/broker/storage/producer"
	"kvorum/config"
	"kvorum/integration/sim/internal/leaderlog"
	"kvorum/integration/sim/internal/network"
	"kvorum/integration/sim/internal/powerloss"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/protocol/errcode"
)

// Replica is a broker's copy of a partition. It consists of the production log, the production leader or follower core, and the shell between them.
type Replica struct {
	w       *World
	Broker  *Broker
	Name    kafka.TopicPartition
	TopicID kafka.TopicID
	Log     *storage.Log

	Leader      *core.Leader // nil unless the replica is the leader
	follower    *core.Follower
	leaderships int // the number of times that it has become the leader
	Epoch       kafka.LeaderEpoch
	leaderID    kafka.BrokerID

	proposal *core.Proposal // the ISR change to send
	fetching network.Call
	altering network.Call
	parked   []parked
	// state is the partition in the last image, or nil before the first one.
	state *image.Partition
	// source is what the log's config was built from, repair is the copy that will replace the log, and assigning is a report of the replica's directory. Only
	// runs with deletions use them.
	source    configSource
	repair    *repairCopy
	assigning network.Call
	// resignedAt is the log start offset with which the replica last gave up its leadership, or 0.
	resignedAt kafka.Offset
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
	if w.Plan.FastFailover {
		return 6000
	}
	return 1500
}

// open opens a replica from the broker's disk.
func (b *Broker) open(name kafka.TopicPartition, id kafka.TopicID) *Replica {
	p := &Replica{w: b.w, Broker: b, Name: name, TopicID: id, Epoch: kafka.NoEpoch, leaderID: kafka.NoLeader}
	p.openLog(b.w.logConfig(), false)
	b.checkDurable(name, p.Log.LogEnd())
	return p
}

// openLog opens the replica's log with its checkpoints. clean is true if the log has just been closed.
func (p *Replica) openLog(config storage.LogConfig, clean bool) {
	c, o := p.Broker.checkpoints[p.Name], p.logOptions("/"+p.Name.String())
	o.Config, o.Clean, o.LogStart, o.RecoveryPoint, o.Cleaned = config, clean, c.start, c.recovery, c.cleaned
	o.WAL = p.Broker.wal
	o.Owner = logOwner{replica: p}
	p.Broker.watchLoss(&o)
	p.Log = p.Broker.openLog(o)
	p.Log.SetHighWatermark(c.highWatermark)
	p.noteLostTail(c)
}

// logOwner maintains the checkpoints of a replica's log.
type logOwner struct {
	storage.Standalone
	replica *Replica
}

func (o logOwner) LowerRecoveryPoint(to kafka.Offset) error {
	o.replica.updateCheckpoint(func(c *checkpoint) { c.recovery, c.cleaned = to, min(c.cleaned, to) })
	return nil
}

func (p *Replica) logOptions(dir string) storage.Options {
	b := p.Broker
	return storage.Options{
		Partition: p.Name, TopicID: p.TopicID, Dir: dir, Directory: b.directory(), Files: b.files, Config: b.w.logConfig(),
		ProducerExpirationMs: 1 << 40, NowMs: b.WallClock(),
	}
}

// openLog opens a log, and creates its directory if necessary.
func (b *Broker) openLog(o storage.Options) *storage.Log {
	must(b.fs.MkdirAll(o.Dir, 0o755))
	powerloss.Sync(b.fs, "/")
	log, err := storage.Open(o)
	if err != nil {
		b.w.Failf("Recovery", "broker %d failed to open %s: %v", b.ID, path.Base(o.Dir), err)
	}
	if d := log.Corruptions().First(); d != nil { // no simulated fault corrupts fsynced data
		b.w.Failf("Recovery", "broker %d found corrupt records in %s: %v", b.ID, path.Base(o.Dir), d.Err)
	}
	return log
}

// logConfig returns the log config of all topics.
func (w *World) logConfig() storage.LogConfig {
	c := storage.NewLogConfig(config.Layers{}, nil)
	c.SegmentBytes, c.IndexIntervalBytes = segmentBytes, 512
	c.RetentionMs, c.RetentionBytes = -1, -1
	if !w.Plan.Flush {
		c.FlushMessages = math.MaxInt64
	}
	return c
}

// applyImage updates the replica's role and state from the image.
func (p *Replica) applyImage(im *image.Image, state *image.Partition) {
	if state.LeaderEpoch < p.Epoch {
		return
	}
	p.observeTail(state)
	if p.w.deletions != nil {
		p.closeGap(state)
		p.applyConfig(im)
	}
	leads := state.Leader == p.Broker.ID
	changed := state.LeaderEpoch != p.Epoch || leads != (p.Leader != nil)
	if changed {
		p.completeFlush() // Both roles start from the log end offset, which other brokers then count as durable.
	}
	p.state = state
	s := p.coreState(im, state)
	if j := p.Broker.journal[p.Name]; j != nil && j.DecidedBy(state.LeaderEpoch, state.PartitionEpoch) {
		delete(p.Broker.journal, p.Name)
	}
	p.Epoch, p.leaderID = state.LeaderEpoch, state.Leader
	switch {
	case leads && changed:
		p.lead(s)
	case leads:
		p.applyEffects(p.Leader.Step(core.ImageChanged{State: s, NowMs: p.w.Now}))
	case p.follower == nil:
		p.follower = core.NewFollower(state.LeaderEpoch)
		p.resign()
	default:
		p.follower.Elected(state.LeaderEpoch)
	}
}

func (p *Replica) coreState(im *image.Image, state *image.Partition) core.State {
	minISR := 1
	if v, ok := im.ConfigValue(image.Resource{Type: image.ResourceTopic, Name: p.Name.Topic}, "min.insync.replicas"); ok {
		minISR = int(v[0] - '0')
	}
	s := core.State{LeaderEpoch: state.LeaderEpoch, PartitionEpoch: state.PartitionEpoch, ISR: state.ISR, MinISR: minISR, Interim: p.Broker.interim(im)}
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
func (p *Replica) lead(s core.State) {
	p.Log.AssignEpochStart(s.LeaderEpoch, p.Log.LogEnd())
	p.deposedAt = 0
	p.w.oracle.elected(p, s.LeaderEpoch)
	if p.Leader != nil {
		p.applyEffects(p.Leader.Step(core.ImageChanged{State: s, NowMs: p.w.Now}))
		return
	}
	p.follower = nil
	p.leaderships++
	p.w.Tracef("broker %d leads %s in epoch %d from offset %d, high watermark %d",
		p.Broker.ID, p.Name, s.LeaderEpoch, p.Log.LogEnd(), p.Log.HighWatermark())
	p.w.Event("leader elected")
	var e core.Effects
	p.Leader, e = core.NewLeader(core.LeaderOptions{Self: p.Broker.ID, LagMaxMs: p.w.lagMaxMs(), SlowFollowerMs: slowFollowerMs, State: s, End: p.Log.LogEnd(),
		HighWatermark: p.Log.HighWatermark(), Proposed: p.Broker.journal[p.Name], NowMs: p.w.Now})
	p.applyEffects(e)
}

// resign ends leadership and fails the waiting produce requests.
func (p *Replica) resign() {
	p.Leader, p.proposal = nil, nil
	p.release()
}

func (p *Replica) applyEffects(e core.Effects) {
	if e.HighWatermarkMoved {
		p.Log.SetHighWatermark(p.Leader.HighWatermark())
		p.w.oracle.committed(p)
	}
	if e.Propose != nil {
		if p.proposal = e.Propose; e.Propose.Expands() {
			p.Broker.journal[p.Name] = e.Propose
		}
	}
	p.release()
}

// release completes the parked requests that no longer need to wait.
func (p *Replica) release() {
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
func (p *Replica) reached(q parked) (error, bool) {
	switch {
	case p.Leader == nil || p.leaderships != q.leaderships:
		return errcode.New(errcode.NotLeaderOrFollower, "no longer the leader"), true
	case p.Leader.HighWatermark() < q.upTo:
		return nil, false
	case p.Leader.UnderMinISR():
		return errcode.New(errcode.NotEnoughReplicasAfterAppend, "not enough in-sync replicas"), true
	default:
		return nil, true
	}
}

func (p *Replica) tick() {
	if p.Leader == nil {
		return
	}
	e := p.Leader.Step(core.Tick{NowMs: p.w.Now})
	if e.Propose != nil {
		p.w.lagShrinks[partitionVersion{p.Name, e.Propose.PartitionEpoch}] = true
	}
	if l := p.Log; l.Deletions().Note().InDoubt() || l.Deletions().PrefixGap() != deletion.NoGap {
		must(l.Deletions().Settle(p.Leader.LowestStart(l.LogStart())))
	}
	if p.applyEffects(e); p.Broker.fastFailover() {
		p.evaluateSample()
		p.checkLease()
	}
}

// Produce appends a client's batch with acks=all.
func (p *Replica) Produce(records []byte, respond func(kafka.Offset, error)) {
	switch {
	case p.Broker.stalledDisk > 0: // the request times out
	case p.Broker.lowDisk > 0:
		respond(0, errcode.KafkaStorageError.Err())
	default:
		p.Write(records, storage.AppendOptions{Origin: producer.Client, NowMs: p.Broker.WallClock()}, respond)
	}
}

// Write appends a batch from a client or a coordinator and responds once it is committed.
func (p *Replica) Write(records []byte, o storage.AppendOptions, respond func(kafka.Offset, error)) {
	if p.Leader == nil {
		respond(0, errcode.New(errcode.NotLeaderOrFollower, "not the leader"))
		return
	}
	if p.Leader.UnderMinISR() || !p.Leader.Writable() {
		p.w.Event("produce rejected under min ISR")
		respond(0, errcode.New(errcode.NotEnoughReplicas, "not enough in-sync replicas"))
		return
	}
	if p.Deposed() {
		p.w.Event("zombie leader appended")
	}
	done, err := p.Log.AppendLeader(records, p.Leader.Epoch(), o)
	if err != nil {
		respond(0, err)
		return
	}
	if done.Duplicate {
		p.w.Event("duplicate batch detected")
	} else {
		p.Appended(done.Last + 1)
		p.Leader.StartSample(p.w.Now)
		p.measureTail()
	}
	p.parked = append(p.parked, parked{upTo: done.Last + 1, leaderships: p.leaderships, answer: func(err error) { respond(done.First, err) }})
	p.release()
}

// Appended reports a new log end offset to the leader core.
func (p *Replica) Appended(end kafka.Offset) {
	p.applyEffects(p.Leader.Step(core.Appended{End: end, Unflushed: max(0, end-p.Log.FlushedEnd()), NowMs: p.w.Now}))
}

// Deposed reports whether the controllers have started a later leader epoch than the replica's.
func (p *Replica) Deposed() bool { return p.EpochEnded(p.Epoch) }

// EpochEnded reports whether the controllers have started a later leader epoch than the given one.
func (p *Replica) EpochEnded(epoch kafka.LeaderEpoch) bool {
	latest := PartitionIn(p.w.Latest(), p.Name)
	return latest != nil && latest.LeaderEpoch > epoch
}

// proposeAgain sends the leader's pending ISR change, retrying until it is decided.
func (p *Replica) proposeAgain() {
	change := p.proposal
	if p.Leader == nil || change == nil || p.altering.Busy(p.w.Now) {
		return
	}
	if p.Leader.Proposed() != change {
		p.proposal = nil
		return
	}
	req := kmsg.NewPtrAlterPartitionRequest()
	req.Version = 3
	req.BrokerID, req.BrokerEpoch = int32(p.Broker.ID), int64(p.Broker.epoch)
	t := kmsg.NewAlterPartitionRequestTopic()
	t.TopicID = p.TopicID
	part := kmsg.NewAlterPartitionRequestTopicPartition()
	part.Partition, part.LeaderEpoch, part.PartitionEpoch = int32(p.Name.Partition), int32(change.LeaderEpoch), int32(change.PartitionEpoch)
	for _, m := range change.ISR {
		e := kmsg.NewAlterPartitionRequestTopicPartitionNewEpochISR()
		e.BrokerID, e.BrokerEpoch = int32(m.ID), int64(m.Epoch)
		if m.ID == p.Broker.ID {
			e.BrokerEpoch = int64(p.Broker.epoch)
		}
		part.NewEpochISR = append(part.NewEpochISR, e)
	}
	t.Partitions = append(t.Partitions, part)
	req.Topics = append(req.Topics, t)
	call := p.altering.Begin(p.w.Now)
	p.w.Event("ISR change proposed")
	p.w.callController(p.Broker.Node(), p.Broker.pickController(), req, func(r kmsg.Response) {
		if p.altering.Done(call) {
			p.altered(change, r)
		}
	})
	p.w.proposed(p, change)
}

func (p *Replica) altered(change *core.Proposal, r kmsg.Response) {
	a := core.AlterPartitionResult{Proposal: change, Outcome: core.Failed, NowMs: p.w.Now}
	if resp, ok := r.(*kmsg.AlterPartitionResponse); ok && resp.ErrorCode == 0 && len(resp.Topics) == 1 {
		part := resp.Topics[0].Partitions[0]
		a.Outcome, a.PartitionEpoch = core.OutcomeOf(errcode.Code(part.ErrorCode)), kafka.PartitionEpoch(part.PartitionEpoch)
	}
	if a.Withdrawn() && p.Broker.journal[p.Name] == change {
		delete(p.Broker.journal, p.Name)
	}
	if p.Leader != nil {
		p.applyEffects(p.Leader.Step(a))
	}
}

// fetch sends a follower fetch to the leader.
func (p *Replica) fetch() {
	if p.follower == nil || p.leaderID == kafka.NoLeader || p.fetching.Busy(p.w.Now) || p.Log.FlushDue() {
		return
	}
	if p.Broker.slowFetches > 0 && !p.w.Chance(100) {
		return
	}
	fetchReq, ok := p.follower.NextFetch(follower.PositionOf(p.Log))
	if !ok {
		return
	}
	call, leader := p.fetching.Begin(p.w.Now), p.w.Brokers[p.leaderID]
	me, epoch, instance := p.Broker.ID, p.Broker.epoch, p.Broker.Starts
	p.w.Net.Send(p.Broker.Node(), leader.Node(), func() {
		a, records, ok := leader.serve(p.Name, me, epoch, fetchReq)
		p.w.Net.Send(leader.Node(), p.Broker.Node(), func() {
			p.Broker.monitor.recordResponse(leader.ID, p.w.Now)
			if p.Broker.Starts == instance && p.fetching.Done(call) && ok && p.Broker.stalledDisk == 0 {
				p.applyFetch(fetchReq, a, records)
			}
		})
	})
}

// serve handles a follower's fetch. It returns false for an error that the follower must retry.
func (b *Broker) serve(
	name kafka.TopicPartition, from kafka.BrokerID, epoch kafka.BrokerEpoch, fetchReq core.FetchRequest,
) (a core.FetchResponse, records []byte, ok bool) {
	a.Diverging = kafka.EpochOffset{Epoch: kafka.NoEpoch}
	reachable := b.monitor.detector.RecordFetch(from, b.w.Now)
	p := b.Replica(name)
	if p == nil || p.Leader == nil || fetchReq.LeaderEpoch > p.Epoch || !p.Leader.Admits(from, epoch) {
		return a, nil, false
	}
	if fetchReq.LeaderEpoch < p.Epoch {
		a.Fenced = true
		return a, nil, true
	}
	if p.Leader.HasLostTail(from, fetchReq.LastEpoch, fetchReq.Offset, p.Log.LogEnd()) {
		return a, nil, false
	}
	p.checkNoLossProven(from, fetchReq)
	a, records = p.respond(fetchReq, p.Log.LogEnd())
	if !a.OutOfRange && a.Diverging.Epoch == kafka.NoEpoch {
		p.applyEffects(p.Leader.Step(core.FollowerFetched{
			ID: from, BrokerEpoch: epoch, Offset: fetchReq.Offset, LogStart: fetchReq.LogStart,
			Faulty: !reachable || b.w.Brokers[from].stalledDisk > 0, NowMs: b.w.Now,
		}))
	}
	if a.OutOfRange && fetchReq.Offset < a.LogStart {
		p.Leader.AllowSkip(a.LogStart)
	}
	p.addNote(fetchReq, &a, true)
	return a, records, true
}

// respond checks the position of a fetch and reads the records below an offset.
func (p *Replica) respond(fetchReq core.FetchRequest, upTo kafka.Offset) (a core.FetchResponse, records []byte) {
	a, ok := leaderlog.Check(p.Log, fetchReq.Offset, fetchReq.LastEpoch)
	if a.Diverging.Epoch != kafka.NoEpoch {
		p.w.Event("divergence reported")
	}
	if ok && fetchReq.Offset < upTo {
		records = p.Read(fetchReq.Offset, upTo, p.w.fetchSize())
		a.Records = len(records) > 0
	}
	return a, records
}

// addNote exchanges deletion notes with a follower or a repair copy, as Partition.readForReplica does.
func (p *Replica) addNote(fetchReq core.FetchRequest, a *core.FetchResponse, follower bool) {
	if a.Diverging.Epoch != kafka.NoEpoch {
		return
	}
	l, before, lesson := p.Log, p.Log.Deletions().Note(), deletion.Lesson{}
	if !a.OutOfRange && fetchReq.Offset < a.HighWatermark {
		l.Deletions().RecordLaggingFetch(fetchReq.Offset, purgeClockRate*p.w.Now)
	}
	if !a.OutOfRange && fetchReq.Noted && follower {
		var err error
		lesson, err = l.Deletions().Learn(fetchReq.Note, deletion.FromFollower)
		must(err)
		p.auditStart(before.Start)
	}
	if note := l.Deletions().Note().Reply(before.Purge, lesson); note.LeaderSends(fetchReq.Offset, fetchReq.LogStart, fetchReq.Noted) {
		a.Note = &note
	}
}

// Read returns complete batches starting at an offset.
func (p *Replica) Read(from, upTo kafka.Offset, maxBytes int) []byte {
	data, err := leaderlog.Read(p.Log, from, upTo, maxBytes)
	if err != nil {
		p.w.Failf("ConsistentRead", "broker %d failed to read %s at offset %d: %v", p.Broker.ID, p.Name, from, err)
	}
	return data
}

// applyFetch applies a fetch response to the log, as the follower core decides.
func (p *Replica) applyFetch(fetchReq core.FetchRequest, a core.FetchResponse, records []byte) {
	if p.follower == nil {
		return
	}
	d, ok := p.follower.HandleResponse(fetchReq, a, follower.PositionOf(p.Log), follower.EpochEndsOf(p.Log))
	if !ok {
		return
	}
	switch {
	case d.Truncate:
		p.w.Tracef("broker %d truncates %s from offset %d to %d", p.Broker.ID, p.Name, p.Log.LogEnd(), d.To)
		p.w.Event("follower truncated")
		p.setAside(d)
	case d.Restart:
		p.w.Tracef("broker %d restarts %s at offset %d, from offsets %d to %d", p.Broker.ID, p.Name, d.To, p.Log.LogStart(), p.Log.LogEnd())
		p.w.Event("follower restarted at the leader's start")
		p.dropPrefix(d.To, d.DiscardsFrom, d.Discards)
	case d.Rebuild:
		p.w.Tracef("broker %d may have missed a purge of %s after offset %d", p.Broker.ID, p.Name, p.Log.LogEnd())
	}
	start := p.Log.LogStart()
	err := follower.ApplyChange(p.Log, d, records, p.Broker.WallClock(), func() { p.Log.SetHighWatermark(max(p.Log.HighWatermark(), d.HighWatermark)) })
	if err != nil {
		p.w.Failf("LogMatching", "broker %d failed to apply a fetch from leader %d for %s at offset %d: %v", p.Broker.ID, p.leaderID, p.Name, fetchReq.Offset, err)
	}
	p.auditStart(start)
}

// fetchSize returns the size of a follower fetch. It is larger in runs with transactions, so that a follower that is catching up appends entire
// transactions.
func (w *World) fetchSize() int {
	n := 1 + w.Rand.IntN(4<<10)
	if w.Plan.Transactions {
		n *= 16
	}
	return n
}
