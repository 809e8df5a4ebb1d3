//go:build processes

package assignors

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"kvorum/broker/coordinator/group/core/assignor"
	"kvorum/integration/kit/peer"
	"kvorum/internal/kafka"
)

// groups is the number of random groups to generate. Each group changes a few times.
const groups = 1000

// TestAssignmentsMatchApacheKafka checks that every target assignment of 1,000 random consumer groups equals the assignment that Apache Kafka's
// assignor computes for the same group.
func TestAssignmentsMatchApacheKafka(t *testing.T) {
	driver := peer.Require(t, peer.V44).StartDriver(t)
	for seed := range uint64(groups) {
		r := rand.New(rand.NewPCG(seed, 848))
		names := slices.Sorted(maps.Keys(assignor.Named))
		name := names[r.IntN(len(names))]
		g, counts := randomGroup(r)
		for range 1 + r.IntN(4) {
			change(r, g, counts)
			g.SortLikeJava()
			var theirs map[string]map[string][]int32
			if err := driver.Do(t.Context(), "assign", javaInput(name, g, counts), &theirs); err != nil {
				t.Fatalf("seed %d: %v", seed, err)
			}
			for i, topics := range assignor.Named[name](g) {
				m := &g.Members[i]
				ours := map[string][]int32{}
				for _, topic := range topics {
					ours[topic.ID.String()] = topic.Partitions
				}
				if a, b := fmt.Sprint(ours), fmt.Sprint(theirs[m.ID]); a != b && len(ours)+len(theirs[m.ID]) > 0 {
					t.Fatalf("seed %d: assignor %s, member %s of %d: got %s, Apache Kafka assigns %s", seed, name, m.ID, len(g.Members), a, b)
				}
				m.Target = topics
			}
		}
	}
}

// randomGroup returns an empty group and the partition counts of its topics. It generates fewer than 12 topics, because with 12 or more the iteration
// order in Java differs between Java 19 and earlier versions.
func randomGroup(r *rand.Rand) (*assignor.Group, map[kafka.TopicID]int32) {
	counts := map[kafka.TopicID]int32{}
	for range 1 + r.IntN(11) {
		var id kafka.TopicID
		for i := range id {
			id[i] = byte(r.Uint32())
		}
		counts[id] = 1 + r.Int32N(20)
	}
	return &assignor.Group{Homogeneous: r.IntN(2) == 0, Count: func(id kafka.TopicID) int32 { return counts[id] }}, counts
}

// change randomly removes and adds members and changes their subscriptions.
func change(r *rand.Rand, g *assignor.Group, counts map[kafka.TopicID]int32) {
	g.Members = slices.DeleteFunc(g.Members, func(assignor.Member) bool { return r.IntN(4) == 0 })
	for range 1 + r.IntN(8) {
		m := assignor.Member{ID: fmt.Sprintf("%x", r.Uint64())}
		if r.IntN(4) == 0 {
			instance := fmt.Sprintf("instance-%x", r.Uint32())
			m.Instance = &instance
		}
		g.Members = append(g.Members, m)
	}
	all := slices.SortedFunc(maps.Keys(counts), kafka.TopicID.Compare)
	subscription := func() []kafka.TopicID {
		r.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
		return slices.Clone(all[:1+r.IntN(len(all))])
	}
	alike := subscription()
	for i := range g.Members {
		if g.Members[i].Topics = alike; !g.Homogeneous {
			g.Members[i].Topics = subscription()
		}
	}
}

// javaInput encodes the group for the Java side.
func javaInput(name string, g *assignor.Group, counts map[kafka.TopicID]int32) peer.Args {
	type topic struct {
		ID         kafka.TopicID `json:"id"`
		Partitions []int32       `json:"partitions"`
	}
	type member struct {
		ID       string          `json:"id"`
		Instance *string         `json:"instance,omitempty"`
		Topics   []kafka.TopicID `json:"topics"`
		Target   []topic         `json:"target"`
	}
	members := make([]member, 0, len(g.Members))
	for _, m := range g.Members {
		encoded := member{ID: m.ID, Instance: m.Instance, Topics: m.Topics}
		for _, t := range m.Target {
			encoded.Target = append(encoded.Target, topic(t))
		}
		members = append(members, encoded)
	}
	return peer.Args{"assignor": name, "alike": g.Homogeneous, "counts": counts, "members": members}
}
