package coordinator

import (
	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/broker/replica/core"
	"kvorum/broker/storage"
	"kvorum/broker/storage/producer"
	"kvorum/integration/sim/internal/cluster"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

// Log adapts a partition for its coordinator, like the adapter in package broker.
type Log struct {
	w       *cluster.World
	Replica *cluster.Replica
	Epoch   kafka.LeaderEpoch
}

// Start implements statelog.Log.
func (l Log) Start() kafka.Offset { return l.Replica.Log.LogStart() }

// End implements statelog.Log.
func (l Log) End() kafka.Offset { return l.Replica.Log.LogEnd() }

// MaxBatch implements statelog.Log.
func (l Log) MaxBatch() int { return 1 << 20 }

// Flushes implements statelog.Log.
func (l Log) Flushes() bool { return l.Replica.Log != nil && l.Replica.Log.Config().FlushMessages == 1 }

// Deposed reports whether the controllers have started a later leader epoch than the coordinator's.
func (l Log) Deposed() bool { return l.Replica.EpochEnded(l.Epoch) }

// led mirrors replica.Partition's led. It returns an error unless the replica is the leader in the log's epoch.
func (l Log) led() error {
	switch {
	case l.Replica.Epoch != l.Epoch:
		return errcode.New(errcode.FencedLeaderEpoch, "leader epoch %d is fenced", l.Epoch)
	case l.Replica.Leader == nil:
		return errcode.New(errcode.NotLeaderOrFollower, "not the leader")
	}
	return nil
}

// HighWatermark implements statelog.Log.
func (l Log) HighWatermark() (kafka.Offset, error) {
	if core.CountsFor(l.Epoch, l.Replica.Epoch, l.Replica.Leader != nil) {
		return l.Replica.Log.HighWatermark(), nil
	}
	return kafka.NoOffset, l.led()
}

// Append implements statelog.Log.
func (l Log) Append(records []byte, o logcore.AppendOptions) (kafka.Offset, error) {
	p, w := l.Replica, l.w
	if err := l.led(); err != nil {
		return 0, err
	}
	if p.Leader.UnderMinISR() || !p.Leader.Writable() {
		w.Event("commit rejected under min ISR")
		return 0, errcode.New(errcode.NotEnoughReplicas, "not enough in-sync replicas")
	}
	if p.Deposed() {
		w.Event("zombie coordinator appended")
	}
	done, err := p.Log.AppendLeader(records, l.Epoch, storage.AppendOptions{
		Origin: producer.Coordinator, NowMs: o.NowMs, TransactionVersion: o.TransactionVersion, Guard: o.Guard, Ends: o.Ends,
	})
	if err != nil {
		return 0, err
	}
	p.Appended(done.Last + 1)
	return done.First, nil
}

// Read implements statelog.Log.
func (l Log) Read(dst []byte, from kafka.Offset, maxBytes int) ([]byte, error) {
	s, err := l.Replica.Log.Read(from, maxBytes, l.Replica.Log.LogEnd(), true)
	if err != nil || s.Len() == 0 {
		return dst, err
	}
	defer s.Release()
	return s.AppendTo(dst)
}

// Replay applies record batches to a state, as a coordinator does while it loads.
func Replay(s logcore.Fold, data []byte) error {
	var scratch []byte
	for v, err := range batch.All(data) {
		if err != nil {
			return err
		}
		if scratch, err = logcore.LoadBatch(s, v, scratch); err != nil {
			return err
		}
	}
	return nil
}

// Caller receives a response from a core.
type Caller func(response any, code errcode.Code)

// Respond implements statelog.Caller.
func (c Caller) Respond(response any, code errcode.Code) { c(response, code) }
