//go:build processes

package assignors

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"testing"

	"kvorum/broker/coordinator/group/core/assignor"
	"kvorum/integration/kit/peer"
	"kvorum/internal/kafka"
)

// TestShareAssignmentsMatchApacheKafka checks that every target assignment of 1,000 random share groups equals the assignment that Apache Kafka's
// assignor computes for the same group.
func TestShareAssignmentsMatchApacheKafka(t *testing.T) {
	kit := peer.Require(t, peer.V44)
	var inputs bytes.Buffer
	var ours []map[string]map[string][]int32 // kvorum's assignment for each input line
	lines := json.NewEncoder(&inputs)
	for seed := range uint64(groups) {
		r := rand.New(rand.NewPCG(seed, 932))
		g, counts := randomGroup(r)
		for range 1 + r.IntN(4) {
			change(r, g, counts)
			g.SortLikeJava()
			if err := lines.Encode(javaInput("simple", g, counts)); err != nil {
				t.Fatal(err)
			}
			assignment := map[string]map[string][]int32{}
			for i, topics := range assignor.Simple(g, func(id kafka.TopicID) []int32 { return upTo(counts[id]) }) {
				m := &g.Members[i]
				assignment[m.ID] = map[string][]int32{}
				for _, topic := range topics {
					assignment[m.ID][topic.ID.String()] = topic.Partitions
				}
				m.Target = topics
			}
			ours = append(ours, assignment)
		}
	}
	out, err := kit.Program(t.Context(), "programs/Simple.java", &inputs)
	if err != nil {
		t.Fatal(err)
	}
	outputs := json.NewDecoder(bytes.NewReader(out))
	for i, our := range ours {
		var theirs map[string]map[string][]int32
		if err := outputs.Decode(&theirs); err != nil {
			t.Fatalf("decode assignment %d of %d: %v", i, len(ours), err)
		}
		if a, b := fmt.Sprint(our), fmt.Sprint(theirs); a != b {
			t.Fatalf("change %d: the simple assignment for %d members is\n%s\nbut Apache Kafka assigns\n%s", i, len(our), a, b)
		}
	}
}

func upTo(n int32) []int32 {
	all := make([]int32, n)
	for i := range all {
		all[i] = int32(i)
	}
	return all
}
