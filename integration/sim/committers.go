package sim

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/group"
	groupcore "kvorum/broker/coordinator/group/core"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

const (
	committerCount = 3
	quietMs        = 2000 // commits pause during every other interval of this length
)

// committer is a client that commits increasing offsets for its own group and fetches them. It has one outstanding request at a time. When a request
// times out, it closes the connection, so a request that has not arrived by then never does.
//
// Invariants:
//
//	CommittedEpochMatches  an offset is returned with the leader epoch that it was committed with
//	CommittedOffsetsStay   a coordinator returns every offset that had been acknowledged or returned
//	                       when it was elected and, if it has no successor, when the fetch was sent.
//	                       As in Apache Kafka, a stale coordinator may return the offsets from before
//	                       its successor's election. One that restarts without controllers may not.
//	NoPhantomOffsets       a coordinator returns only offsets that were sent
//	LiveMatchesReplay      a coordinator's in-memory state matches its log
type committer struct {
	index   int
	group   string
	sent    int64 // the latest offset sent
	known   int64 // the latest offset acknowledged or fetched; initially -1
	waiting waiting
	settled bool // whether it has fetched its offset since the faults ended
}

// A group commits offsets for two partitions. One offset only increases, and the other is deleted occasionally.
const (
	rising = int32(iota)
	deletable
)

func newCommitter(i int) *committer {
	return &committer{index: i, group: string(rune('a' + i)), known: -1}
}

// stepGroups performs one random action of a group client or group coordinator.
func (w *World) stepGroups() {
	if n := w.groups.IntN(3 * brokerCount); n < brokerCount {
		if i := w.groups.IntN(committerCount + memberCount); i < committerCount {
			w.committers[i].act(w)
		} else {
			w.members[i-committerCount].act(w)
		}
	} else if b := w.brokers[n%brokerCount]; b.up && !b.paused {
		if w.now >= b.electionAt {
			b.applyGroupElection()
		}
		if b.groupCoordinator != nil {
			b.groupCoordinator.turn()
		}
	}
}

// coordinatorNow looks up the group coordinator on a random live broker, as FindCoordinator does.
func (w *World) coordinatorNow() *broker {
	b := w.brokers[w.groups.IntN(brokerCount)]
	if p := partitionIn(b.replay.Image(), offsetsPartition); b.up && p != nil && p.Leader != kafka.NoLeader {
		return w.brokers[p.Leader]
	}
	return nil
}

// act sends the next request.
func (c *committer) act(w *World) {
	to := w.coordinatorNow()
	if c.waiting.busy(w.now) || to == nil {
		return
	}
	n := w.groups.IntN(8)
	switch {
	case w.healing:
		c.fetch(w, to, true)
	case w.now/quietMs%2 == 0: // without commits, logs become fully committed and leaders know it
		c.fetch(w, to, n == 7)
	case n < 4:
		c.commit(w, to, rising)
	case n < 5:
		c.commit(w, to, deletable)
	case n < 6:
		c.forget(w, to)
	default:
		c.fetch(w, to, n == 7)
	}
}

func (c *committer) commit(w *World, to *broker, partition int32) {
	c.sent++
	offset := c.sent
	c.request(w, to, commitRequest(c.group, partition, offset), func(_ *groupCoordinator, r kmsg.Response) func() {
		code := errcode.Code(r.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode)
		return func() {
			if code == errcode.None && partition == rising {
				c.known = max(c.known, offset)
				w.event("commit acknowledged")
			}
		}
	})
}

// forget deletes the offset of the deletable partition.
func (c *committer) forget(w *World, to *broker) {
	q := kmsg.NewPtrOffsetDeleteRequest()
	q.Group = c.group
	q.Topics = []kmsg.OffsetDeleteRequestTopic{{Topic: topics[0], Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{Partition: deletable}}}}
	c.request(w, to, q, func(*groupCoordinator, kmsg.Response) func() { return func() {} })
}

// fetchRequest returns the request for the increasing offset.
func (c *committer) fetchRequest() *kmsg.OffsetFetchRequestGroup {
	return &kmsg.OffsetFetchRequestGroup{Group: c.group, Topics: []kmsg.OffsetFetchRequestGroupTopic{{Topic: topics[0], Partitions: []int32{rising}}}}
}

