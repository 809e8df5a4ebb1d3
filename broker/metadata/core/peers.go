package core

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/peerlog"
	"kvorum/internal/kafka"
)

// If no controller responds, other brokers may have more of the metadata log than this one, and each stores only committed records. After every
// unsuccessful round of the controllers, the Observer therefore fetches from its peers, one at a time, starting at the end of the stored log
// (docs/internals/design/0008-serving-without-quorum.md).
//
// The records from a peer are treated as committed, but nothing else is inferred from its response. A peer is not a leader, so neither its epoch nor
// its high watermark shows how far the controllers are, and a log that was filled from peers does not count as confirmed.

// peerRound is the state of the current round of fetches from peers.
type peerRound struct {
	addresses []kafka.Endpoint
	failures  int // controller failures since the last round
	left      int // peers remaining in this round
	next      int
	inFlight  bool // the in-flight request went to a peer
	over      bool // at least one round has completed
}

// SetPeers sets the addresses of the other brokers. It must be called between two steps.
func (c *Observer) SetPeers(addresses []kafka.Endpoint) { c.peers.addresses = addresses }

// PeersExhausted reports whether a round of fetches from peers has completed, there are no peers, or a recovery promise forbids fetching from them.
func (c *Observer) PeersExhausted() bool {
	return c.peers.over || len(c.peers.addresses) == 0 || c.promise.Held()
}

// controllerFailed counts a failed request to a controller. It starts a round of the peers when the count reaches the number of controllers.
func (p *peerRound) controllerFailed(controllers int) {
	if p.failures++; p.failures < controllers || len(p.addresses) == 0 {
		return
	}
	p.failures, p.left = 0, len(p.addresses)
}

// fetchFromPeer builds the request to the next peer. It returns false if no peer should be queried now.
func (c *Observer) fetchFromPeer(out *Effects) bool {
	p := &c.peers
	if p.left == 0 || len(p.addresses) == 0 || c.download != nil || c.promise.Held() {
		return false
	}
	// Discard the tail. Records that an Apache Kafka leader sent above its high watermark may never be committed.
	c.stored(c.end, c.lastEpoch)
	p.inFlight = true
	out.Address = p.addresses[p.next%len(p.addresses)]
	out.Fetch, out.Peer = c.fetchRequest(), true
	out.Fetch.MaxWaitMillis = 0
	return true
}

// stepPeer handles a peer's response. The Observer keeps fetching from the same peer until it returns nothing new.
func (c *Observer) stepPeer(nowMs int64, ev Fetched, out *Effects) {
	p := &c.peers
	p.inFlight, c.dueMs = false, nowMs
	if ev.Err == nil && c.checkHistory(ev.Resp) == nil {
		out.Store = c.fromPeer(ev.Resp)
	}
	if out.Store != nil {
		return
	}
	p.next++
	if p.left--; p.left == 0 {
		p.over = true
	}
}

// fromPeer returns the batches in a peer's response that extend the stored log, or nil if there are none.
func (c *Observer) fromPeer(resp *kmsg.FetchResponse) []byte {
	data, after := peerlog.Accept(resp, kafka.EpochOffset{Offset: c.end, Epoch: c.lastEpoch})
	if data != nil {
		c.epoch = max(c.epoch, after.Epoch)
	}
	return data
}
