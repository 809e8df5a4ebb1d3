package groups

import (
	"fmt"
	"math/rand/v2"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/group"
	groupcore "kvorum/broker/coordinator/group/core"
	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/integration/sim/internal/cluster"
	"kvorum/integration/sim/internal/coordinator"
	"kvorum/metadatalog/image"
	"kvorum/protocol/errcode"
)

const retentionCheckMs = 3_600_000

// broker is a broker with its in-memory group state.
type broker struct {
	*cluster.Broker
	*coordinator.Election
	w           *Workload
	coordinator *groupCoordinator // nil unless the broker is the coordinator
}

// Reset implements cluster.Service.
func (b *broker) Reset() {
	b.Election.Reset()
	b.coordinator = nil
}

// groupCoordinator is the in-memory group coordinator of a broker that is, or believes that it is, the leader.
type groupCoordinator struct {
	b      *broker
	core   *logcore.Core
	log    coordinator.Log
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

// ScheduleElection implements cluster.Service.
func (b *broker) ScheduleElection(im *image.Image) {
	state := cluster.PartitionIn(im, cluster.OffsetsPartition)
	if state == nil || b.Replica(cluster.OffsetsPartition) == nil && b.coordinator == nil {
		return
	}
	b.Election.ScheduleElection(im)
	if state.Leader != b.ID {
		b.w.delayResignation(b)
	}
}

// Resign implements coordinator.Host.
func (b *broker) Resign() {
	g := b.coordinator
	b.w.Tracef("broker %d resigns as group coordinator in epoch %d", b.ID, g.log.Epoch)
	g.core.Resign()
	g.sendResponses()
	b.coordinator = nil
}

// Elect implements coordinator.Host.
func (b *broker) Elect(log coordinator.Log) {
	w := b.w
	g := &groupCoordinator{b: b, log: log}
	b.w.Tracef("broker %d becomes group coordinator in epoch %d, unconfirmed=%t", b.ID, log.Epoch, b.Unconfirmed)
	w.Event("group coordinator elected")
	if b.Unconfirmed {
		w.Event("group coordinator elected unconfirmed")
	}
	if b.Unconfirmed || !log.Deposed() {
		for _, c := range w.committers {
			g.known = append(g.known, c.known)
		}
	}
	g.config = groupcore.Defaults
	g.config.InitialRebalanceDelayMs, g.config.MinSessionTimeoutMs, g.config.RetentionCheckMs = 50, memberSessionMs, retentionCheckMs
	g.config.Consumer.SessionTimeoutMs, g.config.Consumer.AssignmentMs = memberSessionMs, 100
	g.config.Streams.SessionTimeoutMs, g.config.Streams.AssignmentMs, g.config.Streams.InitialDelayMs = memberSessionMs, 100, 0
	g.core = logcore.New(logcore.Options{
		New: groupcore.NewCore, NoopRecord: groupcore.NoopRecord(), Log: watchedLog{log, b}, Epoch: log.Epoch, Unconfirmed: b.Unconfirmed,
		CommitTimeoutMs: coordinator.CommitTimeoutMs, Notify: func(logcore.Note) {},
		Do: func(any) {}, // group tasks only log rebalance reasons
	})
	b.coordinator = g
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
			r.takenMs = g.b.w.Now
			requests, g.open = append(requests, &r.Request), append(g.open, r)
		}
	}
	g.queue, g.direct = nil, nil
	g.learn()
	g.core.Turn(logcore.Env{NowMs: g.b.w.Now, WallMs: g.b.WallClock(), World: &g.config}, requests)
	g.sendResponses()
	if g.b.w.rnd.IntN(50) == 0 {
		g.checkReplay()
	}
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

// state returns the coordinator's committed state, or nil while it is loading.
func (g *groupCoordinator) state() *groupcore.State {
	if s, ok := g.core.State().(*groupcore.Core); ok {
		return s.State
	}
	return nil
}

// atEnd reports whether the coordinator's log is fully committed and visible in its state.
func (g *groupCoordinator) atEnd() bool {
	live, p := g.state(), g.log.Replica
	return live != nil && !g.log.Deposed() && p.Epoch == g.log.Epoch && live.End() == p.Log.LogEnd() && p.Log.HighWatermark() >= live.End()
}

// checkReplay checks that the coordinator's in-memory state matches its log.
func (g *groupCoordinator) checkReplay() {
	w, p := g.b.w, g.log.Replica
	if !g.atEnd() {
		return
	}
	live := g.state()
	w.Event("live offsets compared with replayed ones")
	replayed := groupcore.NewState()
	for at := p.Log.LogStart(); at < live.End(); at = replayed.End() {
		if err := coordinator.Replay(replayed, p.Read(at, live.End(), 1<<20)); err != nil {
			w.Failf("LiveMatchesReplay", "failed to replay the group coordinator's log on broker %d: %v", g.b.ID, err)
		}
	}
	if a, b := stateText(live, live), stateText(replayed, live); a != b {
		w.Failf("LiveMatchesReplay", "group coordinator on broker %d in epoch %d has state\n%s\nbut its log yields\n%s", g.b.ID, g.log.Epoch, a, b)
	}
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
