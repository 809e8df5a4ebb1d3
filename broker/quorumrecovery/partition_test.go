package quorumrecovery

import (
	"reflect"
	"slices"
	"testing"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/record"
)

type ids = []kafka.BrokerID

// TestPartition uses a partition on brokers 1, 2 and 3. Some brokers are gone, and others have applied records that the new quorum lacks.
func TestPartition(t *testing.T) {
	const epoch = 8
	at := func(epoch kafka.LeaderEpoch, offset kafka.Offset) kafka.EpochOffset {
		return kafka.EpochOffset{Offset: offset, Epoch: epoch}
	}
	type ends = map[kafka.BrokerID]kafka.EpochOffset
	for _, c := range []struct {
		name        string
		leader      kafka.BrokerID
		isr         ids
		gone, ahead ids
		minISR      int
		ends        ends

		outcome Outcome
		inDoubt bool
		leads   kafka.BrokerID
		inSync  ids
		jumps   bool
	}{
		{"all reachable", 1, ids{1, 2, 3}, nil, nil, 1, nil, Kept, false, 1, ids{1, 2, 3}, false},
		// Broker 3 may have deleted its log because of a lost record, so it must catch up before it can lead.
		{"a follower is gone", 1, ids{1, 2, 3}, ids{3}, nil, 1, nil, Kept, false, 1, ids{1, 2}, true},
		// A lost record may have assigned the next leader epoch.
		{"a follower is ahead, and no replica reports its log", 1, ids{1, 2, 3}, nil, ids{3}, 1, nil, Kept, true, 1, ids{1, 2, 3}, true},
		// Broker 1 removed broker 2 from the ISR in a lost record and continued with broker 3.
		{"the leader is gone", 1, ids{1, 2, 3}, ids{1}, nil, 2, ends{2: at(epoch, 90), 3: at(epoch, 100)}, Moved, false, 3, ids{3}, true},
		{"the leader is gone, and all logs are equal", 1, ids{1, 2, 3}, ids{1}, nil, 2, ends{2: at(epoch, 100), 3: at(epoch, 100)},
			Moved, false, 2, ids{2, 3}, true},
		{"the longer log has an older epoch", 1, ids{1, 2, 3}, ids{1}, nil, 2, ends{2: at(epoch-1, 200), 3: at(epoch, 100)}, Moved, false, 3, ids{3}, true},
		{"an out-of-sync replica has diverged", 1, ids{1, 2}, ids{1}, nil, 2, ends{2: at(epoch-2, 20), 3: at(epoch-1, 13)}, Moved, true, 3, ids{3}, true},
		{"the leader may have acknowledged alone", 1, ids{1, 2}, ids{1}, nil, 1, ends{2: at(epoch, 100), 3: at(epoch, 7)}, Moved, true, 2, ids{2}, true},
		{"the leader was the only ISR member", 1, ids{1}, ids{1}, nil, 1, ends{2: at(epoch, 100), 3: at(epoch, 7)}, Offline, true, kafka.NoLeader, ids{1}, true},
		// The other replicas may have lost their disks since they received the acknowledged records.
		{"the leader was the only ISR member and acknowledged nothing", 1, ids{1}, ids{1}, nil, 2, ends{2: at(epoch, 100), 3: at(epoch, 7)}, Offline, false,
			kafka.NoLeader, ids{1}, true},
		{"a replica does not report its log", 1, ids{1, 2, 3}, ids{1}, nil, 2, ends{3: at(epoch, 100)}, Moved, true, 2, ids{2, 3}, true},
		{"an out-of-sync replica does not report its log", 1, ids{1, 3}, ids{1}, nil, 2, ends{3: at(epoch, 100)}, Moved, true, 3, ids{3}, true},
		{"all are gone", 1, ids{1, 2}, ids{1, 2, 3}, nil, 2, nil, Offline, true, kafka.NoLeader, ids{}, true},
		{"all have stopped", kafka.NoLeader, ids{1}, nil, nil, 1, nil, Deferred, false, kafka.NoLeader, ids{1}, false},
		{"the last leader has stopped, and a follower is gone", kafka.NoLeader, ids{1}, ids{3}, nil, 1, nil, Deferred, false, kafka.NoLeader, ids{1}, true},
		{"no previous leader", kafka.NoLeader, ids{1}, ids{1}, nil, 1, nil, Offline, false, kafka.NoLeader, ids{1}, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			old := &record.PartitionRecord{Replicas: ids{1, 2, 3}, ISR: c.isr, Leader: c.leader, LeaderEpoch: epoch, PartitionEpoch: 20}
			was := *old
			b := Brokers{Gone: map[kafka.BrokerID]bool{}, Ahead: map[kafka.BrokerID]bool{}}
			for _, id := range c.gone {
				b.Gone[id] = true
			}
			for _, id := range c.ahead {
				b.Ahead[id] = true
			}
			r, outcome, inDoubt := b.Partition(old, c.minISR, c.ends)
			if outcome != c.outcome || inDoubt != c.inDoubt || r.Leader != c.leads || !slices.Equal(r.ISR, c.inSync) {
				t.Errorf("outcome %d, in doubt %t, leader %d, ISR %v", outcome, inDoubt, r.Leader, r.ISR)
			}
			if jumps := r.LeaderEpoch == epoch+Jump && r.PartitionEpoch == 20+Jump; jumps != c.jumps || !jumps && r != old {
				t.Errorf("leader epoch %d, partition epoch %d", r.LeaderEpoch, r.PartitionEpoch)
			}
			if !reflect.DeepEqual(*old, was) {
				t.Errorf("Partition modified the input record: %+v", old)
			}
		})
	}
}

