package core

import (
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/quorumrecovery"
	"kvorum/internal/backoff"
	"kvorum/internal/kafka"
	"kvorum/protocol/owntag"
)

// Config configures an Observer.
type Config struct {
	Self      kafka.NodeID
	ClusterID string
	Directory kafka.DirectoryID // ID of the metadata log directory
	Quorum    Quorum
	// MaxBytes and SnapshotBytes are the size limits of one Fetch and one FetchSnapshot request.
	MaxBytes, SnapshotBytes int32
	BackoffMs               int64 // initial retry backoff
}

// maxTail limits the fetched bytes that are not committed yet. An Apache Kafka leader serves records that it has not replicated yet, but it has less
// in flight than two responses of the maximum size.
const maxTail = 16 << 20

// MaxWaitMs is how long the leader may hold a Fetch (MAX_FETCH_WAIT_MS in KafkaRaftClient).
const MaxWaitMs = 500

// maxBackoff caps the retry backoff. It bounds how late a broker notices that the controllers are back, which delays the first topics created
// afterward.
const maxBackoff = 250 * time.Millisecond

// Observer decides how the metadata log is fetched. It acts as an observer of a KRaft quorum (see KafkaRaftClient) of either kvorum or Apache Kafka
// controllers. It maintains two invariants whose violation would cause permanent damage:
//
//   - Only batches below the high watermark are stored, so the stored log is never truncated. A divergence can discard only the in-memory tail.
//   - The next Fetch is sent only after the committed batches of the previous one are stored and applied, so the fetch offset tells the controllers
//     what this broker knows.
//
// Exactly one operation is in progress at a time: a request or a write.
type Observer struct {
	cfg Config

	// end and lastEpoch describe the stored log. tail holds the complete batches that follow it, up to tailEnd. tailEpoch is the epoch of the last one.
	end       kafka.Offset
	lastEpoch kafka.LeaderEpoch
	tail      []byte
	tailEnd   kafka.Offset
	tailEpoch kafka.LeaderEpoch
	// high is the largest high watermark that a leader has reported, or NoOffset if there is none yet.
	high kafka.Offset

	// epoch is the highest epoch seen, and leader is the leader of that epoch, if known.
	epoch   kafka.LeaderEpoch
	leader  Leader
	next    int // index of the next bootstrap address to try
	failing int // consecutive failures

	peers    peerRound
	promise  quorumrecovery.Promise
	history  history
	download *download // snapshot download in progress, or nil
	busy     bool
	dueMs    int64
	caughtUp bool
}

// New returns an Observer that starts at the end of the stored log.
func New(cfg Config, end kafka.Offset, lastEpoch kafka.LeaderEpoch) *Observer {
	c := &Observer{cfg: cfg, high: kafka.NoOffset, leader: Leader{ID: kafka.NoNode}, epoch: max(lastEpoch, 0)}
	c.stored(end, lastEpoch)
	return c
}

// stored records the end of the stored log and discards the tail.
func (c *Observer) stored(end kafka.Offset, lastEpoch kafka.LeaderEpoch) {
	c.end, c.lastEpoch = end, lastEpoch
	c.tail, c.tailEnd, c.tailEpoch = nil, end, lastEpoch
}

// SetPromise sets this broker's recovery promise. It must be called between two steps.
func (c *Observer) SetPromise(p quorumrecovery.Promise) { c.promise = p }

// Epoch returns the highest epoch seen.
func (c *Observer) Epoch() kafka.LeaderEpoch { return c.epoch }

// Failing reports whether the last request failed.
func (c *Observer) Failing() bool { return c.failing > 0 }

// Step applies one event and returns the resulting effects.
func (c *Observer) Step(nowMs int64, ev Event) Effects {
	var out Effects
	switch ev := ev.(type) {
	case Started, Tick:
	case Fetched:
		c.busy = false
		if c.peers.inFlight {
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

// act chooses the next operation, unless the step has already chosen one.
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
		if c.fetchFromPeer(out) {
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

// target returns the destination of the next request: the leader if it is known, and otherwise the next bootstrap address.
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
	req.UnknownTags.Set(owntag.RegularFetch, nil)
	part := &req.Topics[0].Partitions[0]
	part.CurrentLeaderEpoch, part.FetchOffset, part.LastFetchedEpoch = int32(c.epoch), int64(c.tailEnd), int32(c.tailEpoch)
	part.ReplicaDirectoryID, part.HighWatermark = c.cfg.Directory, int64(min(c.high, c.tailEnd))
	return req
}

// retryNoResponse is like retry, for a request that got no response. If a successor is known, the next request goes there, because the next bootstrap
// address could be the unresponsive controller again. The successor is accepted as leader only on its own response.
func (c *Observer) retryNoResponse(nowMs int64, out *Effects, format string, err error) {
	c.retry(nowMs, out, format, err)
	var s *Superseded
	if errors.As(err, &s) {
		c.leader.Address = s.By.Address
	}
}

// retry backs off before the next request, which goes to another controller. It logs only the first of consecutive failures.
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
	retry := backoff.Schedule{Initial: time.Duration(c.cfg.BackoffMs) * time.Millisecond, Max: maxBackoff}
	c.dueMs = nowMs + retry.Delay(c.failing).Milliseconds()
}
