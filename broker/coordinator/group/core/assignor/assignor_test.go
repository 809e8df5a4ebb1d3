package assignor

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"kvorum/internal/kafka"
)

// topicID returns the ID of the topic with number n. counts returns a Group.Count function for the given partition counts.
func topicID(n int) kafka.TopicID { return kafka.TopicID{0: 0x40, 15: byte(n)} }

func counts(by ...int32) func(kafka.TopicID) int32 {
	return func(id kafka.TopicID) int32 { return by[id[15]] }
}

// member parses "id: topics | target", as in "a: 0 1 | 0:0,1 1:2". An ID in brackets is also the member's instance ID.
func member(t testing.TB, text string) Member {
	t.Helper()
	id, rest, _ := strings.Cut(text, ":")
	m := Member{ID: strings.Trim(id, "[]")}
	if m.ID != id {
		m.Instance = &m.ID
	}
	reads, has, _ := strings.Cut(rest, "|")
	for _, topic := range strings.Fields(reads) {
		var n int
		if _, err := fmt.Sscan(topic, &n); err != nil {
			t.Fatal(err)
		}
		m.Topics = append(m.Topics, topicID(n))
	}
	for _, target := range strings.Fields(has) {
		var n int
		topic, partitions, _ := strings.Cut(target, ":")
		if _, err := fmt.Sscan(topic, &n); err != nil {
			t.Fatal(err)
		}
		of := Topic{ID: topicID(n)}
		for p := range strings.SplitSeq(partitions, ",") {
			var number int32
			if _, err := fmt.Sscan(p, &number); err != nil {
				t.Fatal(err)
			}
			of.Partitions = append(of.Partitions, number)
		}
		m.Target = append(m.Target, of)
	}
	return m
}

func show(topics []Topic) string {
	var out []string
	for _, t := range topics {
		numbers := strings.Trim(strings.ReplaceAll(fmt.Sprint(t.Partitions), " ", ","), "[]")
		out = append(out, fmt.Sprintf("%d:%s", t.ID[15], numbers))
	}
	return strings.Join(out, " ")
}

func TestAssignments(t *testing.T) {
	for name, c := range map[string]struct {
		assignor Assignor
		counts   []int32
		members  []string
		want     []string
	}{
		"ranges are co-partitioned":       {Range, []int32{3, 3}, []string{"a: 0 1", "b: 0 1"}, []string{"0:0,1 1:0,1", "0:2 1:2"}},
		"ranges are ordered by member ID": {Range, []int32{3}, []string{"b: 0", "a: 0"}, []string{"0:2", "0:0,1"}},
		"static members first":            {Range, []int32{3}, []string{"a: 0", "[z]: 0"}, []string{"0:2", "0:0,1"}},
		"more members than partitions":    {Range, []int32{2}, []string{"a: 0", "b: 0", "c: 0"}, []string{"0:0", "0:1", ""}},
		"ranges go to subscribers only":   {Range, []int32{3, 4}, []string{"a: 0", "b: 0 1", "c: 1"}, []string{"0:0,1", "0:2 1:0,1", "1:2,3"}},

		"no previous assignment":           {Uniform, []int32{3, 2}, []string{"a: 0 1", "b: 0 1"}, []string{"0:0,1", "0:2 1:0,1"}},
		"a third member":                   {Uniform, []int32{6}, []string{"a: 0 | 0:0,1,2", "b: 0 | 0:3,4,5", "c: 0"}, []string{"0:0,1", "0:3,4", "0:2,5"}},
		"a member has left":                {Uniform, []int32{6}, []string{"a: 0 | 0:0,1", "b: 0 | 0:3,4"}, []string{"0:0,1,2", "0:3,4,5"}},
		"member keeps its extra partition": {Uniform, []int32{5}, []string{"a: 0 | 0:0,1", "b: 0 | 0:2,3,4"}, []string{"0:0,1", "0:2,3,4"}},
		"topic without subscribers":        {Uniform, []int32{2, 2}, []string{"a: 1 | 0:0 1:0", "b: 1 | 0:1 1:1"}, []string{"1:0", "1:1"}},
		"partly appended target":           {Uniform, []int32{6}, []string{"a: 0 | 0:2,3", "b: 0 | 0:0,1,2,3,4,5", "c: 0"}, []string{"0:2,3", "0:0,1", "0:4,5"}},
		"no topics":                        {Uniform, nil, []string{"a:", "b:"}, []string{"", ""}},
	} {
		g := &Group{Homogeneous: true, Count: counts(c.counts...)}
		for _, m := range c.members {
			g.Members = append(g.Members, member(t, m))
		}
		for i, has := range c.assignor(g) {
			if got := show(has); got != c.want[i] {
				t.Errorf("%s: %s has %q, want %q", name, g.Members[i].ID, got, c.want[i])
			}
		}
	}
}

func TestHeterogeneousAssignments(t *testing.T) {
	for name, c := range map[string]struct {
		counts        []int32
		members, want []string
	}{
		"disjoint subscriptions":                 {[]int32{3, 3}, []string{"a: 0", "b: 1"}, []string{"0:0,1,2", "1:0,1,2"}},
		"single-topic member gets more of it":    {[]int32{4, 2}, []string{"a: 0", "b: 0 1"}, []string{"0:0,1,2", "0:3 1:0,1"}},
		"balanced assignment does not change":    {[]int32{2, 2}, []string{"a: 0 1 | 0:1 1:0", "b: 0 | 0:0", "c: 1 | 1:1"}, []string{"0:1 1:0", "0:0", "1:1"}},
		"previous target has unknown partitions": {[]int32{2, 1}, []string{"a: 0 | 0:0,1,2", "b: 0 1"}, []string{"0:0,1", "1:0"}},
	} {
		g := &Group{Count: counts(c.counts...)}
		for _, m := range c.members {
			g.Members = append(g.Members, member(t, m))
		}
		for i, has := range Uniform(g) {
			if got := show(has); got != c.want[i] {
				t.Errorf("%s: %s has %q, want %q", name, g.Members[i].ID, got, c.want[i])
			}
		}
	}
}

