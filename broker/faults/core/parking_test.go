package core

import (
	"slices"
	"testing"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
)

const parkingMs = 15_000

var (
	toLeader     = Link{1, Outbound}
	fromFollower = Link{2, Inbound}
)

// register registers a kvorum broker in a rack.
func (o *observer) register(id kafka.BrokerID, rack string) {
	o.apply(&record.RegisterBrokerRecord{
		BrokerID: id, BrokerEpoch: 5, Rack: &rack, Features: []record.FeatureRange{{Name: image.FeatureFastFailover, MaxSupportedVersion: 1}},
	})
}

// polling returns the peers from 1 to n whose link in a direction must not be parked.
func (o *observer) polling(n kafka.BrokerID, d Direction) (ids []kafka.BrokerID) {
	for id := kafka.BrokerID(1); id <= n; id++ {
		if !o.MayPark(Link{id, d}) {
			ids = append(ids, id)
		}
	}
	return ids
}

func silence() {}

func TestParkedPeerIsSuspectedOnlyAfterItsFetchEnds(t *testing.T) {
	o := newObserver(t)
	o.Park(toLeader, 1, parkingMs)
	o.Park(fromFollower, 1, parkingMs)
	if o.run(10_250, silence); o.probes > 0 {
		t.Fatalf("parked peers were probed %d times", o.probes)
	}
	o.Unpark(fromFollower, o.nowMs)
	o.run(1200, silence)
	o.wantUnreachable()
	o.run(1, silence)
	o.wantUnreachable(2)
	o.run(parkingMs+1200-o.nowMs, silence) // the leader never responds
	o.wantUnreachable(1, 2)
}

func TestPeerIsWatchedWhileAnyFetcherIsNotParked(t *testing.T) {
	o := newObserver(t)
	o.Park(toLeader, 2, parkingMs)
	o.Park(toLeader, 2, parkingMs)
	o.Park(fromFollower, 2, parkingMs)
	o.run(2000, silence)
	o.wantUnreachable(2)
}

func TestFetchesOfAPeerCountWhileTheFetchToItIsParked(t *testing.T) {
	o := newObserver(t)
	o.assign(1, 0, 1)
	o.Park(toLeader, 1, parkingMs)
	if o.run(5000, func() { o.RecordFetch(1, o.nowMs) }); o.probes > 0 {
		t.Fatalf("a peer that fetches was probed %d times", o.probes)
	}
	o.run(2000, silence)
	o.wantUnreachable(1)
}

func TestParkingDoesNotClearASuspicion(t *testing.T) {
	o := newObserver(t)
	o.run(800, silence)
	o.Park(toLeader, 1, parkingMs)
	o.run(1000, silence)
	o.wantUnreachable(1, 2)
}

func TestTwoWitnessesInOtherRacksKeepPolling(t *testing.T) {
	const peers = 30
	o := newObserver(t)
	o.register(0, "a")
	for id := kafka.BrokerID(1); id <= peers; id++ {
		o.register(id, []string{"a", "a", "b"}[id%3])
		o.assign(kafka.PartitionID(id-1), 0, id)
	}
	o.Tick(0)
	before := o.polling(peers, Inbound)
	if len(before) != 2 || before[0]%3 != 2 || before[1]%3 != 2 || len(o.polling(peers, Outbound)) > 0 {
		t.Fatalf("followers %v and leaders %v keep polling, want two followers in rack b", before, o.polling(peers, Outbound))
	}
	if o.assign(peers, 0, 1); len(o.Tick(1).Unpark) > 0 {
		t.Error("a new partition changed the witnesses")
	}
	o.apply(&record.FenceBrokerRecord{ID: before[0], Epoch: 5})
	unpark, after := o.Tick(2).Unpark, o.polling(peers, Inbound)
	if len(unpark) != 1 || !slices.Contains(after, unpark[0].Peer) || len(after) != 2 ||
		slices.Contains(after, before[0]) || !slices.Contains(after, before[1]) {
		t.Errorf("after broker %d was fenced, followers %v keep polling and Unpark is %v, want one replacement", before[0], after, unpark)
	}
}

func TestBrokerThatLeadsNothingKeepsPollingTwoLeaders(t *testing.T) {
	o := newObserver(t)
	for id := kafka.BrokerID(1); id <= 5; id++ {
		o.register(id, "a")
		o.assign(kafka.PartitionID(id-1), id, 0)
	}
	if o.Tick(0); len(o.polling(5, Outbound)) != 2 {
		t.Errorf("the broker keeps polling leaders %v, want two", o.polling(5, Outbound))
	}
}

func TestSmallClustersAndApacheKafkaBrokersNeverPark(t *testing.T) {
	o := newObserver(t)
	o.register(1, "a")
	o.register(2, "a")
	if o.Tick(0); len(o.polling(2, Inbound))+len(o.polling(2, Outbound)) != 4 {
		t.Error("a broker with two peers parks fetches")
	}
	o.assign(2, 0, 3)
	if o.Tick(1); o.MayPark(Link{3, Inbound}) {
		t.Error("the fetches of an Apache Kafka follower are parked")
	}
}
