//go:build processes

package randomized

import (
	"context"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/history"
	"kvorum/integration/kit/peer"
)

// readers is a consumer group that consumes jobsTopic.
type readers struct {
	group   string
	members *history.Group
	owners  *history.Owners
	options []kgo.Opt // options for the franz-go members
}

func newReaders(group string, options ...kgo.Opt) *readers {
	return &readers{group, history.NewGroup(), history.NewOwners(), options}
}

// join starts Java, librdkafka and franz-go members of the consumer-protocol group, and two members of a classic group.
func (g *groups) join(ctx context.Context, crashes int) {
	g.t.Helper()
	arguments := func(count string) []string {
		return []string{strings.Join(g.bootstrap, ","), jobsTopic, workersGroup, count}
	}
	java := slices.Concat(arguments("2"), []string{strconv.Itoa(crashes)}, g.java)
	python := slices.Concat([]string{filepath.Join("programs", "members.py")}, arguments("1"), g.librdkafka)
	g.programs = append(g.programs,
		peer.Require(g.t, peer.V44).Follow(g.t, g.parseMemberOutput(), filepath.Join("programs", "Members.java"), java...),
		peer.Follow(g.t, g.parseMemberOutput(), peer.Python(g.t), python...))
	for member := range 2 {
		g.running.Go(func() { g.franz(ctx, g.workers, member) })
		g.running.Go(func() { g.franz(ctx, g.classics, member) })
	}
}

// parseMemberOutput returns a function that records a member program's output lines. Each line has a time in microseconds, a member, an event, a
// partition and an offset.
func (g *groups) parseMemberOutput() func(line string) {
	generations := map[string]int{} // number of assignments, by member
	return func(line string) {
		words := strings.Fields(line)
		var numbers [3]int64
		for i, at := range []int{0, 3, 4} {
			if at >= len(words) {
				g.t.Errorf("invalid member output %q", line)
				return
			}
			numbers[i], _ = strconv.ParseInt(words[at], 10, 64)
		}
		at, member, partition := time.UnixMicro(numbers[0]), words[1], int32(numbers[1])
		switch words[2] {
		case "assigned":
			if len(generations) == 0 {
				g.joined.Add(1)
			}
			generations[member]++
			g.workers.owners.Assigned(member, at, partition)
		case "revoked", "lost":
			g.workers.owners.Released(member, at, partition, words[2] == "lost")
		case "polled":
			g.workers.members.Polled(member, generations[member], history.Position{Partition: partition, Offset: numbers[2]})
		case "committed":
			g.workers.members.Committed(partition, numbers[2])
		default:
			g.t.Errorf("invalid member output %q", line)
		}
	}
}

// franz runs a franz-go member that repeatedly joins and leaves the group.
func (g *groups) franz(ctx context.Context, of *readers, member int) {
	random := rand.New(rand.NewPCG(uint64(member), 4))
	for life := 0; ctx.Err() == nil; life++ {
		g.runSession(ctx, of, fmt.Sprintf("%s-franz%d-%d", of.group, member, life), time.Duration(3000+random.IntN(9000))*time.Millisecond)
	}
}

// runSession joins the group, consumes for the given time and leaves.
//
// If franz-go closes or is fenced just after it has received a smaller assignment, no callback names the partitions that it was about to revoke. Both events
// therefore release everything that the member owns.
func (g *groups) runSession(ctx context.Context, of *readers, name string, length time.Duration) {
	var mu sync.Mutex
	generation, leaving := 0, false
	client := g.client(append([]kgo.Opt{
		kgo.ConsumeTopics(jobsTopic), kgo.ConsumerGroup(of.group),
		kgo.DisableAutoCommit(), kgo.BlockRebalanceOnPoll(), kgo.FetchMaxWait(100 * time.Millisecond),
		kgo.OnPartitionsRevoked(func(_ context.Context, _ *kgo.Client, partitions map[string][]int32) {
			for _, p := range partitions[jobsTopic] {
				of.owners.Released(name, time.Now(), p, false)
			}
		}),
		kgo.OnPartitionsLost(func(context.Context, *kgo.Client, map[string][]int32) { of.owners.ReleasedAll(name, time.Now(), true) }),
		kgo.OnPartitionsAssigned(func(_ context.Context, _ *kgo.Client, partitions map[string][]int32) {
			mu.Lock()
			defer mu.Unlock()
			if generation++; leaving {
				return
			}
			for _, p := range partitions[jobsTopic] {
				of.owners.Assigned(name, time.Now(), p)
			}
		}),
	}, of.options...)...)
	defer func() {
		mu.Lock()
		leaving = true
		of.owners.ReleasedAll(name, time.Now(), false)
		mu.Unlock()
		client.CloseAllowingRebalance()
	}()
	ctx, cancel := context.WithTimeout(ctx, length)
	defer cancel()
	for ctx.Err() == nil {
		records := client.PollRecords(ctx, 500).Records()
		mu.Lock()
		now := generation
		mu.Unlock()
		for _, r := range records {
			of.members.Polled(name, now, history.Position{Partition: r.Partition, Offset: r.Offset})
		}
		commit, done := context.WithTimeout(context.WithoutCancel(ctx), operationTimeout)
		if len(records) > 0 && client.CommitRecords(commit, records...) == nil {
			for _, r := range records {
				of.members.Committed(r.Partition, r.Offset+1)
			}
		}
		done()
		client.AllowRebalance()
	}
}