// TestEveryPartitionHasOneOwner generates groups that change. After each change it checks that every subscribed partition is owned by exactly one
// subscriber, that homogeneous groups are balanced, and that repeating the assignment changes nothing. Repeating a heterogeneous uniform assignment
// may improve its balance. A previous assignment that was only partly appended must not give a partition two owners or none.
func TestEveryPartitionHasOneOwner(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		g := &Group{Homogeneous: rapid.Bool().Draw(t, "alike")}
		sizes := rapid.SliceOfN(rapid.Int32Range(1, 12), 1, 6).Draw(t, "partitions")
		g.Count = counts(sizes...)
		assign := rapid.SampledFrom([]string{"uniform", "range"}).Draw(t, "assignor")
		for change := range rapid.IntRange(1, 6).Draw(t, "changes") {
			regroup(t, g, change, len(sizes))
			g.SortLikeJava()
			targets := Named[assign](g)
			check(t, g, sizes, targets)
			if assign == "uniform" && g.Homogeneous {
				checkBalanced(t, targets)
			}
			for i := range rapid.IntRange(0, len(targets)).Draw(t, "appended") {
				g.Members[i].Target = targets[i]
			}
			check(t, g, sizes, Named[assign](g))
			for i := range targets {
				g.Members[i].Target = targets[i]
			}
			for i, again := range Named[assign](g) {
				if settled := g.Homogeneous || assign == "range"; settled && show(again) != show(targets[i]) {
					t.Fatalf("assignment of %s changed from %s to %s although the group did not change", g.Members[i].ID, show(targets[i]), show(again))
				}
			}
		}
	})
}

// regroup removes and adds random members, and changes the subscriptions.
func regroup(t *rapid.T, g *Group, change, topics int) {
	g.Members = slices.DeleteFunc(g.Members, func(Member) bool { return rapid.IntRange(0, 3).Draw(t, "leaves") == 0 })
	for n := range rapid.IntRange(0, 4).Draw(t, "joins") {
		g.Members = append(g.Members, Member{ID: fmt.Sprintf("m%d-%d", change, n)})
	}
	if len(g.Members) == 0 {
		g.Members = []Member{{ID: fmt.Sprintf("m%d", change)}}
	}
	draw := func() (ids []kafka.TopicID) {
		for n := range topics {
			if rapid.Bool().Draw(t, "reads") {
				ids = append(ids, topicID(n))
			}
		}
		return ids
	}
	all := draw()
	for i := range g.Members {
		if g.Members[i].Topics = all; !g.Homogeneous {
			g.Members[i].Topics = draw()
		}
	}
}

func check(t *rapid.T, g *Group, sizes []int32, targets [][]Topic) {
	owners := map[partition]string{}
	for i, topics := range targets {
		for _, topic := range topics {
			if !slices.Contains(g.Members[i].Topics, topic.ID) {
				t.Fatalf("%s was assigned %s, which includes a topic that it does not subscribe to", g.Members[i].ID, show(topics))
			}
			for _, n := range topic.Partitions {
				p := partition{topic.ID, n}
				if other, ok := owners[p]; ok {
					t.Fatalf("%s and %s both own partition %d of topic %d", other, g.Members[i].ID, n, topic.ID[15])
				}
				owners[p] = g.Members[i].ID
			}
		}
	}
	wanted := 0
	for n, size := range sizes {
		if slices.ContainsFunc(g.Members, func(m Member) bool { return slices.Contains(m.Topics, topicID(n)) }) {
			wanted += int(size)
		}
	}
	if len(owners) != wanted {
		t.Fatalf("%d partitions have an owner, want %d", len(owners), wanted)
	}
}

func checkBalanced(t *rapid.T, targets [][]Topic) {
	var loads []int
	for _, topics := range targets {
		n := 0
		for _, topic := range topics {
			n += len(topic.Partitions)
		}
		loads = append(loads, n)
	}
	if slices.Max(loads)-slices.Min(loads) > 1 {
		t.Fatalf("unbalanced partition counts: %v", loads)
	}
}

// TestJavaOrdering checks the iteration order against Java's HashSet, and the string order against String.compareTo.
func TestJavaOrdering(t *testing.T) {
	for _, words := range []string{"Volvo Mazda Ford BMW", "USA Norway England Germany"} {
		keys := strings.Fields(words)
		slices.Sort(keys)
		if got := strings.Join(Names(keys), " "); got != words {
			t.Errorf("got order %s, want %s", got, words)
		}
	}
	sorted := []string{"", "A", "a", "a\U0001F600", "a\ue000", "a\uffff", "b"}
	for i := range sorted {
		for j := range sorted {
			if got := compareText(sorted[i], sorted[j]); (got < 0) != (i < j) || (got == 0) != (i == j) {
				t.Errorf("compareText(%q, %q) = %d", sorted[i], sorted[j], got)
			}
		}
	}
}
