package controller

import (
	"math/rand/v2"
	"slices"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/protocol/errcode"
)

// usableBrokers returns the brokers on which new replicas may be placed (BrokerHeartbeatManager.usableBrokers, KIP-1066). Such a broker is
// registered, is not in controlled shutdown, and accepts replicas. Fenced brokers are included. A broker
// that has completed its controlled shutdown is fenced, although its registration keeps the flag until the broker restarts.
func usableBrokers(im *image.Image) []*image.Broker {
	usable := make([]*image.Broker, 0, im.BrokerCount())
	for b := range im.Brokers() {
		if (b.Fenced || !b.InControlledShutdown) && AcceptsReplicas(im, b) {
			usable = append(usable, b)
		}
	}
	return usable
}

func allCordoned(b *image.Broker) bool {
	if len(b.Directories) == 0 {
		return false
	}
	for _, dir := range b.Directories {
		if !slices.Contains(b.CordonedDirectories, dir) {
			return false
		}
	}
	return true
}

// placeReplicas assigns replicas to new partitions. It returns one replica list per partition, with the preferred leader first.
//
// It uses a different algorithm from Apache Kafka's StripedReplicaPlacer but gives the same guarantees:
//   - A partition never has two replicas on the same broker.
//   - Replicas are striped across racks. A rack gets another replica of a partition only when every other rack with an unused broker has as many.
//     Brokers without a rack form one rack.
//   - The first replica is unfenced. Within a rack, fenced brokers are used last.
//   - Within one call, the numbers of partitions that any two unfenced brokers lead differ by at most one.
//
// Errors are INVALID_REPLICATION_FACTOR, with Apache Kafka's messages.
func placeReplicas(random *rand.Rand, brokers []*image.Broker, partitions, factor int) ([][]kafka.BrokerID, *errcode.Error) {
	p := newPlacer(random, brokers)
	switch {
	case factor <= 0:
		return nil, errcode.New(errcode.InvalidReplicationFactor,
			"Invalid replication factor %d: the replication factor must be positive.", factor)
	case p.unfenced == 0:
		return nil, errcode.New(errcode.InvalidReplicationFactor,
			"All brokers are currently fenced, or have all their log directories cordoned.")
	case factor > len(brokers):
		return nil, errcode.New(errcode.InvalidReplicationFactor,
			"The target replication factor of %d cannot be reached because only %d broker(s) are registered "+
				"or some brokers have all their log directories cordoned.", factor, len(brokers))
	}
	placed := make([][]kafka.BrokerID, partitions)
	all := make([]kafka.BrokerID, 0, partitions*factor) // one allocation for all lists
	for i := range placed {
		start := len(all)
		all = p.place(all, factor)
		placed[i] = all[start:len(all):len(all)]
	}
	return placed, nil
}

// placer is the state of one call of placeReplicas.
type placer struct {
	random   *rand.Rand
	racks    []*placerRack
	unfenced int
	// leaders holds the remainder of the current round. In each round, every unfenced broker is the leader once.
	leaders []leaderTurn
}

// placerRack holds a rack's brokers in queues. A broker that receives a replica moves to the back, and a broker that is skipped keeps its position.
type placerRack struct {
	unfenced, fenced []kafka.BrokerID
}

type leaderTurn struct {
	rack   int
	broker kafka.BrokerID
}

func newPlacer(random *rand.Rand, brokers []*image.Broker) *placer {
	p := &placer{random: random}
	byName := make(map[string]*placerRack)
	var unnamed *placerRack
	rackOf := func(name *string) *placerRack {
		r := unnamed
		if name != nil {
			r = byName[*name]
		}
		if r != nil {
			return r
		}
		r = &placerRack{}
		p.racks = append(p.racks, r)
		if name == nil {
			unnamed = r
		} else {
			byName[*name] = r
		}
		return r
	}
	for _, b := range brokers {
		r := rackOf(b.Rack)
		if !b.Active() {
			r.fenced = append(r.fenced, b.ID)
		} else {
			r.unfenced = append(r.unfenced, b.ID)
			p.unfenced++
		}
	}
	for _, r := range p.racks {
		p.shuffle(r.unfenced)
		p.shuffle(r.fenced)
	}
	return p
}

func (p *placer) shuffle(ids []kafka.BrokerID) {
	p.random.Shuffle(len(ids), func(i, j int) { ids[i], ids[j] = ids[j], ids[i] })
}

