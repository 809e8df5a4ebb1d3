package moves

import (
	"testing"

	"kvorum/integration/sim/internal/fault"
	"kvorum/integration/sim/internal/sched"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	api "kvorum/protocol/balancer"
)

// A second move exceeds a limit of one, unless it is urgent and the first move may be stalled.
func TestMovesWithinLimits(t *testing.T) {
	type ids = []kafka.BrokerID
	for _, c := range []struct {
		name, goal string
		// leader and isr are the state of the first move's partition when the second move starts, ageMs after the first.
		leader   kafka.BrokerID
		isr      ids
		ageMs    int64
		violates bool
	}{
		{"urgent and copying", "drain", 0, ids{0, 1}, minStallMs - 1, true},
		{"urgent and old", "drain", 0, ids{0, 1}, minStallMs, false},
		{"urgent and leaderless", "drain", kafka.NoLeader, ids{0}, 0, false},
		{"urgent and waiting for a replica that stays", "drain", 0, ids{0, 2}, 0, false},
		{"not urgent", "replica-count", 0, ids{0, 2}, minStallMs, true},
	} {
		for limit, plan := range map[string]fault.Balancer{"cluster": {MaxMoves: 1, MaxMovesPerBroker: 2}, "broker": {MaxMoves: 2, MaxMovesPerBroker: 1}} {
			t.Run(c.name+"/"+limit, func(t *testing.T) {
				a, at, topic, auto := New(sched.New(1), plan), image.Position{}, kafka.UUID{1}, "auto"
				apply := func(records ...record.Record) {
					for _, r := range records {
						at.Offset++
						a.apply(entry{at, r})
					}
				}
				startMove := func(id kafka.PartitionID) {
					r := record.NewPartitionChangeRecord()
					r.TopicID, r.PartitionID, r.Replicas, r.AddingReplicas, r.RemovingReplicas = topic, id, ids{2, 1, 0}, ids{2}, ids{0}
					author := record.Author{Principal: api.Principal, ClientID: c.goal, Records: 1}
					apply(author.NoOp(), r)
				}
				apply(&record.ConfigRecord{ResourceType: int8(image.ResourceBroker), Name: "kvorum.balancer.mode", Value: &auto},
					&record.RegisterBrokerRecord{BrokerID: 0}, &record.RegisterBrokerRecord{BrokerID: 2}, &record.TopicRecord{Name: "t", TopicID: topic})
				for id := range kafka.PartitionID(2) {
					apply(&record.PartitionRecord{TopicID: topic, PartitionID: id, Replicas: ids{0, 1}, ISR: ids{0, 1}})
				}
				startMove(0)
				state := record.NewPartitionChangeRecord()
				state.TopicID, state.PartitionID, state.Leader, state.ISR = topic, 0, c.leader, c.isr
				at.TimestampMs += c.ageMs
				apply(state)
				defer func() {
					got := recover()
					if v, _ := got.(sched.Violation); c.violates && v.Invariant != "MovesWithinLimits" || !c.violates && got != nil {
						t.Errorf("got %v, want a violation of MovesWithinLimits: %t", got, c.violates)
					}
				}()
				startMove(1)
			})
		}
	}
}