// In TestAFencedBrokerLeadsOnlyWithTheLongestLog, broker 1 was the leader and is gone, and broker 2 is fenced.
func TestAFencedBrokerLeadsOnlyWithTheLongestLog(t *testing.T) {
	b := Brokers{Gone: map[kafka.BrokerID]bool{1: true}, Fenced: map[kafka.BrokerID]bool{2: true}}
	old := &record.PartitionRecord{Replicas: ids{1, 2, 3}, ISR: ids{1, 3}, Leader: 1}
	for end, want := range map[kafka.Offset]kafka.BrokerID{99: 3, 100: 3, 101: 2} {
		r, _, _ := b.Partition(old, 2, map[kafka.BrokerID]kafka.EpochOffset{2: {Offset: end}, 3: {Offset: 100}})
		if r.Leader != want || !slices.Equal(r.ISR, ids{want}) {
			t.Errorf("broker 2 has %d records and broker 3 has 100: got leader %d, ISR %v", end, r.Leader, r.ISR)
		}
	}
}

func TestRebootedReplicaWithoutAWitnessIsOffline(t *testing.T) {
	old := &record.PartitionRecord{Replicas: ids{1, 2, 3}, Leader: kafka.NoLeader, EligibleLeaderReplicas: ids{2}, LastKnownELR: ids{2}}
	for want, gone := range map[Outcome]ids{Offline: {1, 3}, Deferred: {3}} {
		if _, got, _ := (Brokers{Gone: setOf(gone...), ELR: true}).Partition(old, 2, nil); got != want {
			t.Errorf("without the brokers %v: got outcome %d, want %d", gone, got, want)
		}
	}
}

func setOf(brokers ...kafka.BrokerID) map[kafka.BrokerID]bool {
	set := map[kafka.BrokerID]bool{}
	for _, id := range brokers {
		set[id] = true
	}
	return set
}

