package reassign

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"pgregory.net/rapid"

	"kvorum/config"
	"kvorum/metadatalog/balancerstate"
)

// apply changes the lists and fails the test if a controller would reject the result.
func (r throttledReplicas) apply(t *rapid.T, changes []kadm.AlterConfig) throttledReplicas {
	after := r.with(changes)
	for key, list := range after {
		text := strings.Join(list, ",")
		if err := config.ValidateTopic(map[string]string{key: text}, config.Layers{}); err != nil || len(text) > 32767 {
			t.Fatalf("%s would have %d bytes, %.100s: %v", key, len(text), text, err)
		}
	}
	return after
}

// TestThrottleLists uses random initial lists and reassignment counts. One side of every reassignment must be throttled, no list may be rejected, and
// the initial lists must be restored at the end.
func TestThrottleLists(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		entry := rapid.Custom(func(t *rapid.T) string {
			return fmt.Sprintf("%d:%d", rapid.IntRange(0, 9999).Draw(t, "partition"), rapid.IntRange(1, 3).Draw(t, "broker"))
		})
		list := rapid.OneOf(rapid.Just([]string{"*"}), rapid.SliceOfNDistinct(entry, 1, 50, rapid.ID))
		before := throttledReplicas{}
		for _, key := range []string{LeaderReplicas, FollowerReplicas} {
			if rapid.Bool().Draw(t, "set") {
				before[key] = list.Draw(t, key)
			}
		}
		now, moving := maps.Clone(before), map[int32]bool{}
		for range rapid.IntRange(1, 4).Draw(t, "plans") {
			if rapid.Bool().Draw(t, "ended") {
				clear(moving)
			}
			first, count := rapid.IntRange(0, 9).Draw(t, "first"), rapid.SampledFrom([]int{1, 20, 1500, 4000}).Draw(t, "partitions")
			from := []int32{1, 2, 3}[:rapid.IntRange(1, 3).Draw(t, "from")]
			var moves []Move
			for p := int32(first * 1000); len(moves) < count; p++ {
				moves = append(moves, Move{Topic: "t", Partition: p, From: from, To: []int32{4, 5, 6}})
			}
			added, _ := sides(moves)
			changes, fits := now.name(added["t"])
			if !fits {
				now = now.apply(t, now.release(moving, nil))
				if changes, fits = now.name(added["t"]); !fits {
					var err error
					if changes, err = now.widen(added["t"]); err != nil {
						t.Fatal(err)
					}
				}
			}
			now = now.apply(t, changes)
			for _, m := range moves {
				moving[m.Partition] = true
			}
			released := now.apply(t, now.release(moving, nil))
			for _, m := range []Move{moves[0], moves[len(moves)-1]} {
				if !released.has(m.Partition) {
					t.Fatalf("partition %d is reassigned without a throttle", m.Partition)
				}
			}
		}
		if now = now.apply(t, now.release(nil, nil)); !maps.EqualFunc(now, before, slices.Equal) {
			t.Fatalf("after the reassignments, got lists\n%v\nwant\n%v", now, before)
		}
	})
}

func TestBalancerEntriesAreLeftAlone(t *testing.T) {
	theirs := []string{balancerstate.ThrottledReplica(0, 3), balancerstate.ThrottledReplica(7, 3)}
	lists := throttledReplicas{LeaderReplicas: {allReplicas}, FollowerReplicas: append([]string{"05:3"}, theirs...)}
	if !lists.Names(5) || lists.Names(7) || lists.onlyBalancer() {
		t.Errorf("only partition 5 of %v is throttled for an operator", lists)
	}
	after := lists.with(lists.release(nil, map[int32]bool{7: true}))
	if want := (throttledReplicas{LeaderReplicas: {allReplicas}, FollowerReplicas: theirs}); !maps.EqualFunc(after, want, slices.Equal) {
		t.Errorf("after the release, got %v, want %v", after, want)
	}
	if delete(after, LeaderReplicas); !after.onlyBalancer() {
		t.Errorf("%v has only the balancer's entries", after)
	}
}
