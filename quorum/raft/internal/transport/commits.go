package transport

import (
	"time"

	"github.com/lni/dragonboat/v4/raftpb"

	"kvorum/internal/kafka"
)

// By default, the leader sends followers a separate message for each commit. With sequential decisions, every follower then wakes up, writes to its
// Raft log and responds twice per decision. The next entry carries the same commit index, and so does the next heartbeat, within Config.Heartbeat.
// The separate message is therefore needed only by followers that run a broker: the broker applies what its controller has committed, and responses
// to metadata changes wait for all brokers.
//
// No code may rely on a controller receiving its final commit notification. A removed controller gets no more heartbeats, and learns of its removal
// when it next sends a message or an exchange. A controller that is shutting down waits for the next heartbeat (Host.HandOver).

// maxCommitDelay limits how long a commit notification may wait for a heartbeat, because controllers authenticate clients against their committed state.
const maxCommitDelay = 250 * time.Millisecond

// SetBrokerNodes sets the nodes that are notified of commits immediately. All nodes are until the first call, and always if heartbeats are infrequent.
func (t *Transport) SetBrokerNodes(nodes map[kafka.NodeID]bool) {
	if t.cfg.Heartbeat <= maxCommitDelay {
		t.brokerNodes.Store(&nodes)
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
	brokerNodes := r.t.brokerNodes.Load()
	return advances && len(m.Entries) == 0 && brokerNodes != nil && !(*brokerNodes)[r.to.NodeID]
}