func (c *committer) fetch(w *World, to *broker, stable bool) {
	q := kmsg.NewPtrOffsetFetchRequest()
	q.Version, q.RequireStable = 8, stable
	q.Groups = []kmsg.OffsetFetchRequestGroup{*c.fetchRequest()}
	knownAtSend := c.known
	c.request(w, to, q, func(from *groupCoordinator, r kmsg.Response) func() {
		g := r.(*kmsg.OffsetFetchResponse).Groups[0]
		if g.ErrorCode != 0 {
			return func() {}
		}
		at, deposed := g.Topics[0].Partitions[0], from.deposed()
		c.checkOffset(w, from, at, knownAtSend, stable)
		return func() { c.settled = w.healing && !deposed }
	})
}

// checkOffset checks an offset that a coordinator returns.
func (c *committer) checkOffset(w *World, from *groupCoordinator, got kmsg.OffsetFetchResponseGroupTopicPartition, knownAtSend int64, stable bool) {
	at := got.Offset
	if at >= 0 && got.LeaderEpoch != epochOf(at) {
		w.fail("CommittedEpochMatches", "broker %d returned offset %d of group %s with leader epoch %d, but it was committed with %d",
			from.b.id, at, c.group, got.LeaderEpoch, epochOf(at))
	}
	if at > c.sent {
		w.fail("NoPhantomOffsets", "broker %d returned offset %d of group %s, but the latest offset sent is %d",
			from.b.id, at, c.group, c.sent)
	}
	w.event("offset fetched")
	want := int64(-1)
	if from.known != nil {
		want = from.known[c.index]
	}
	if from.deposed() {
		w.event("zombie coordinator returned an offset")
	} else {
		want = max(want, knownAtSend)
	}
	if at < want {
		w.fail("CommittedOffsetsStay",
			"broker %d (coordinator epoch %d, deposed=%t) returned offset %d of group %s (stable=%t), but %d was committed; %s",
			from.b.id, from.epoch, from.deposed(), at, c.group, stable, want, w.describe())
	}
	c.known = max(c.known, at)
}

func (c *committer) request(w *World, to *broker, q kmsg.Request, answered func(*groupCoordinator, kmsg.Response) func()) {
	w.callGroupCoordinator(&c.waiting, c.group, to, q, answered)
}

// callGroupCoordinator sends a request for a client that has no other outstanding request. answered is called on the coordinator when the response is
// produced, and returns the function to run when the response reaches the client.
func (w *World) callGroupCoordinator(client *waiting, id string, to *broker, q kmsg.Request, answered func(*groupCoordinator, kmsg.Response) func()) {
	call := client.begin(w.now)
	over := func() bool { return client.call != call || !client.busy(w.now) }
	w.send(outside, to.node(), func() {
		g := to.groupCoordinator
		switch {
		case over():
		case g == nil:
			w.send(to.node(), outside, func() { client.done(call) })
		default:
			r := &groupRequest{Request: group.Request(groupcore.Client{ID: id, Host: "/127.0.0.1"}, randomID(w.groups), q), body: q, over: over}
			r.From, r.onResponse = r, func(from *groupCoordinator, a kmsg.Response) {
				arrived := answered(from, a)
				w.send(to.node(), outside, func() {
					if client.done(call) {
						arrived()
					}
				})
			}
			g.queue = append(g.queue, r)
		}
	})
}

// allCommitted reports whether every group's offset has been fetched since the faults ended and a coordinator's log is fully committed.
func (w *World) allCommitted() bool {
	for _, c := range w.committers {
		if !c.settled {
			return false
		}
	}
	return w.coordinator() != nil
}

// coordinator returns the group coordinator whose log is fully committed, or nil.
func (w *World) coordinator() *groupCoordinator {
	for _, b := range w.brokers {
		if g := b.groupCoordinator; g != nil && g.atEnd() {
			return g
		}
	}
	return nil
}

// compareGroups checks at the end of a run that the coordinator's state matches its log and contains every acknowledged commit.
func (w *World) compareGroups() {
	g := w.coordinator()
	g.checkReplay()
	for _, c := range w.committers {
		at := g.state().FetchOffsets(c.fetchRequest(), true).Topics[0].Partitions[0]
		c.checkOffset(w, g, at, c.known, true)
	}
}
