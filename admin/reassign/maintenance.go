package reassign

import (
	"context"
	"maps"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/advice"
	"kvorum/admin/cluster"
	"kvorum/admin/connection"
	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/topicpart"
)

// Maintenance is a plan to move leadership off a broker before maintenance, or to give the broker its share of leadership back afterwards.
//
// The plan uses only standard controller features and stores no state of its own: elections follow the order of a partition's replicas. A broker that
// is last in every replica list leads no partition that has another live in-sync replica, even after a restart. No data is moved.
type Maintenance struct {
	Broker int32 `json:"broker"`
	// Live reports whether the cluster metadata lists the broker as live.
	Live bool `json:"live"`
	// Replicas counts the broker's replicas, and Leads counts the partitions that it leads.
	Replicas int `json:"replicas"`
	Leads    int `json:"leads"`
	// Preferred counts the partitions with several replicas whose preferred leader is this broker. The broker would regain their leadership.
	Preferred int `json:"preferred"`
	// Alone lists the partitions that would go offline without the broker, because no other replica is in sync.
	Alone []string `json:"alone"`
	// Short lists the other partitions that would fall below min.insync.replicas without the broker, and would reject produce requests with acks=all.
	Short []string `json:"short"`
	// Reordered lists the planned or completed changes to the replica order.
	Reordered []Move `json:"reordered"`
}

// Off reports whether the broker leads no partition and is not the preferred leader of any partition that has other replicas.
func (m *Maintenance) Off() bool { return m.Leads == 0 && m.Preferred == 0 }

// PlanMaintenance inspects a broker and plans a new replica order. If start is set, the plan moves leadership off the broker. Otherwise it restores the
// broker's share of leadership.
func PlanMaintenance(ctx context.Context, cl connection.Cluster, broker int32, start bool) (*Maintenance, error) {
	c := conn.Of(cl)
	m, err := c.Metadata(ctx)
	if err != nil {
		return nil, err
	}
	needed, _, err := ReplicationConfigs(ctx, c, m.Topics.Names())
	if err != nil {
		return nil, err
	}
	report := &Maintenance{Broker: broker, Live: slices.Contains(m.Brokers.NodeIDs(), broker), Alone: []string{}, Short: []string{}}
	failed := failedPeers(ctx, c, m.Brokers, broker)
	var all []*assignment
	for _, t := range m.Topics.Sorted() {
		for _, p := range t.Partitions.Sorted() {
			if slices.Contains(p.Replicas, broker) {
				p.ISR = topicpart.Without(p.ISR, failed)
				t.Partitions[p.Partition] = p // putLast must not choose a failed broker either.
				report.addPartition(p, needed[t.Topic])
			}
			all = append(all, &assignment{topic: t.Topic, partition: p.Partition, replicas: slices.Clone(p.Replicas)})
		}
	}
	if report.Replicas == 0 && !report.Live {
		return nil, advice.Errorf(advice.ListBrokers, "broker %d not found: it is not a live broker and has no replicas", broker)
	}
	if start {
		putLast(all, broker, m.Topics)
	} else {
		restoreLeadership(all, broker, m.Brokers.NodeIDs())
	}
	report.Reordered = reordered(all, m.Topics)
	return report, nil
}

func (r *Maintenance) addPartition(p kadm.PartitionDetail, needed int) {
	name := p.Topic + "-" + strconv.Itoa(int(p.Partition))
	r.Replicas++
	if p.Leader == r.Broker {
		r.Leads++
	}
	if p.Replicas[0] == r.Broker && len(p.Replicas) > 1 {
		r.Preferred++
	}
	others := len(p.ISR)
	if slices.Contains(p.ISR, r.Broker) {
		others--
	}
	switch {
	case others == 0:
		r.Alone = append(r.Alone, name)
	case others < min(max(needed, 1), len(p.Replicas)):
		r.Short = append(r.Short, name)
	}
}

// putLast moves a broker to the end of each replica list. The other replicas keep their order, except that an in-sync replica moves to the front if
// the first one is out of sync. Otherwise the broker would remain the leader.
func putLast(all []*assignment, broker int32, now kadm.TopicDetails) {
	for _, p := range all {
		i := slices.Index(p.replicas, broker)
		if i < 0 || len(p.replicas) == 1 {
			continue
		}
		others := slices.Delete(p.replicas, i, i+1)
		isr := now[p.topic].Partitions[p.partition].ISR
		if at := slices.IndexFunc(others, func(id int32) bool { return slices.Contains(isr, id) }); at > 0 {
			id := others[at]
			others = slices.Insert(slices.Delete(others, at, at+1), 0, id)
		}
		p.replicas = append(others, broker)
	}
}

// topicShare is the preferred leaderships that one broker has in one topic.
type topicShare struct {
	leads    int
	movable  []*assignment // the partitions that have a replica on the returning broker
	returned *topicShare   // the returning broker's share of the same topic
}

func (s *topicShare) excess() int { return s.leads - s.returned.leads }

