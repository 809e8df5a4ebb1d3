package transport

import (
	"slices"

	"github.com/lni/dragonboat/v4/raftpb"

	"kvorum/quorum/raft/internal/membership"
)

// While the leader probes a follower that is behind, every heartbeat response makes dragonboat read up to 64 MiB of its log again. It keeps all those
// copies until it has handled the last queued message, so its limit on the send queue does not cover them. A leader that was delayed sends the
// heartbeats that it has missed in a burst. Their responses would delay it further, and each burst would be larger than the last until memory ran out.
//
// Raft therefore receives one response for each frame of heartbeats. A leader that is busy sends only keepalives, so no responses pile up for it.

// expectResponse allows one heartbeat response if the messages include a heartbeat. Call it before they are written.
func (l *peerConn) expectResponse(messages []raftpb.Message) {
	if slices.ContainsFunc(messages, func(m raftpb.Message) bool { return m.Type == raftpb.Heartbeat }) {
		l.responseDue.Store(true)
	}
}

// dropRepeatedResponses removes the heartbeat responses that are not due. If nothing else remains, a keepalive shows Raft that the sender is alive. l is nil
// if there is no connection to the sender.
func (l *peerConn) dropRepeatedResponses(messages []raftpb.Message) []raftpb.Message {
	if len(messages) == 0 {
		return nil
	}
	last := messages[len(messages)-1]
	messages = slices.DeleteFunc(messages, func(m raftpb.Message) bool {
		return m.Type == raftpb.HeartbeatResp && (l == nil || !l.responseDue.Swap(false))
	})
	if len(messages) == 0 {
		return append(messages, Keepalive(membership.ReplicaID(last.From), membership.ReplicaID(last.To), last.Term, false))
	}
	return messages
}
