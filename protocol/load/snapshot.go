package load

import "kvorum/internal/kafka"

// minLeaderMs is how long a partition must have been observed before its rates are known. A shorter time may hold a single batch, or none.
const minLeaderMs = 2000

// Snapshot holds the loads of all registered brokers at one time. It is immutable once built.
type Snapshot map[kafka.BrokerID]Broker

// Broker is the load of one broker.
type Broker struct {
	// Problem explains why the load is unknown. If it is not empty, the other fields are zero.
	Problem string
	// SizesOnly is true if the broker does not serve DescribeLoad, so that the figures come from DescribeLogDirs. Rates and latency are then unknown.
	SizesOnly bool
	Dirs      []Dir
	// Replicas has no entry for a replica whose size is unknown.
	Replicas map[Key]Replica
	Latency  Latency
}

// Index returns the Broker that a report describes.
func (r Report) Index() Broker {
	n := 0
	for _, t := range r.Topics {
		n += len(t.Replicas)
	}
	b := Broker{Dirs: r.Dirs, Latency: r.Latency, Replicas: make(map[Key]Replica, n)}
	for _, t := range r.Topics {
		for _, p := range t.Replicas {
			b.Replicas[Key{t.ID, p.Partition}] = p
		}
	}
	return b
}

// Partition is the load of one partition, combined from the reports on its replicas.
type Partition struct {
	// SizeKnown is false if no replica was reported.
	SizeKnown bool
	// Bytes is the disk space that a replica needs, and CopyBytes is what a new replica fetches from the leader.
	Bytes, CopyBytes int64
	// RatesKnown is false if no reporting broker has led the partition for long enough.
	RatesKnown bool
	// ProduceRate and FetchRate are in bytes per second. FetchRate includes consumers that fetch from followers.
	ProduceRate, FetchRate int64
}

// Partition combines the reports on the replicas of a partition. The size is the leader's, or the largest one if the leader did not report. The rates
// are the average over all current and former leaders, weighted by their time as the leader, so a leader change or a restart does not disturb them.
func (s Snapshot) Partition(key Key, leader kafka.BrokerID, replicas []kafka.BrokerID) Partition {
	var (
		p                     Partition
		fromLeader            bool
		produced, fetched, ms float64
		followerFetchRate     int64
	)
	for _, id := range replicas {
		r, ok := s[id].Replicas[key]
		if !ok {
			continue
		}
		if id == leader || !fromLeader && r.Bytes >= p.Bytes {
			p.SizeKnown, p.Bytes, p.CopyBytes, fromLeader = true, r.Bytes, r.Bytes-r.SkippedBytes, id == leader
		}
		weight := float64(r.LeaderMs)
		produced, fetched, ms = produced+float64(r.ProduceRate)*weight, fetched+float64(r.FetchRate)*weight, ms+weight
		followerFetchRate += r.FollowerFetchRate
	}
	if ms >= minLeaderMs {
		p.RatesKnown, p.ProduceRate, p.FetchRate = true, int64(produced/ms), int64(fetched/ms)+followerFetchRate
	}
	return p
}