// topicShares returns the shares from which each live broker could give partitions to the returning broker.
func topicShares(all []*assignment, returning int32, live []int32) map[int32][]*topicShare {
	type key struct {
		topic  string
		broker int32
	}
	shares, from := map[key]*topicShare{}, map[int32][]*topicShare{}
	share := func(k key) *topicShare {
		if shares[k] == nil {
			shares[k] = &topicShare{}
		}
		return shares[k]
	}
	for _, p := range all {
		leader := p.replicas[0]
		s := share(key{p.topic, leader})
		s.leads++
		if leader == returning || !slices.Contains(live, leader) || !slices.Contains(p.replicas, returning) {
			continue
		}
		if s.movable = append(s.movable, p); len(s.movable) == 1 {
			s.returned = share(key{p.topic, returning})
			from[leader] = append(from[leader], s)
		}
	}
	return from
}

// restoreLeadership moves a broker to the front of replica lists as long as that evens out the preferred leader counts. It changes nothing else.
func restoreLeadership(all []*assignment, broker int32, live []int32) {
	first, from := map[int32]int{}, topicShares(all, broker, live)
	for _, p := range all {
		first[p.replicas[0]]++
	}
	donors := slices.Sorted(maps.Keys(from))
	for {
		// Take from the broker with the most preferred leaderships, so that all brokers contribute.
		maximum := broker
		for _, id := range donors {
			if len(from[id]) > 0 && first[id] > max(first[maximum], first[broker]+1) {
				maximum = id
			}
		}
		if maximum == broker {
			return
		}
		// Take from the most unbalanced topic. Topics differ in load, so equal totals alone could leave all busy partitions on one broker.
		s := slices.MaxFunc(from[maximum], func(a, b *topicShare) int { return a.excess() - b.excess() })
		p := s.movable[0]
		if s.movable = s.movable[1:]; len(s.movable) == 0 {
			from[maximum] = slices.DeleteFunc(from[maximum], func(other *topicShare) bool { return other == s })
		}
		s.leads--
		s.returned.leads++
		first[maximum]--
		first[broker]++
		i := slices.Index(p.replicas, broker)
		p.replicas = slices.Insert(slices.Delete(p.replicas, i, i+1), 0, broker)
	}
}

// reordered returns the partitions whose planned replica order differs from the current one.
func reordered(all []*assignment, now kadm.TopicDetails) []Move {
	moves := []Move{}
	for _, p := range all {
		if from := now[p.topic].Partitions[p.partition].Replicas; !slices.Equal(from, p.replicas) {
			moves = append(moves, Move{Topic: p.topic, Partition: p.partition, From: from, To: p.replicas})
		}
	}
	return moves
}

// Reorder applies the replica order that a Maintenance planned, and calls done with the number of partitions reordered so far. It fails if any of the
// partitions is being reassigned, because reordering would replace that reassignment.
func Reorder(ctx context.Context, c connection.Cluster, m *Maintenance, done func(int)) error {
	moving, err := Moves(ctx, c)
	if err != nil {
		return err
	}
	if err := checkNotMoving(moving, partitionsOf(m.Reordered).Lookup); err != nil {
		return err
	}
	n := 0
	for some := range slices.Chunk(m.Reordered, movesPerRequest) {
		if err := Begin(ctx, c, some); err != nil {
			return err
		}
		n += len(some)
		done(n)
	}
	return nil
}

// ElectFor runs preferred leader elections for the partitions that broker leads although another in-sync replica is preferred. If back is set, it
// instead runs them for the partitions where broker is preferred and in sync but not the leader. It returns the number of elections attempted.
func ElectFor(ctx context.Context, c connection.Cluster, broker int32, back bool) (held int, err error) {
	plan, err := PlanElect(ctx, c, nil, false)
	if err != nil {
		return 0, err
	}
	plan = slices.DeleteFunc(plan, func(e Election) bool {
		return back && e.Preferred != broker || !back && e.Leader != broker
	})
	if len(plan) == 0 {
		return 0, nil
	}
	return len(plan), Elect(ctx, c, plan, false)
}

// failedPeers returns the other brokers that do not respond or report a stalled disk. A failed broker stays in the ISR until a controller removes it, but it
// must not count as a replica that makes stopping this broker safe.
func failedPeers(ctx context.Context, c *conn.Cluster, brokers kadm.BrokerDetails, broker int32) (failed []int32) {
	var peers []cluster.BrokerInfo
	for _, b := range brokers {
		if b.NodeID != broker {
			peers = append(peers, cluster.BrokerInfo{ID: b.NodeID, Host: b.Host, Port: b.Port})
		}
	}
	working := make([]bool, len(peers))
	conn.EachBroker(peers, func(i int, b *cluster.BrokerInfo) {
		ctx, cancel := context.WithTimeout(ctx, 2*conn.ResponseTimeout) // On a new connection, the dialer times out first.
		defer cancel()
		_, err := conn.RequestCoordinator(ctx, c.Client.Broker(int(b.ID)), kmsg.NewPtrApiVersionsRequest())
		working[i] = err == nil && !c.ReportsStall(ctx, b.Address())
	})
	for i, b := range peers {
		if !working[i] {
			failed = append(failed, b.ID)
		}
	}
	return failed
}
