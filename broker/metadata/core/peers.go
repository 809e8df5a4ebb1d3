package core

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/peerlog"
	"kvorum/internal/kafka"
)

// Where no controller answers, the other brokers may know more of the metadata log
// than this one: each keeps what is committed, and nothing else. So after each round
// of controllers in vain they are asked, one after the other, for what follows the
// log here (docs/internals/design/0008-serving-without-quorum.md).
//
// What a peer says is taken as what was committed, and as nothing more: it leads
// nobody, so that neither the epoch of its answer nor its high watermark tells how
// far the controllers are, and a log that was filled by peers is not confirmed.

// peerTurn is where the round of questions to the peers is.
type peerTurn struct {
	addresses []kafka.Endpoint
	failures  int // controllers that did not answer since the last round
	left      int // peers to ask in this round
	next      int
	asked     bool // the request that is under way went to a peer
	over      bool // a round has ended
}

// SetPeers says where the other brokers are. It is called between two steps.
func (c *Observer) SetPeers(addresses []kafka.Endpoint) { c.peers.addresses = addresses }

// PeersOver reports whether all that the peers have to give has been taken once, or
// there are none, or it must not be taken.
func (c *Observer) PeersOver() bool {
	return c.peers.over || len(c.peers.addresses) == 0 || c.promise.Held()
}

// controllerFailed counts a controller that did not answer; after as many as there
// are it is the peers' turn.
func (p *peerTurn) controllerFailed(controllers int) {
	if p.failures++; p.failures < controllers || len(p.addresses) == 0 {
		return
	}
	p.failures, p.left = 0, len(p.addresses)
}

// askPeer makes the request to the peer whose turn it is, if it is one's.
func (c *Observer) askPeer(out *Effects) bool {
	p := &c.peers
	if p.left == 0 || len(p.addresses) == 0 || c.download != nil || c.promise.Held() {
		return false
	}
	// What an Apache leader sent above its high watermark may never be committed.
	c.stored(c.end, c.lastEpoch)
	p.asked = true
	out.Address = p.addresses[p.next%len(p.addresses)]
	out.Fetch, out.Peer = c.fetchRequest(), true
	out.Fetch.MaxWaitMillis = 0
	return true
}

// stepPeer takes a peer's answer. The same one is asked again as long as it has
// something to give.
func (c *Observer) stepPeer(nowMs int64, ev Fetched, out *Effects) {
	p := &c.peers
	p.asked, c.dueMs = false, nowMs
	if ev.Err == nil {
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

// fromPeer is what a peer's answer adds to the stored log, nil for nothing.
func (c *Observer) fromPeer(resp *kmsg.FetchResponse) []byte {
	data, after := peerlog.Take(resp, kafka.EpochOffset{Offset: c.end, Epoch: c.lastEpoch})
	if data != nil {
		c.epoch = max(c.epoch, after.Epoch)
	}
	return data
}
