package transport

import (
	"slices"

	"github.com/lni/dragonboat/v4/raftpb"
)

// While the leader probes a follower that is behind, every heartbeat response makes dragonboat read up to 64 MiB of its log again. It keeps all those
// copies until it has handled the last queued message, so its limit on the send queue does not cover them. A leader that was delayed sends the
// heartbeats that it has missed in a burst. Their responses would delay it further, and each burst would be larger than the last until memory ran out.
//
// Raft therefore receives one response for each frame of heartbeats. A leader that is busy sends no frames, so no responses pile up for it. The first
// response shows that the follower is alive, and Raft tolerates the loss of the others.

// expectResponse allows one heartbeat response if the messages include a heartbeat. Call it before they are written.
func (l *peerConn) expectResponse(messages []raftpb.Message) {
	if slices.ContainsFunc(messages, func(m raftpb.Message) bool { return m.Type == raftpb.Heartbeat }) {
		l.responseDue.Store(true)
	}
}

// dropRepeatedResponses removes the heartbeat responses that are not due. l is nil if there is no connection to their sender.
func (l *peerConn) dropRepeatedResponses(messages []raftpb.Message) []raftpb.Message {
	return slices.DeleteFunc(messages, func(m raftpb.Message) bool {
		return m.Type == raftpb.HeartbeatResp && (l == nil || !l.responseDue.Swap(false))
	})
}
