package controller

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/brokerdefaults"
	"kvorum/metadatalog/image"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
)

// brokerState is the lifecycle state of a broker (BrokerControlState). The transitions are:
//
//	fenced -> unfenced                   it asks to be unfenced and has applied its registration
//	fenced -> shutdown now               it asks to shut down
//	unfenced -> fenced                   it asks to be fenced, or its session expired
//	unfenced -> controlled shutdown      it asks to shut down and leads partitions
//	unfenced -> shutdown now             it asks to shut down and leads no partitions
//	controlled shutdown -> shutdown now  it leads no partitions, and every active broker has seen that
//	controlled shutdown -> fenced        its session expired
type brokerState int8

const (
	stateFenced brokerState = iota
	stateUnfenced
	stateControlledShutdown
	stateShutdownNow // fenced and instructed to exit
)

func stateOf(b *image.Broker) brokerState {
	switch {
	case b.Fenced:
		return stateFenced
	case b.InControlledShutdown:
		return stateControlledShutdown
	}
	return stateUnfenced
}

// Heartbeat handles a broker heartbeat (BrokerHeartbeat v0-v2; ReplicationControlManager.processBrokerHeartbeat). It determines whether the broker is
// fenced, is unfenced or may shut down, and which of its directories are offline or cordoned. A heartbeat from a healthy broker generates no records.
// The decision is not atomic. If the error code is 0, the event loop then calls Sessions.Heartbeat.
func Heartbeat(in Input, req *kmsg.BrokerHeartbeatRequest) (Decision, *kmsg.BrokerHeartbeatResponse) {
	resp := kmsg.NewPtrBrokerHeartbeatResponse()
	resp.Version = req.Version
	b, err := checkBrokerEpoch(in.Image, kafka.BrokerID(req.BrokerID), kafka.BrokerEpoch(req.BrokerEpoch))
	if err != nil {
		resp.ErrorCode = int16(err.Code)
		return Decision{}, resp
	}
	// Such a broker has kept running while the controllers were upgraded. Once its session has expired, it may shut down, so that it can be upgraded too.
	if unsupportedRelease(in, b.Features) && !(b.Fenced && req.WantShutdown) {
		resp.ErrorCode = int16(errcode.UnsupportedVersion)
		return Decision{}, resp
	}
	if max(len(req.OfflineLogDirs), len(req.CordonedLogDirs)) > maxRegistrationItems {
		resp.ErrorCode = int16(errcode.InvalidRequest)
		return Decision{}, resp
	}
	pass := newPartitionPass(in)
	pass.records = append(pass.records, brokerdefaults.Record(in.Image, b.ID, protocol.DeletingDefaultsIn(req))...)
	next := nextBrokerState(in, b, req)
	if next != stateOf(b) {
		switch next {
		case stateFenced, stateShutdownNow:
			if !b.Fenced { // Apache Kafka fences an already fenced broker again when it shuts down
				pass.fenceBroker(b)
			}
		case stateUnfenced:
			pass.unfenceBroker(b)
		case stateControlledShutdown:
			pass.beginControlledShutdown(b)
		}
	}
	if pass.rules.mv >= image.MV37IV2 {
		pass.loseDirectories(b, directoryIDs(req.OfflineLogDirs))
	}
	if pass.rules.mv >= image.MV43IV0 {
		pass.cordonDirectories(b, directoryIDs(req.CordonedLogDirs))
	}
	resp.IsCaughtUp = caughtUp(b, req)
	resp.IsFenced = next == stateFenced || next == stateShutdownNow
	resp.ShouldShutdown = next == stateShutdownNow
	return pass.decision(), resp
}

// caughtUp reports whether the broker has applied its own registration.
func caughtUp(b *image.Broker, req *kmsg.BrokerHeartbeatRequest) bool {
	return kafka.Offset(req.CurrentMetadataOffset) >= b.RegisteredAt
}

// nextBrokerState is the equivalent of BrokerHeartbeatManager.calculateNextBrokerState.
func nextBrokerState(in Input, b *image.Broker, req *kmsg.BrokerHeartbeatRequest) brokerState {
	switch state := stateOf(b); state {
	case stateFenced:
		switch {
		case req.WantShutdown:
			return stateShutdownNow
		case !req.WantFence && caughtUp(b, req):
			return stateUnfenced
		}
		return stateFenced
	case stateUnfenced:
		switch {
		case req.WantFence && req.WantShutdown:
			return stateShutdownNow
		case req.WantFence:
			return stateFenced
		case req.WantShutdown && leads(in.Image, b.ID):
			return stateControlledShutdown
		case req.WantShutdown:
			return stateShutdownNow
		}
		return stateUnfenced
	default:
		if mayEndShutdown(in, b) {
			return stateShutdownNow
		}
		return state
	}
}

// mayEndShutdown reports whether a broker in controlled shutdown no longer leads any partition and every active broker has applied the records that
// moved its leaderships. Only then can every client find the new leaders.
func mayEndShutdown(in Input, b *image.Broker) bool {
	if leads(in.Image, b.ID) {
		return false
	}
	needed, known := in.Sessions.ShutdownOffset(b.ID, b.Epoch)
	if !known {
		needed = in.Image.At().Offset
	}
	return needed <= in.Sessions.LowestActiveOffset(in.Image)
}

// FenceExpired fences the broker whose session expired first and returns its ID, or kafka.NoLeader if there is none
// (ReplicationControlManager.maybeFenceOneStaleBroker). It fences one broker at a time, so that each decision sees the result of the previous one.
// The event loop calls it until no broker remains, and then calls Sessions.Prune. The decision is not atomic.
//
// Unlike Apache Kafka 4.x, it does not fence a broker that is already fenced.
func FenceExpired(in Input) (Decision, kafka.BrokerID) {
	for _, s := range in.Sessions.Expired(in.NowMs, in.Settings.SessionTimeoutMs) {
		b := in.Image.Broker(s.ID)
		if b == nil || b.Epoch != s.Epoch || b.Fenced {
			continue
		}
		pass := newPartitionPass(in)
		pass.singleVisit = true
		pass.fenceBroker(b)
		return pass.decision(), b.ID
	}
	return Decision{}, kafka.NoLeader
}