// TestLogsDecideWhenTheCopyCannot starts from a copy in which broker 1 leads.
func TestLogsDecideWhenTheCopyCannot(t *testing.T) {
	reported := map[kafka.BrokerID]kafka.EpochOffset{1: {Offset: 5}, 2: {Offset: 9}, 3: {Offset: 9}}
	for _, c := range []struct {
		name     string
		isr, elr ids
		brokers  Brokers
		ends     map[kafka.BrokerID]kafka.EpochOffset

		outcome    Outcome
		leader     kafka.BrokerID
		candidates ids
	}{
		{"every node lost its metadata", ids{1}, nil, Brokers{Ahead: setOf(1, 2, 3), Stopped: setOf(1, 2, 3)}, nil, Deferred, kafka.NoLeader, ids{1, 2, 3}},
		{"only the leader kept its metadata", ids{1, 2, 3}, nil, Brokers{Ahead: setOf(2, 3), Stopped: setOf(1, 2, 3)}, nil, Deferred, kafka.NoLeader, ids{1, 2, 3}},
		{"running brokers are ahead", ids{1}, nil, Brokers{Ahead: setOf(1, 2, 3)}, reported, Deferred, kafka.NoLeader, ids{1, 2, 3}},
		{"two stopped followers remain", ids{1, 2, 3}, nil, Brokers{Gone: setOf(1), GivenUp: setOf(1), Stopped: setOf(2, 3)}, nil,
			Deferred, kafka.NoLeader, ids{2, 3}},
		{"the missing broker was not given up", ids{1, 2, 3}, nil, Brokers{Gone: setOf(1), Stopped: setOf(2, 3)}, nil, Offline, kafka.NoLeader, ids{2, 3}},
		{"one stopped follower remains", ids{1, 2, 3}, nil, Brokers{Gone: setOf(1, 2), Stopped: setOf(3)}, nil, Moved, 3, nil},
		{"an eligible replica remains", ids{1}, ids{3}, Brokers{Gone: setOf(1, 2), Stopped: setOf(3)}, nil, Moved, 3, nil},
		{"the whole ISR is gone", ids{1, 2}, nil, Brokers{Gone: setOf(1, 2), Stopped: setOf(3)}, nil, Offline, kafka.NoLeader, ids{1, 2}},
	} {
		c.brokers.ELR = true
		old := &record.PartitionRecord{Replicas: ids{1, 2, 3}, ISR: c.isr, EligibleLeaderReplicas: c.elr, Leader: 1}
		r, outcome, _ := c.brokers.Partition(old, 2, c.ends)
		if outcome != c.outcome || r.Leader != c.leader || !slices.Equal(r.LastKnownELR, c.candidates) || (len(r.ISR) == 0) != (c.leader == kafka.NoLeader) {
			t.Errorf("%s: outcome %d, partition %+v", c.name, outcome, r)
		}
	}
}

func TestUncommittedRecordsDoNotDropTheOnlySurvivor(t *testing.T) {
	latest := &record.PartitionRecord{Replicas: ids{1, 2, 3}, ISR: ids{1, 2}, Leader: 1}
	b := Brokers{Gone: setOf(1, 2), Stopped: setOf(3)}
	if r, outcome, _ := b.Partition(b.KeepSurvivors(latest, ids{3, 1, 2}), 2, nil); outcome != Moved || r.Leader != 3 || !slices.Equal(r.ISR, ids{3}) {
		t.Errorf("outcome %d, partition %+v", outcome, r)
	}
	// The records may have been committed after all, so a replica that they left in the ISR is preferred.
	if r := (Brokers{Gone: setOf(1)}).KeepSurvivors(latest, ids{3, 1, 2}); !slices.Equal(r.ISR, ids{1, 2}) {
		t.Errorf("ISR %v", r.ISR)
	}
}

func TestElectionWaitsForAGivenUpBrokerWithoutELR(t *testing.T) {
	b := Brokers{Gone: setOf(1), GivenUp: setOf(1), Stopped: setOf(2, 3)}
	if r, outcome, _ := b.Partition(&record.PartitionRecord{Replicas: ids{1, 2, 3}, ISR: ids{1, 2, 3}, Leader: 1}, 2, nil); outcome != Offline {
		t.Errorf("outcome %d, partition %+v", outcome, r)
	}
}

func TestOnlyGivenUpBrokersAreMarked(t *testing.T) {
	b := Brokers{Gone: setOf(1, 2), GivenUp: setOf(1)}
	for id, want := range map[kafka.BrokerID]int{1: 1, 2: 0, 3: 0} {
		// A second recovery must not repeat the mark.
		r := b.Carry(b.Carry(&record.RegisterBrokerRecord{BrokerID: id}, nil), nil).(*record.RegisterBrokerRecord)
		if len(r.Features) != want {
			t.Errorf("broker %d has the features %v", id, r.Features)
		}
	}
}
