package reassign

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"kvorum/admin/internal/topicpart"
)

func TestParsePlan(t *testing.T) {
	for text, want := range map[string]string{
		`{"version":1,"partitions":[{"topic":"a","partition":0,"replicas":[1,2]}]}`:                                          "map[a:map[0:[1 2]]]",
		`{"version":1,"partitions":[{"topic":"a","partition":0,"replicas":[1],"log_dirs":["any"]}]}`:                         "map[a:map[0:[1]]]",
		`{"version":1,"partitions":[{"topic":"a","partition":0,"replicas":[1],"log_dirs":["/d"]}]}`:                          "to a specific log directory",
		`{"version":1,"partitions":[{"topic":"a","partition":0,"replicas":[1]},{"topic":"a","partition":0,"replicas":[2]}]}`: "twice",
		`{"version":1,"partitions":[{"topic":"a","partition":0}]}`:                                                           "without a topic or replicas",
		`{"partitions":[{"topic":"a","partition":0,"replicas":[1,2]}]}`:                                                      "map[a:map[0:[1 2]]]",
		`{"version":2}`: "version 2",
		`{`:             "parse the plan",
	} {
		plan, err := ParsePlan([]byte(text))
		got := fmt.Sprint(plan)
		if err != nil {
			got = err.Error()
		}
		if len(got) < len(want) || !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}

// TestPlanValidAfterSupersededMoveCompletes checks that a plan stays valid if the reassignment that it supersedes completes first.
func TestPlanValidAfterSupersededMoveCompletes(t *testing.T) {
	m := Move{Topic: "a", From: []int32{1, 2}, To: []int32{2, 1}, Replaces: []int32{3, 1}}
	now := &replicaState{replicas: map[topicpart.Key][]int32{{Topic: "a", Partition: 0}: {3, 1}}}
	if err := now.compare([]Move{m}, nil); err != nil {
		t.Error(err)
	}
	now.replicas[topicpart.Key{Topic: "a", Partition: 0}] = []int32{2, 3}
	if err := now.compare([]Move{m}, nil); !errors.Is(err, ErrOvertaken) {
		t.Errorf("on other replicas: got %v, want ErrOvertaken", err)
	}
}

// TestPlanValidWithStaleBrokerMetadata checks that a plan stays valid if a broker has not yet seen one of its reassignments complete.
func TestPlanValidWithStaleBrokerMetadata(t *testing.T) {
	m := Move{Topic: "a", From: []int32{1, 2}, To: []int32{2, 3}}
	now := &replicaState{replicas: map[topicpart.Key][]int32{{Topic: "a", Partition: 0}: {2, 3, 1}}}
	if err := now.compare(nil, []Move{m}); err != nil {
		t.Error(err)
	}
	now.replicas[topicpart.Key{Topic: "a", Partition: 0}] = []int32{2, 1}
	if err := now.compare(nil, []Move{m}); !errors.Is(err, ErrOvertaken) {
		t.Errorf("moved back: got %v, want ErrOvertaken", err)
	}
}
