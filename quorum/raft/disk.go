package raft

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/lni/dragonboat/v4/raftpb"

	"kvorum/internal/clock"
	"kvorum/internal/diskspace"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

const (
	// lookEvery is how often a host looks whether its disk lets it lead, while it has little room.
	lookEvery = 100 * time.Millisecond
	// yieldFor is how long a controller with little room, or with much to read, leaves an election
	// to others: several timeouts. If all are like that, one of them leads after that.
	yieldFor = 2 * time.Second
	// handoverPatience is how long a transfer of the lead may take; raft gives one up
	// after an election timeout, and takes no proposals meanwhile.
	handoverPatience = time.Second
	// handoverAgain is the pause after all others have been asked in vain.
	handoverAgain = time.Minute
)

// fitness is what a replica's disk lets it do, and whether its controller is ready to lead. Raft itself
// does not know: its heartbeats go on while nothing can be written.
type fitness struct {
	// stalled: writes wait for room. Nothing is sent that only a leader or a
	// candidate sends, so that the others elect one of themselves.
	stalled atomic.Bool
	// lost: the replica's files were deleted, or it has diverged. No message is sent or accepted from then on.
	lost atomic.Bool
	// gate restricts the votes of a replica that was restored from a copy. It is nil for any other replica.
	gate atomic.Pointer[voteGate]
	// low: there is little room. Others lead if they can.
	low atomic.Bool
	// behind: the controller has yet to read the log that it found or got. It could not be active before.
	behind atomic.Bool
	// led says that a leader was known since the start: then others may be ready who were there before.
	led atomic.Bool
	// leaderless says since when no leader is known, in Unix nanoseconds; 0 if one is.
	leaderless atomic.Int64
}

// sends reports whether a message may leave. To lose one is always safe in raft.
func (f *fitness) sends(t raftpb.MessageType, now time.Time) bool {
	if f.lost.Load() {
		return false
	}
	switch t {
	case raftpb.RequestVote, raftpb.RequestPreVote:
		// Who asks for votes without having asked whether he would get them was told to lead.
		yields := f.low.Load() || t == raftpb.RequestPreVote && f.behind.Load() && f.led.Load()
		if since := f.leaderless.Load(); yields && since != 0 {
			yields = now.Sub(time.Unix(0, since)) < yieldFor
		}
		return !yields && !f.stalled.Load()
	case raftpb.Heartbeat, raftpb.Replicate, raftpb.TimeoutNow, raftpb.RateLimit:
		return !f.stalled.Load()
	}
	return true
}

// takes reports whether a message is heard: one that hands the lead over is not, without room or
// before the log is read. The other controller asks the next one then.
func (f *fitness) takes(t raftpb.MessageType) bool {
	return t != raftpb.TimeoutNow || !f.low.Load() && !f.stalled.Load() && !f.behind.Load()
}

// filter keeps the messages of which keep is true. It changes batch alone, not the
// messages that it was given.
func filter(batch raftpb.MessageBatch, keep func(*raftpb.Message) bool) raftpb.MessageBatch {
	for i := range batch.Requests {
		if keep(&batch.Requests[i]) {
			continue
		}
		kept := append([]raftpb.Message(nil), batch.Requests[:i]...)
		for _, m := range batch.Requests[i+1:] {
			if keep(&m) {
				kept = append(kept, m)
			}
		}
		batch.Requests = kept
		break
	}
	return batch
}

// mindDisk gives up the lead while the disk does not let this replica write, or has
// little room and another controller has more.
func (h *Host) mindDisk(ctx context.Context) {
	var next time.Time // of the next handover
	asked := 0
	for {
		changed := h.cfg.Disk.Changed()
		s := h.cfg.Disk.Status()
		h.judge(s)
		if s.State == diskspace.Enough && !s.Stalled {
			next, asked = time.Time{}, 0
			select {
			case <-changed:
				continue
			case <-ctx.Done():
				return
			}
		}
		others := h.others()
		if !s.Stalled && len(others) > 0 && h.leads.now.Load().Self && !time.Now().Before(next) {
			if asked == 0 {
				h.cfg.Logger.Warn("raft: this controller hands the lead over to one with more room", "reason", s.Problem())
			}
			if err := h.TransferLeadership(others[asked]); err != nil {
				h.cfg.Logger.Debug("raft: hand the lead over", "error", err)
			}
			next = time.Now().Add(handoverPatience)
			if asked++; asked >= len(others) {
				next, asked = time.Now().Add(handoverAgain), 0
			}
		}
		if !clock.Rest(ctx, lookEvery) {
			return
		}
	}
}

// untilRoom does a write again while the disk is full, as those of the raft log are done.
// A write of a file that is replaced whole may be done any number of times.
func (c *Config) untilRoom(write func() error) error {
	if c.Disk == nil {
		return write()
	}
	return vfs.UntilRoom(c.Disk.NoRoom, write)
}

// writeMembership makes the membership of this replica durable.
func (h *Host) writeMembership() error {
	return h.cfg.untilRoom(func() error { return h.file.write(h.cfg.Dir) })
}

// Behind implements Quorum. Where all that are left were behind, the first that is not stands for election.
func (h *Host) Behind(behind bool) {
	if h.fit.behind.Swap(behind) && !behind && h.fit.led.Load() {
		h.leads.pulse.stand()
	}
}

// judge makes the disk's state known to the transport and to the loop.
func (h *Host) judge(s diskspace.Status) {
	h.fit.low.Store(s.State != diskspace.Enough)
	if h.fit.stalled.Swap(s.Stalled) == s.Stalled {
		return
	}
	if s.Stalled && h.leads.now.Load().Self {
		h.cfg.Logger.Warn("raft: this controller gives up the lead, because it cannot write", "reason", s.Problem())
	}
	h.leads.able(!s.Stalled)
}

// others are the other members' nodes.
func (h *Host) others() (nodes []kafka.NodeID) {
	for _, r := range *h.members.Load() {
		if r != h.self {
			nodes = append(nodes, r.NodeID)
		}
	}
	return nodes
}
