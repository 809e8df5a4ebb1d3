package groups

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/kit/history"
	"kvorum/integration/sim/internal/cluster"
	"kvorum/integration/sim/internal/network"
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
//	                       No coordinator returns an offset that was not sent.
//	LiveMatchesReplay      a coordinator's in-memory state matches its log
type committer struct {
	index   int
	group   string
	sent    int64 // the latest offset sent
	known   int64 // the latest offset acknowledged or fetched; initially -1
	waiting network.Call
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

// act sends the next request.
func (c *committer) act(w *Workload) {
	to := w.findCoordinator()
	if c.waiting.Busy(w.Now) || to == nil {
		return
	}
	n := w.rnd.IntN(8)
	switch {
	case w.Healing:
		c.fetch(w, to, true)
	case w.Now/quietMs%2 == 0: // without commits, logs become fully committed and leaders know it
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

func (c *committer) commit(w *Workload, to *broker, partition int32) {
	c.sent++
	offset := c.sent
	c.request(w, to, commitRequest(c.group, partition, offset), func(_ *groupCoordinator, r kmsg.Response) func() {
		code := errcode.Code(r.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode)
		return func() {
			if code == errcode.None && partition == rising {
				c.known = max(c.known, offset)
				w.Event("commit acknowledged")
			}
		}
	})
}

// forget deletes the offset of the deletable partition.
func (c *committer) forget(w *Workload, to *broker) {
	q := kmsg.NewPtrOffsetDeleteRequest()
	q.Group = c.group
	q.Topics = []kmsg.OffsetDeleteRequestTopic{{Topic: cluster.SteadyTopic, Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{Partition: deletable}}}}
	c.request(w, to, q, func(*groupCoordinator, kmsg.Response) func() { return func() {} })
}

// fetchRequest returns the request for the increasing offset.
func (c *committer) fetchRequest() *kmsg.OffsetFetchRequestGroup {
	return &kmsg.OffsetFetchRequestGroup{Group: c.group, Topics: []kmsg.OffsetFetchRequestGroupTopic{{Topic: cluster.SteadyTopic, Partitions: []int32{rising}}}}
}

func (c *committer) fetch(w *Workload, to *broker, stable bool) {
	q := kmsg.NewPtrOffsetFetchRequest()
	q.Version, q.RequireStable = 8, stable
	q.Groups = []kmsg.OffsetFetchRequestGroup{*c.fetchRequest()}
	knownAtSend := c.known
	c.request(w, to, q, func(from *groupCoordinator, r kmsg.Response) func() {
		g := r.(*kmsg.OffsetFetchResponse).Groups[0]
		if g.ErrorCode != 0 {
			return func() {}
		}
		at, deposed := g.Topics[0].Partitions[0], from.log.Deposed()
		c.checkOffset(w, from, at, knownAtSend, stable)
		return func() { c.settled = w.Healing && !deposed }
	})
}

// checkOffset checks an offset that a coordinator returns.
func (c *committer) checkOffset(w *Workload, from *groupCoordinator, got kmsg.OffsetFetchResponseGroupTopicPartition, knownAtSend int64, stable bool) {
	at := got.Offset
	if at >= 0 && got.LeaderEpoch != epochOf(at) {
		w.Failf("CommittedEpochMatches", "broker %d returned offset %d of group %s with leader epoch %d, but it was committed with %d",
			from.b.ID, at, c.group, got.LeaderEpoch, epochOf(at))
	}
	w.Event("offset fetched")
	want := int64(-1)
	if from.known != nil {
		want = from.known[c.index]
	}
	if from.log.Deposed() {
		w.Event("zombie coordinator returned an offset")
	} else {
		want = max(want, knownAtSend)
	}
	if err := history.CheckCommit(at, want, c.sent); err != nil {
		w.Failf("CommittedOffsetsStay", "broker %d (coordinator epoch %d, deposed=%t), group %s (stable=%t): %v; %s",
			from.b.ID, from.log.Epoch, from.log.Deposed(), c.group, stable, err, w.Describe())
	}
	c.known = max(c.known, at)
}

func (c *committer) request(w *Workload, to *broker, q kmsg.Request, answered func(*groupCoordinator, kmsg.Response) func()) {
	w.callGroupCoordinator(&c.waiting, c.group, to, q, answered)
}
