package raft

import (
	"time"

	"github.com/lni/dragonboat/v4/raftpb"

	"kvorum/internal/kafka"
)

// By default, the leader sends followers a separate message for each commit. With sequential decisions, every follower then wakes up, writes to its
// Raft log and responds twice per decision. The next entry carries the same commit index, and so does the next heartbeat, within Timing.Heartbeat.
// The separate message is therefore needed only by followers that run a broker: the broker applies what its controller has committed, and responses
// to metadata changes wait for all brokers.
//
// No code may rely on a controller receiving its final commit notification. A removed controller gets no more heartbeats, and learns of its removal
// when it next sends a message (transport.receive, announce). A controller that is shutting down waits for the next heartbeat (HandOver).

// SetBrokerNodes implements Quorum. All nodes are notified of commits immediately until the first call. They are also always notified immediately if
// heartbeats are infrequent, because controllers authenticate clients against their committed state.
func (h *Host) SetBrokerNodes(nodes map[kafka.NodeID]bool) {
	if t := h.cfg.Timing; time.Duration(t.Heartbeat)*t.RTT <= maxBeat {
		h.net.brokerNodes.Store(&nodes)
	}
}

// mayWait reports whether a message only advances the commit index and can be dropped. Raft also sends empty Replicate messages to probe the
// follower's log. A message that does not advance the commit index may be such a probe, so it is sent.
func (r *route) mayWait(m *raftpb.Message) bool {
	if m.Type != raftpb.Replicate {
		return false
	}
	advances := m.Commit > r.committed
	r.committed = max(r.committed, m.Commit)
	brokerNodes := r.t.net.brokerNodes.Load()
	return advances && len(m.Entries) == 0 && brokerNodes != nil && !(*brokerNodes)[r.to.NodeID]
}
