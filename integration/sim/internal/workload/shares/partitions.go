package shares

import (
	"context"
	"maps"
	"slices"

	sharestate "kvorum/broker/coordinator/share/core"
	"kvorum/broker/share"
	"kvorum/broker/share/core"
	"kvorum/integration/sim/internal/cluster"
	"kvorum/integration/sim/internal/network"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// sharePartition is an in-memory share-partition on a broker that is, or believes that it is, the partition leader. It replaces the broker/share
// shell around the core.
type sharePartition struct {
	w          *Workload
	b          *broker
	p          *cluster.Replica
	epoch      kafka.LeaderEpoch
	core       *core.Partition // nil while loading
	state      int32           // state epoch
	shareModel *shareModel     // the oracle's model of this share-partition
	waiting    map[core.Ticket][]func(error)
	writing    core.Ticket
	shareCall  *shareCall // the outstanding share coordinator call
	retryAtMs  int64      // earliest time of the next write
	retire     bool       // whether the group no longer needs it
	letters    []core.DeadLetter
}

const (
	// shareCallMs is how long a share coordinator call is retried, and writeBackoffMs is the backoff after a failed write.
	shareCallMs    = 3000
	writeBackoffMs = 200
)

// shareCall is a call to the share coordinator. It is retried for as long as a retry may succeed (persister.Client). After a timeout, the caller does
// not know whether it took effect.
type shareCall struct {
	network.Call
	op         sharestate.Op
	giveUpAt   int64
	invoke     func(share.Persister) error // runs the call against a stubClient
	onResponse func(error)
}

// stubClient splits a share coordinator call into two phases. The first use captures the operation, and the second returns its result.
type stubClient struct {
	op     *sharestate.Op
	answer sharestate.Result
}

// Ask implements the client interface of share.Coordinators.
func (p stubClient) Ask(_ context.Context, q []sharestate.Op) []sharestate.Result {
	if p.op != nil {
		*p.op = q[0]
	}
	return []sharestate.Result{p.answer}
}

func (s *sharePartition) startCall(invoke func(share.Persister) error, onResponse func(error)) {
	s.shareCall = &shareCall{giveUpAt: s.w.Now + shareCallMs, invoke: invoke, onResponse: onResponse}
	_ = invoke(share.Coordinators{Client: stubClient{op: &s.shareCall.op}})
}

func (s *sharePartition) key() share.Key {
	return share.Key{Group: sharedGroup, Topic: s.p.TopicID, Partition: s.p.Name.Partition}
}

// sharedBy returns the broker's share-partition for a partition, creating it if necessary. It returns nil if the broker is not the leader.
func (b *broker) sharedBy(name kafka.TopicPartition) *sharePartition {
	p := b.Replica(name)
	if p == nil || p.Leader == nil {
		return nil
	}
	if s := b.findShared(name); s != nil && s.epoch >= p.Epoch {
		return s
	} else if s != nil {
		s.end(errcode.NotLeaderOrFollower.Err())
	}
	s := &sharePartition{w: b.w, b: b, p: p, epoch: p.Epoch, waiting: map[core.Ticket][]func(error){}}
	b.shared = append(b.shared, s)
	s.load()
	return s
}

func (b *broker) findShared(name kafka.TopicPartition) *sharePartition {
	for _, s := range b.shared {
		if s.p.Name == name {
			return s
		}
	}
	return nil
}

// end removes the share-partition and fails its waiting callers with the given error.
func (s *sharePartition) end(why error) {
	b := s.b
	for i := range b.shared {
		if b.shared[i] == s {
			b.shared = append(b.shared[:i:i], b.shared[i+1:]...)
			break
		}
	}
	s.shareCall = nil
	for _, ticket := range slices.Sorted(maps.Keys(s.waiting)) {
		for _, onResponse := range s.waiting[ticket] {
			onResponse(why)
		}
	}
}

func (s *sharePartition) load() {
	var state share.State
	s.startCall(func(k share.Persister) (err error) {
		state, err = k.Read(context.Background(), s.key(), s.epoch)
		return err
	}, func(err error) {
		if err != nil {
			s.end(err)
			return
		}
		s.shareModel, s.state = s.w.shareModel(s.p.Name, state.Epoch), state.Epoch
		state.Start = max(state.Start, 0) // share.auto.offset.reset=earliest
		if s.core, err = core.Load(state.Stored, s.w.rules); err != nil {
			s.w.Failf("ShareStateMatchesWrites", "broker %d failed to load the share state of %s: %v", s.b.ID, s.p.Name, err)
		}
		s.w.Tracef("broker %d serves share-partition %s in epoch %d.%d from offset %d", s.b.ID, s.p.Name, s.epoch, s.state, s.core.Start())
		s.w.Event("share-partition loaded")
	})
}

// turn performs the share-partition's background work.
func (s *sharePartition) turn() {
	w := s.w
	if s.p.Leader == nil || s.p.Epoch != s.epoch {
		s.end(errcode.NotLeaderOrFollower.Err())
		return
	}
	if s.core != nil {
		if n := s.core.Expire(w.Now, w.rules); n > 0 {
			w.Event("acquisition lock expired")
		}
		s.write()
		s.writeDeadLetters()
		if s.retire && s.writing == 0 && len(s.letters) == 0 && s.core.Settled() {
			s.end(errcode.NotLeaderOrFollower.Err())
			return
		}
	}
	s.send()
}

// send sends the outstanding call to the share coordinator that the broker's image names.
func (s *sharePartition) send() {
	q, b := s.shareCall, s.b
	if q == nil || q.Busy(s.w.Now) {
		return
	}
	if s.w.Now >= q.giveUpAt {
		s.answered(q, sharestate.Result{Err: errcode.CoordinatorNotAvailable.Err()})
		return
	}
	at := cluster.PartitionIn(b.Image(), cluster.SharesPartition)
	if at == nil || at.Leader == kafka.NoLeader {
		return
	}
	to, call := s.w.brokers[at.Leader], q.Begin(s.w.Now)
	if q.op.Type == sharestate.Write && s.w.rnd.IntN(8) == 0 { // also send a delayed duplicate whose response is ignored
		s.w.Net.SendLate(b.Node(), to.Node(), s.w.rnd.IntN(network.LateSteps), func() {
			to.submitShareOp(q.op, func(a sharestate.Result) { s.w.decided(to, &q.op, &a) })
		})
	}
	s.w.Net.Send(b.Node(), to.Node(), func() {
		to.submitShareOp(q.op, func(a sharestate.Result) {
			s.w.decided(to, &q.op, &a)
			s.w.Net.Send(to.Node(), b.Node(), func() {
				if !q.Done(call) || s.shareCall != q {
					return
				}
				switch errcode.CodeOf(a.Err) {
				case errcode.NotCoordinator, errcode.CoordinatorNotAvailable, errcode.CoordinatorLoadInProgress:
				default:
					s.answered(q, a)
				}
			})
		})
	})
}

func (s *sharePartition) answered(q *shareCall, a sharestate.Result) {
	s.shareCall = nil
	q.onResponse(q.invoke(share.Coordinators{Client: stubClient{answer: a}}))
}

// write starts a write if there are unwritten changes and no write is in flight.
func (s *sharePartition) write() {
	if s.writing != 0 || s.w.Now < s.retryAtMs {
		return
	}
	stored, ticket, ok := s.core.Write()
	if !ok {
		return
	}
	s.writing, s.shareModel.requested[stored.Start] = ticket, true
	s.startCall(func(k share.Persister) error {
		return k.Write(context.Background(), s.key(), s.epoch, share.State{Stored: stored, Epoch: s.state})
	}, s.written)
}

func (s *sharePartition) written(err error) {
	s.core.Written(err == nil)
	if err != nil {
		s.retryAtMs = s.w.Now + writeBackoffMs
		s.w.Event("share state write failed")
	}
	waiters := s.waiting[s.writing]
	delete(s.waiting, s.writing)
	s.writing = 0
	for _, t := range waiters {
		t(err)
	}
	if errcode.CodeOf(err) == errcode.NotLeaderOrFollower { // there is a new leader, or the offsets were reset
		s.w.Event("stale share-partition stopped")
		s.end(err)
	}
}

// writeDeadLetters writes dead letters after a random delay.
func (s *sharePartition) writeDeadLetters() {
	if len(s.letters) > 0 && s.w.rnd.IntN(4) == 0 {
		s.shareModel.deadLettered(s.letters[0].Range)
		s.core.DeadLetterDone(s.letters[0])
		s.letters = s.letters[1:]
		s.w.Event("dead letter written")
	}
	s.letters = append(s.letters, s.core.DeadLetters(4-len(s.letters))...)
}

// acquire acquires records for a member.
func (s *sharePartition) acquire(member core.MemberID, limit int64) []core.Delivery {
	w := s.w
	for range 8 {
		if !s.core.Open(w.rules) {
			return nil
		}
		from := s.core.Next()
		found := s.read(from, limit)
		if len(found) == 0 {
			return nil
		}
		before := s.core.Start()
		given := s.core.Acquire(w.Now, w.rules, core.Fetch{
			Member: member, Max: limit, Strict: w.rnd.IntN(2) == 0, Size: 4, From: from, Log: found,
		})
		if s.core.Start() < before {
			w.Failf("ShareStartsRise", "broker %d moved the start offset of %s back from %d to %d", s.b.ID, s.p.Name, before, s.core.Start())
		}
		if len(given) > 0 {
			return given
		}
	}
	return nil
}

// read reads the log with the group's isolation level.
func (s *sharePartition) read(from kafka.Offset, limit int64) []core.LogBatch {
	w, log := s.w, s.p.Log
	upTo := log.HighWatermark()
	if w.committed {
		upTo = log.LastStable()
	}
	if from >= upTo {
		return nil
	}
	records, aborted, err := log.ReadCommitted(from, 1+w.rnd.IntN(4<<10), upTo, true)
	if err != nil {
		w.Failf("ConsistentRead", "broker %d failed to read %s at offset %d for a share group: %v", s.b.ID, s.p.Name, from, err)
	}
	defer records.Release()
	batches, err := records.Batches(s.core.ReadLimit(limit))
	if err != nil {
		w.Failf("ConsistentRead", "broker %d read corrupt batches of %s at offset %d: %v", s.b.ID, s.p.Name, from, err)
	}
	if !w.committed {
		aborted = nil
	}
	return share.LogBatches(batches, aborted)
}
