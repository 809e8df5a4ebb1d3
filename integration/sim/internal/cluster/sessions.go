package cluster

import (
	"encoding/binary"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/sim/internal/network"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/protocol/errcode"
	"kvorum/quorum/controller"
	quorum "kvorum/quorum/core"
)

// A broker's session protects its ID from a second process and protects its partitions from elections that may lose data. This file checks both.

// heartbeatInfo describes the last heartbeat that a controller accepted from an unfenced broker: its arrival time, broker epoch and process instance.
type heartbeatInfo struct {
	epoch    kafka.BrokerEpoch
	at       int64
	instance int
}

// sessionValid reports whether the session of a broker registration cannot have expired, given the last heartbeat that this controller accepted.
func (c *controllerNode) sessionValid(id kafka.BrokerID, epoch kafka.BrokerEpoch) bool {
	h := c.heartbeats[id]
	return h.at > 0 && h.epoch == epoch && c.w.Now-h.at < sessionMs
}

// duplicateKind is the way in which a second process registers with the ID of a running broker.
type duplicateKind int

const (
	// ownDirs has its own log directories.
	ownDirs duplicateKind = iota
	// sameDirs has, or claims to have, the running broker's directories.
	sameDirs
	// ownDirsAfterDisconnect is like ownDirs but registers after the broker's connection has closed.
	ownDirsAfterDisconnect
	duplicateKinds
)

// secondProcess registers a second process with the ID of a running broker, which the session must protect. It skips a broker whose connection was
// closed earlier, because that broker may be about to be fenced.
func (w *World) secondProcess(b *Broker, as duplicateKind) {
	c := w.activeController()
	if c == nil || !b.Up || b.stopping || !c.sessionValid(b.ID, b.epoch) || !w.power.allows(b, w.Step) || b.lastDisconnect == b.Starts {
		return
	}
	if me := c.state.Image.Broker(b.ID); me == nil || me.Fenced || me.Epoch != b.epoch {
		return
	}
	if as == ownDirsAfterDisconnect {
		b.lastDisconnect = b.Starts
		c.inbox = append(c.inbox, quorum.ConnectionEnded{Connection: w.connection(b, c), ByPeer: true})
	}
	req := b.duplicateRegistration(as)
	epoch, instance, fencings := b.epoch, b.Starts, c.state.Stats.FencedOnDeath
	w.lastRequest++
	w.requests[w.lastRequest] = &controllerRequest{from: network.Client, answer: func(r kmsg.Response) {
		resp, ok := r.(*kmsg.BrokerRegistrationResponse)
		// A process with the same directories is indistinguishable from a restart if the process that sent the last heartbeat has disconnected or exited.
		restart := as == sameDirs && (b.lastDisconnect == instance || c.heartbeats[b.ID].instance != instance)
		switch {
		case !ok:
		case errcode.Code(resp.ErrorCode) == errcode.DuplicateBrokerRegistration:
			w.Event("second process rejected")
		case resp.ErrorCode != 0:
		case c.sessionValid(b.ID, epoch) && b.Starts == instance && !b.stopping && c.state.Stats.FencedOnDeath == fencings && !restart &&
			c.silentFencingAt < c.heartbeats[b.ID].at:
			w.Failf("NoLivingBrokerIsReplaced", "a second process took the ID of broker %d, whose last heartbeat was %d ms ago",
				b.ID, w.Now-c.heartbeats[b.ID].at)
		default: // its session had expired, so it leaves the ISRs and ELRs as after a power loss
			w.power.lost(b)
			w.power.lostInstance--
		}
	}}
	c.inbox = append(c.inbox, quorum.Request{ID: w.lastRequest, Caller: controller.Caller{Principal: "User:sim", Host: "127.0.0.1"},
		Body: req, DeadlineMs: w.Now + 2000})
}

// duplicateRegistration returns the registration request of a second process with the broker's ID.
func (b *Broker) duplicateRegistration(as duplicateKind) kmsg.Request {
	req := b.registration().(*kmsg.BrokerRegistrationRequest)
	req.PreviousBrokerEpoch = -1
	req.IncarnationID = kafka.UUID{0: 6}
	binary.BigEndian.PutUint64(req.IncarnationID[8:], uint64(b.w.Step))
	if as == ownDirs || as == ownDirsAfterDisconnect {
		req.LogDirs = [][16]byte{{0: 8, 15: byte(b.ID)}}
	}
	return req
}

// checkUnclean checks elections that may lose data. If logs are not compared, such an election must wait until the sessions of all replicas would
// have expired, because a proof of death can be false.
func (c *controllerNode) checkUnclean(was, is *image.Image) {
	for _, name := range allPartitions() {
		old, now := PartitionIn(was, name), PartitionIn(is, name)
		if old == nil || now == nil || now.PartitionEpoch != old.PartitionEpoch+1 || now.Leader == kafka.NoLeader || now.Leader == old.Leader ||
			slices.Contains(old.ISR, now.Leader) || slices.Contains(old.ELR, now.Leader) {
			continue
		}
		c.w.Event("election that may lose data")
		if !c.w.Plan.KafkaElections {
			c.checkLongest(is.TopicByName(name.Topic).ID, name.Partition, old, now, is)
			continue // every replica has reported, or the operator requested the election
		}
		for _, id := range now.Replicas { // a broker that is fenced in the same step may have been fenced after the election
			if r := was.Broker(id); id != now.Leader && r != nil && r.Fenced && !r.InControlledShutdown && c.sessionValid(id, r.Epoch) {
				c.w.Failf("UncleanElectionsWait", "controller %d elected broker %d for %s (ISR %v, ELR %v), but the last heartbeat of broker %d was %d ms ago",
					c.id, now.Leader, name, old.ISR, old.ELR, id, c.w.Now-c.heartbeats[id].at)
			}
		}
	}
}
