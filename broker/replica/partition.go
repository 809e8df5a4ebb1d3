package replica

import (
	"sync"
	"sync/atomic"

	"kvorum/broker/loadmeter"
	"kvorum/broker/replica/core"
	"kvorum/broker/replica/rebuild"
	"kvorum/broker/storage"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// Partition is one replica on this broker: its log and the broker's role for it. It is safe for concurrent use.
type Partition struct {
	name    kafka.TopicPartition
	topicID kafka.TopicID
	owner   *Partitions
	tier    Tier // nil if Config.Tier is
	rebuild *rebuild.Replica
	// hostedAt is the offset of the metadata image that assigned the replica to this process.
	hostedAt kafka.Offset
	// log is nil if the log could not be opened. It is replaced when storage reopens the log.
	log atomic.Pointer[storage.Log]

	// cold is non-nil until the log has been opened. openMu is held while the log is opened, and is acquired before role.
	openMu sync.Mutex
	cold   atomic.Pointer[pendingState]
	// wasRefused is true if this process assigned the replica to the lost directory because its topic was tiered. openMu guards it.
	wasRefused bool
	// exhausted is true if the last attempt to open the log lacked disk space or file descriptors. openMu guards it.
	exhausted bool

	// role is held shared during an append or a read, and exclusively during a role change. An operation that started in one leader epoch therefore
	// completes before the next epoch begins.
	role sync.RWMutex

	// mu guards the remaining fields. It is never held during I/O.
	mu sync.Mutex
	// leader is nil unless this broker is the leader.
	leader *core.Leader
	// follower is nil unless another broker is the leader.
	follower *core.Follower
	// leaderGen is the leader generation, which counts how often this broker has become the leader. The log is never truncated within one generation, even
	// if the leader epoch changes.
	leaderGen uint64
	// epoch is the leader epoch in the image.
	epoch kafka.LeaderEpoch
	// gone is the error that requests receive after the partition was removed from this broker or went offline. It is nil while the partition is usable.
	gone error
	// forkedAt is where the log may diverge from a follower's within one leader epoch, until hold has recorded that.
	forkedAt *kafka.Offset
	// blockingLeader is the last leadership in which corruption has kept an in-sync follower from fetching. mu guards it.
	blockingLeader *core.Leader
	// stable is the last stable offset of which waiting requests have been notified.
	stable kafka.Offset
	// uncommittedBytes counts the appended bytes above the high watermark.
	uncommittedBytes int64
	// unstableBytes counts the bytes between the last stable offset and the high watermark.
	unstableBytes int64
	// changes counts the events that would wake a waiting request. A request that has read the partition compares it to decide whether it may wait.
	changes uint64
	fetches watchList
	commits watchList
	idleIn  []idleEntry // at most one per follower
	// awaitsPauseEnd is true while a timer is set to wake the fetches at the end of a pause of background work.
	awaitsPauseEnd bool
	// traffic measures the client traffic. Consumer fetches are counted without mu.
	traffic loadmeter.Traffic

	// resignedAt is the log start offset with which the replica last gave up its leadership for a prefix, or 0. The repair goroutine owns it.
	resignedAt kafka.Offset
	// repairFailure is the error of the last attempt to rebuild the replica, or nil. Only the repair goroutine stores it.
	repairFailure atomic.Pointer[error]
}

// Name returns the topic name and partition number.
func (p *Partition) Name() kafka.TopicPartition { return p.name }

// TopicID returns the topic ID.
func (p *Partition) TopicID() kafka.TopicID { return p.topicID }

// Log returns the partition's log.
func (p *Partition) Log() *storage.Log { return p.log.Load() }

// ReadLog reads up to the log end offset, like storage.Log.Read. It blocks while a log directory move swaps the log (AlterLogDir).
func (p *Partition) ReadLog(from kafka.Offset, maxBytes int) (storage.Slice, error) {
	p.role.RLock()
	defer p.role.RUnlock()
	return p.Log().Read(from, maxBytes, p.Log().LogEnd(), true)
}

// LeaderEpoch returns the latest leader epoch from the image, and whether this broker is the leader in that epoch.
func (p *Partition) LeaderEpoch() (epoch kafka.LeaderEpoch, leads bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.epoch, p.leader != nil
}

// HighWatermark returns the offset below which this replica knows the records to be committed.
func (p *Partition) HighWatermark() kafka.Offset { return p.Log().HighWatermark() }

// leaderCore returns the leader core, or an error if this broker is not the leader (Partition.getLocalLog in Apache Kafka). wanted is the leader epoch known
// to the client, or kafka.NoEpoch if the request omits it. The caller must hold mu.
func (p *Partition) leaderCore(wanted kafka.LeaderEpoch) (*core.Leader, error) {
	if err := p.checkEpoch(wanted); err != nil {
		return nil, err
	}
	if p.leader == nil {
		return nil, p.notLeaderError()
	}
	return p.leader, nil
}

// notLeaderError returns the error for a request that only the leader can serve.
func (p *Partition) notLeaderError() error {
	return errcode.New(errcode.NotLeaderOrFollower, "leader not local for partition %s on broker %d", p.name, p.owner.self)
}

// checkEpoch compares a request's leader epoch with the current one. The caller must hold mu.
func (p *Partition) checkEpoch(wanted kafka.LeaderEpoch) error {
	if p.gone != nil {
		return p.gone
	}
	switch code := core.CheckEpoch(p.epoch, wanted); code {
	case errcode.None:
		return nil
	case errcode.FencedLeaderEpoch:
		return errcode.New(code, "leader epoch %d in the request for %s is older than the current epoch %d", wanted, p.name, p.epoch)
	default:
		return errcode.New(code, "leader epoch %d in the request for %s is newer than the current epoch %d", wanted, p.name, p.epoch)
	}
}

// step passes an event to the leader core and carries out the effects. The caller must hold mu.
func (p *Partition) step(e core.Event) {
	if p.leader == nil {
		return
	}
	p.applyEffects(p.leader.Step(e))
}

// imageChanged passes the partition's state in a new image to the leader core. The caller must hold mu.
func (p *Partition) imageChanged(s core.State, nowMs int64) {
	p.changed()
	p.step(core.ImageChanged{State: s, NowMs: nowMs})
}

func (p *Partition) applyEffects(e core.Effects) {
	if e.HighWatermarkMoved {
		p.setHighWatermark(p.leader.HighWatermark())
	}
	if e.Propose != nil {
		p.owner.isrs.propose(p, e.Propose)
	}
}

// setHighWatermark sets the log's high watermark and wakes the requests that wait for it. The caller must hold mu.
func (p *Partition) setHighWatermark(to kafka.Offset) {
	hw := p.Log().SetHighWatermark(to)
	p.changed()
	bytes := max(p.uncommittedBytes, 1) // records appended by an earlier process are not counted
	held := p.unstableBytes + bytes
	if hw >= p.Log().LogEnd() {
		p.uncommittedBytes, p.unstableBytes = 0, held
	}
	p.fetches.moved(toHighWatermark, bytes)
	p.commits.reached(hw)
	if stable := p.Log().LastStable(); stable != p.stable {
		p.stable = stable
		p.fetches.moved(toLastStable, held)
	}
	if p.stable >= hw {
		p.unstableBytes = 0
	}
}

// appended notifies the core and the waiting follower fetches of new records. The caller must hold mu.
func (p *Partition) appended(end kafka.Offset, bytes int, nowMs int64) {
	p.uncommittedBytes += int64(bytes)
	p.traffic.Produced(bytes)
	p.changed()
	p.fetches.moved(toLogEnd, int64(bytes))
	p.step(core.Appended{End: end, Unflushed: max(0, end-p.Log().FlushedEnd()), NowMs: nowMs})
}

// wakeAll wakes all waiting requests, because the leader has changed or the partition was removed. The caller must hold mu.
func (p *Partition) wakeAll() {
	p.changed()
	p.fetches.all()
	p.commits.all()
}

// CheckLeader returns a protocol error unless the replica is online and leads in the given epoch, which may be kafka.NoEpoch.
func (p *Partition) CheckLeader(epoch kafka.LeaderEpoch) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	_, err := p.leaderCore(epoch)
	return err
}
