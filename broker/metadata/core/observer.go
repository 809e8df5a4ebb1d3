package core

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/recovery"
	"kvorum/internal/kafka"
)

// Config is what an Observer goes by.
type Config struct {
	Self      kafka.NodeID
	ClusterID string
	Directory kafka.DirectoryID // of the metadata log
	Quorum    Quorum
	// MaxBytes and SnapshotBytes are what one request asks for.
	MaxBytes, SnapshotBytes int32
	BackoffMs               int64 // the first rest after a failure
}

// maxTail bounds the fetched bytes that are not committed yet. An Apache leader
// serves what only it has; two answers of the largest size are more than it has in
// flight.
const maxTail = 16 << 20

// MaxWaitMs is how long the leader may hold a Fetch (KafkaRaftClient's
// MAX_FETCH_WAIT_MS).
const MaxWaitMs = 500

// maxFailurePause bounds the rest after failures, in milliseconds: that is how late a broker
// may hear of controllers that have come back, and the first topics wait for it.
const maxFailurePause = 250

// Observer decides how the metadata log is fetched: an observer of a KRaft quorum
// (KafkaRaftClient), of kvorum's controllers or Apache's. It keeps the rules that a
// wrong turn here would break for good:
//
//   - only what is below the high watermark is stored, so nothing stored is ever
//     taken back: a divergence can cut the tail in memory and nothing else;
//   - the next Fetch goes out when what the last one brought is stored and acted
//     upon, so that the offset of a Fetch tells the controllers what this broker
//     knows.
//
// Exactly one thing is under way at a time: a request, or a write.
type Observer struct {
	cfg Config

	// end and lastEpoch are those of the stored log. tail follows it: whole batches
	// up to tailEnd, the last of tailEpoch.
	end       kafka.Offset
	lastEpoch kafka.LeaderEpoch
	tail      []byte
	tailEnd   kafka.Offset
	tailEpoch kafka.LeaderEpoch
	// high is the highest high watermark that a leader told, NoOffset before.
	high kafka.Offset

	// epoch is the highest that was seen, leader its leader if known.
	epoch   kafka.LeaderEpoch
	leader  Leader
	next    int // the bootstrap address to ask next
	failing int // failures in a row

	peers    peerTurn
	promise  recovery.Promise
	history  history
	download *download // of a snapshot; nil if there is none
	busy     bool
	dueMs    int64
	caughtUp bool
}

// New begins at the end of the stored log.
func New(cfg Config, end kafka.Offset, lastEpoch kafka.LeaderEpoch) *Observer {
	c := &Observer{cfg: cfg, high: kafka.NoOffset, leader: Leader{ID: kafka.NoNode}, epoch: max(lastEpoch, 0)}
	c.stored(end, lastEpoch)
	return c
}

// stored notes the end of the log and forgets the tail.
func (c *Observer) stored(end kafka.Offset, lastEpoch kafka.LeaderEpoch) {
	c.end, c.lastEpoch = end, lastEpoch
	c.tail, c.tailEnd, c.tailEpoch = nil, end, lastEpoch
}

// Obey says what this broker has promised to whoever begins a new quorum. It is called between
// two steps.
func (c *Observer) Obey(p recovery.Promise) { c.promise = p }

// Epoch is the highest one that was heard of.
func (c *Observer) Epoch() kafka.LeaderEpoch { return c.epoch }

// Failing reports whether the last request has failed.
func (c *Observer) Failing() bool { return c.failing > 0 }

// Step takes one event and says what follows from it.
func (c *Observer) Step(nowMs int64, ev Event) Effects {
	var out Effects
	switch ev := ev.(type) {
	case Started, Tick:
	case Fetched:
		c.busy = false
		if c.peers.asked {
			c.stepPeer(nowMs, ev, &out)
		} else {
			c.stepFetched(nowMs, ev, &out)
		}
	case SnapshotFetched:
		c.busy = false
		c.stepSnapshot(nowMs, ev, &out)
	case Stored:
		c.busy = false
		c.stepStored(ev)
	default:
		panic(fmt.Sprintf("metadata: unknown event %T", ev))
	}
	c.act(nowMs, &out)
	return out
}

// act says what comes next, where the step has not.
func (c *Observer) act(nowMs int64, out *Effects) {
	switch {
	case c.busy:
	case out.Store != nil || out.Chunk != nil:
		c.busy = true
	case nowMs < c.dueMs:
		out.WakeAtMs = c.dueMs
	default:
		if c.high != kafka.NoOffset && c.end >= c.high && !c.caughtUp {
			c.caughtUp, out.CaughtUp = true, true
		}
		c.busy = true
		if c.askPeer(out) {
			return
		}
		out.Address = c.target()
		switch {
		case c.download != nil:
			out.Snapshot = c.snapshotRequest()
		case c.history.anchor != nil:
			out.Fetch = c.anchorRequest()
		default:
			out.Fetch = c.fetchRequest()
		}
	}
}

// target is where the next request goes: to the leader, or to the next address of
// somebody who may know it.
func (c *Observer) target() kafka.Endpoint {
	if c.leader.Address.Known() {
		return c.leader.Address
	}
	address := c.cfg.Quorum.Bootstrap[c.next%len(c.cfg.Quorum.Bootstrap)]
	c.next++
	return address
}

func (c *Observer) fetchRequest() *kmsg.FetchRequest {
	req := NewFetch(c.cfg.ClusterID)
	req.ReplicaID, req.ReplicaState.ID = int32(c.cfg.Self), int32(c.cfg.Self)
	req.MaxWaitMillis, req.MaxBytes = MaxWaitMs, c.cfg.MaxBytes
	req.UnknownTags.Set(kafka.TagSteady, nil)
	part := &req.Topics[0].Partitions[0]
	part.CurrentLeaderEpoch, part.FetchOffset, part.LastFetchedEpoch = int32(c.epoch), int64(c.tailEnd), int32(c.tailEpoch)
	part.ReplicaDirectoryID, part.HighWatermark = c.cfg.Directory, int64(min(c.high, c.tailEnd))
	return req
}

// unanswered is retry after a request without an answer. A successor is asked next, since the
// turn may be the silent controller's again. Who leads is taken from its own answer.
func (c *Observer) unanswered(nowMs int64, out *Effects, format string, err error) {
	c.retry(nowMs, out, format, err)
	var s *Succeeded
	if errors.As(err, &s) {
		c.leader.Address = s.By.Address
	}
}

// retry rests before the next request, which goes to somebody else.
func (c *Observer) retry(nowMs int64, out *Effects, format string, args ...any) {
	if c.failing == 0 {
		out.Note = fmt.Sprintf(format, args...)
	}
	c.backOff(nowMs)
}

// backOff counts a failure and delays the next request, which goes to another controller.
func (c *Observer) backOff(nowMs int64) {
	c.busy = false
	c.failing++
	c.leader = Leader{ID: kafka.NoNode}
	c.peers.controllerFailed(len(c.cfg.Quorum.Bootstrap))
	c.dueMs = nowMs + min(c.cfg.BackoffMs<<min(c.failing-1, 6), maxFailurePause)
}