// place appends the replicas of the next partition to all. The caller must have checked that there are at least as many brokers as replicas.
func (p *placer) place(all []kafka.BrokerID, factor int) []kafka.BrokerID {
	if len(p.leaders) == 0 {
		p.nextRound()
	}
	leader := p.leaders[0]
	p.leaders = p.leaders[1:]
	start := len(all)
	all = append(all, leader.broker)
	for lap := 0; len(all)-start < factor; lap++ {
		for i := 1; i <= len(p.racks) && len(all)-start < factor; i++ {
			rack := (leader.rack + i) % len(p.racks)
			if lap == 0 && rack == leader.rack {
				continue // in the first lap, the leader is the replica for its rack
			}
			if id, ok := p.racks[rack].next(all[start:]); ok {
				all = append(all, id)
			}
		}
	}
	return all
}

// extend returns replicas with further unfenced brokers, up to a total of factor. Each is from a rack that has the fewest of the partition's replicas.
func (p *placer) extend(im *image.Image, replicas []kafka.BrokerID, factor int) []kafka.BrokerID {
	all := slices.Clone(replicas)
	for len(all) < factor {
		p.random.Shuffle(len(p.racks), func(i, j int) { p.racks[i], p.racks[j] = p.racks[j], p.racks[i] })
		var best *placerRack
		fewest := 0
		for _, r := range p.racks {
			if containsAll(all, r.unfenced) {
				continue
			}
			if used := countInRack(im, all, im.Broker(r.unfenced[0]).Rack); best == nil || used < fewest {
				best, fewest = r, used
			}
		}
		if best == nil {
			break
		}
		id, _ := takeNext(best.unfenced, all)
		all = append(all, id)
	}
	return all
}

func countInRack(im *image.Image, ids []kafka.BrokerID, rack *string) (count int) {
	for _, id := range ids {
		if b := im.Broker(id); b != nil && (b.Rack == rack || b.Rack != nil && rack != nil && *b.Rack == *rack) {
			count++
		}
	}
	return count
}

// next returns the rack's next unused broker, preferring an unfenced one.
func (r *placerRack) next(used []kafka.BrokerID) (kafka.BrokerID, bool) {
	if id, ok := takeNext(r.unfenced, used); ok {
		return id, true
	}
	return takeNext(r.fenced, used)
}

// takeNext moves the first unused ID in queue to the back and returns it.
func takeNext(queue, used []kafka.BrokerID) (kafka.BrokerID, bool) {
	for i, id := range queue {
		if !slices.Contains(used, id) {
			copy(queue[i:], queue[i+1:])
			queue[len(queue)-1] = id
			return id, true
		}
	}
	return kafka.NoLeader, false
}

// nextRound queues every unfenced broker once as a leader, in a new random order that is striped across racks.
func (p *placer) nextRound() {
	p.random.Shuffle(len(p.racks), func(i, j int) { p.racks[i], p.racks[j] = p.racks[j], p.racks[i] })
	orders := make([][]kafka.BrokerID, len(p.racks))
	for i, r := range p.racks {
		orders[i] = slices.Clone(r.unfenced)
		p.shuffle(orders[i])
	}
	p.leaders = p.leaders[:0]
	for lap := 0; len(p.leaders) < p.unfenced; lap++ {
		for i, order := range orders {
			if lap < len(order) {
				p.leaders = append(p.leaders, leaderTurn{rack: i, broker: order[lap]})
			}
		}
	}
}

// defaultDirectory returns the directory for a new replica on a broker (ClusterControlManager.defaultDir). That is the broker's only directory,
// UNASSIGNED if it has several and must choose one itself, or MIGRATING if it reported none. The result for an unregistered broker is UNASSIGNED;
// callers check registration separately.
func defaultDirectory(im *image.Image, id kafka.BrokerID) kafka.DirectoryID {
	b := im.Broker(id)
	switch {
	case b == nil || len(b.Directories) > 1:
		return kafka.DirectoryUnassigned
	case len(b.Directories) == 0:
		return kafka.DirectoryMigrating
	}
	return b.Directories[0]
}

// ProposeReplicas places the partitions of a topic on the given brokers as if the topic were being created. It is for tools that plan a reassignment.
func ProposeReplicas(random *rand.Rand, brokers []*image.Broker, partitions, factor int) ([][]kafka.BrokerID, error) {
	placed, rejected := placeReplicas(random, brokers, partitions, factor)
	if rejected != nil {
		return nil, rejected
	}
	return placed, nil
}
