package sim

import (
	"fmt"
	"math/rand/v2"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/group"
	groupcore "kvorum/broker/coordinator/group/core"
	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/broker/replica/core"
	"kvorum/broker/storage"
	"kvorum/broker/storage/producer"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

// In a plan with groups, __consumer_offsets exists with one partition, and its leader runs the production group coordinator on statelog's core. The
// simulator acts as the shell and schedules turns at arbitrary times. As with real goroutines, a turn can happen after the broker has become a
// follower but before its coordinator has learned of it.

// offsetsPartition is the only partition of __consumer_offsets.
var offsetsPartition = kafka.TopicPartition{Topic: group.Topic}

const (
	commitTimeoutMs  = 600 // offsets.commit.timeout.ms, shorter than the client timeout
	retentionCheckMs = 3_600_000
)

// groupCoordinator is the in-memory group coordinator of a broker that is, or believes that it is, the leader.
type groupCoordinator struct {
	b      *broker
	core   *logcore.Core
	epoch  kafka.LeaderEpoch
	config groupcore.Config
	// answeringMs is the time at which the core received the request whose response is being sent. Session timeouts run from that time, however long the
	// response waits for its records to be committed.
	answeringMs int64
	// learned is the image whose topics are in config.
	learned *image.Image
	queue   []*groupRequest
	open    []*groupRequest // requests passed to the core
	// direct holds transactional requests, which do not come from a group client.
	direct []*logcore.Request
	// known holds the offset that each client knew to be committed when this coordinator was elected. The coordinator must have these offsets. It is nil
	// if that is not required, because the coordinator was elected from an image that was confirmed but already stale.
	known []int64
}

// groupRequest is a client's request to a group coordinator.
type groupRequest struct {
	logcore.Request
	body       kmsg.Request
	over       func() bool // reports whether the client has closed the connection
	onResponse func(from *groupCoordinator, r kmsg.Response)
	takenMs    int64         // when the core received it
	response   kmsg.Response // nil until the core responds
}

// Respond implements statelog.Caller.
func (r *groupRequest) Respond(response any, code errcode.Code) {
	if _, ok := r.body.(*kmsg.StreamsGroupHeartbeatRequest); ok {
		r.response = streamsResponse(response, code)
		return
	}
	r.response = group.Response(r.body, response, code)
}

// coordinate schedules the group coordinator's reaction to an image that the broker's replicas have already applied. The delay varies, but the
// reaction happens before the next image.
func (b *broker) coordinate(im *image.Image) {
	state := partitionIn(im, offsetsPartition)
	if state == nil || b.partition(offsetsPartition) == nil {
		return
	}
	b.electionAt = b.w.now + b.w.groups.Int64N(10)
	if b.w.groups.IntN(3) == 0 { // the broker is busy with other partitions
		b.electionAt += b.w.groups.Int64N(commitTimeoutMs)
	}
	if state.Leader != b.id {
		b.w.delayResignation(b)
	}
	held := func() kafka.LeaderEpoch {
		if b.groupCoordinator == nil {
			return kafka.NoEpoch
		}
		return b.groupCoordinator.epoch
	}
	b.election = b.electionFunc(im, offsetsPartition, held, b.resign, b.elect)
}

// electionFunc returns the function that makes a coordinator resign or take over according to an image. held returns the coordinator's current epoch,
// or kafka.NoEpoch if it is not running. The result is nil if the broker has no replica of the partition.
func (b *broker) electionFunc(
	im *image.Image, name kafka.TopicPartition, held func() kafka.LeaderEpoch, resign func(), elect func(*partition, kafka.LeaderEpoch),
) func() {
	p, state := b.partition(name), partitionIn(im, name)
	if p == nil || state == nil {
		return nil
	}
	return func() {
		switch {
		case state.Leader != b.id && held() <= state.LeaderEpoch:
			resign()
		case state.Leader == b.id && held() < state.LeaderEpoch:
			resign()
			elect(p, state.LeaderEpoch)
		}
	}
}

// applyGroupElection runs the leadership change that coordinate scheduled.
func (b *broker) applyGroupElection() {
	if b.election != nil {
		b.election()
		b.election = nil
	}
}

// restartIsolated kills a broker and later restarts it while only clients can reach it. By then, other brokers have taken over its partitions and
// made progress.
func (w *World) restartIsolated(b *broker, steps int) {
	start := w.down(b, b.kill)
	if start == nil {
		return
	}
	w.open = append(w.open, undo{w.step + 3000 + steps, func() {
		if !w.healing {
			w.event("broker restarted isolated")
			w.open = append(w.open, undo{w.step + 3000 + steps, w.isolate(b.node())})
		}
		start()
	}})
}

func (b *broker) resign() {
	g := b.groupCoordinator
	if g == nil {
		return
	}
	b.w.tracef("broker %d resigns as group coordinator in epoch %d", b.id, g.epoch)
	g.core.Resign()
	g.sendResponses()
	b.groupCoordinator = nil
}

func (b *broker) elect(p *partition, epoch kafka.LeaderEpoch) {
	w, log := b.w, stateLog{p, epoch}
	g := &groupCoordinator{b: b, epoch: epoch}
	b.w.tracef("broker %d becomes group coordinator in epoch %d, unconfirmed=%t", b.id, epoch, b.unconfirmed)
	w.event("group coordinator elected")
	if b.unconfirmed {
		w.event("group coordinator elected unconfirmed")
	}
	if b.unconfirmed || !log.deposed() {
		for _, c := range w.committers {
			g.known = append(g.known, c.known)
		}
	}
	g.config = groupcore.Defaults
	g.config.InitialRebalanceDelayMs, g.config.MinSessionTimeoutMs, g.config.RetentionCheckMs = 50, memberSessionMs, retentionCheckMs
	g.config.Consumer.SessionTimeoutMs, g.config.Consumer.AssignmentMs = memberSessionMs, 100
	g.config.Streams.SessionTimeoutMs, g.config.Streams.AssignmentMs, g.config.Streams.InitialDelayMs = memberSessionMs, 100, 0
	g.core = logcore.New(logcore.Options{
		New: groupcore.NewCore, NoopRecord: groupcore.NoopRecord(), Log: log, Epoch: epoch, Unconfirmed: b.unconfirmed,
		CommitTimeoutMs: commitTimeoutMs, Notify: func(logcore.Note) {},
		Do: func(any) {}, // group tasks only log rebalance reasons
	})
	b.groupCoordinator = g
}

func randomID(rnd *rand.Rand) (id [16]byte) {
	for i := range id {
		id[i] = byte(rnd.IntN(256))
	}
	return id
}

// turn runs one turn of the core.
func (g *groupCoordinator) turn() {
	requests := g.direct
	for _, r := range g.queue {
		if !r.over() {
			r.takenMs = g.b.w.now
			requests, g.open = append(requests, &r.Request), append(g.open, r)
		}
	}
	g.queue, g.direct = nil, nil
	g.learn()
	g.core.Turn(logcore.Env{NowMs: g.b.w.now, WallMs: g.b.wallClock(), World: &g.config}, requests)
	g.sendResponses()
	if g.b.w.groups.IntN(50) == 0 {
		g.checkReplay()
	}
}

// commitAsFormerMember repeats a TxnOffsetCommit on behalf of a consumer that a rebalance has removed from the group. The coordinator rejects it, and
// the ordinary commits that share its batch must stay outside of the transaction (LiveMatchesReplay).
func (g *groupCoordinator) commitAsFormerMember(q *kmsg.TxnOffsetCommitRequest, guard kafka.Guard) {
	stale := *q
	stale.MemberID, stale.Generation = "former-member", 1
	g.direct = append(g.direct, &logcore.Request{Event: groupcore.ClientRequest{Body: &stale, Guard: guard}, From: caller(func(any, errcode.Code) {})})
}

// sendResponses sends the responses that the core has produced.
func (g *groupCoordinator) sendResponses() {
	open := g.open[:0]
	for _, r := range g.open {
		if r.response != nil {
			g.answeringMs = r.takenMs
			r.onResponse(g, r.response)
		} else {
			open = append(open, r)
		}
	}
	g.open = open
}

// deposed reports whether the controllers have started a later leader epoch.
func (g *groupCoordinator) deposed() bool {
	latest := partitionIn(g.b.w.oracle.latest, offsetsPartition)
	return latest != nil && latest.LeaderEpoch > g.epoch
}

// state returns the coordinator's committed state, or nil while it is loading.
func (g *groupCoordinator) state() *groupcore.State {
	if s, ok := g.core.State().(*groupcore.Core); ok {
		return s.State
	}
	return nil
}

// atEnd reports whether the coordinator's log is fully committed and visible in its state.
func (g *groupCoordinator) atEnd() bool {
	live, p := g.state(), g.b.partition(offsetsPartition)
	return live != nil && !g.deposed() && p.epoch == g.epoch && live.End() == p.log.LogEnd() && p.log.HighWatermark() >= live.End()
}

// checkReplay checks that the coordinator's in-memory state matches its log.
func (g *groupCoordinator) checkReplay() {
	w, p := g.b.w, g.b.partition(offsetsPartition)
	if !g.atEnd() {
		return
	}
	live := g.state()
	w.event("live offsets compared with replayed ones")
	replayed := groupcore.NewState()
	for at := p.log.LogStart(); at < live.End(); at = replayed.End() {
		if err := replayAll(replayed, p.read(at, live.End(), 1<<20)); err != nil {
			w.fail("LiveMatchesReplay", "failed to replay the group coordinator's log on broker %d: %v", g.b.id, err)
		}
	}
	if a, b := stateText(live, live), stateText(replayed, live); a != b {
		w.fail("LiveMatchesReplay", "group coordinator on broker %d in epoch %d has state\n%s\nbut its log yields\n%s", g.b.id, g.epoch, a, b)
	}
}

func replayAll(s logcore.Fold, data []byte) error {
	var scratch []byte
	for v, err := range batch.All(data) {
		if err != nil {
			return err
		}
		if scratch, err = logcore.LoadBatch(s, v, scratch); err != nil {
			return err
		}
	}
	return nil
}

// stateText formats the observable part of a state. For a rebalancing group, it includes only the offsets, because membership is written only when
// the rebalance completes.
func stateText(s, live *groupcore.State) string {
	text := ""
	for _, g := range s.List(nil, nil) {
		text += g.Group + "\n"
		if state := live.Describe(5, g.Group).State; state == "Stable" || state == "Empty" {
			text += fmt.Sprintf("%+v %+v\n", g, s.Describe(5, g.Group))
		}
		for _, t := range s.FetchOffsets(&kmsg.OffsetFetchRequestGroup{Group: g.Group}, true).Topics {
			for _, p := range t.Partitions {
				text += fmt.Sprintf("  %s-%d: %d %d %s %d\n", t.Topic, p.Partition, p.Offset, p.LeaderEpoch, *p.Metadata, p.ErrorCode)
			}
		}
	}
	return text
}

// stateLog adapts a partition for its coordinator, like the adapter in package broker.
type stateLog struct {
	p     *partition
	epoch kafka.LeaderEpoch
}

func (l stateLog) Start() kafka.Offset { return l.p.log.LogStart() }
func (l stateLog) End() kafka.Offset   { return l.p.log.LogEnd() }
func (l stateLog) MaxBatch() int       { return 1 << 20 }

func (l stateLog) deposed() bool {
	latest := partitionIn(l.p.b.w.oracle.latest, l.p.name)
	return latest != nil && latest.LeaderEpoch > l.epoch
}

// led mirrors replica.Partition's led. It returns an error unless the replica is the leader in the log's epoch.
func (l stateLog) led() error {
	switch {
	case l.p.epoch != l.epoch:
		return errcode.New(errcode.FencedLeaderEpoch, "leader epoch %d is fenced", l.epoch)
	case l.p.leader == nil:
		return errcode.New(errcode.NotLeaderOrFollower, "not the leader")
	}
	return nil
}

// HighWatermark implements statelog.Log.
func (l stateLog) HighWatermark() (kafka.Offset, error) {
	if core.CountsFor(l.epoch, l.p.epoch, l.p.leader != nil) {
		return l.p.log.HighWatermark(), nil
	}
	return kafka.NoOffset, l.led()
}

// Append implements statelog.Log.
func (l stateLog) Append(records []byte, o logcore.AppendOptions) (kafka.Offset, error) {
	p, w := l.p, l.p.b.w
	if err := l.led(); err != nil {
		return 0, err
	}
	if p.leader.UnderMinISR() {
		w.event("commit rejected under min ISR")
		return 0, errcode.New(errcode.NotEnoughReplicas, "not enough in-sync replicas")
	}
	if p.deposed() {
		w.event("zombie coordinator appended")
	}
	done, err := p.log.AppendLeader(records, l.epoch, storage.AppendOptions{
		Origin: producer.Coordinator, NowMs: o.NowMs, TransactionVersion: o.TransactionVersion, Guard: o.Guard,
	})
	if err != nil {
		return 0, err
	}
	p.applyEffects(p.leader.Step(core.Appended{End: done.Last + 1, NowMs: w.now}))
	w.coordinatorAppended(p, done.Last+1)
	return done.First, nil
}

// Read implements statelog.Log.
func (l stateLog) Read(dst []byte, from kafka.Offset, maxBytes int) ([]byte, error) {
	s, err := l.p.log.Read(from, maxBytes, l.p.log.LogEnd(), true)
	if err != nil || s.Len() == 0 {
		return dst, err
	}
	defer s.Release()
	return s.AppendTo(dst)
}
