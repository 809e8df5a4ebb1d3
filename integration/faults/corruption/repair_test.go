//go:build processes

package corruption

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/manual"
	"kvorum/internal/kafka"
)

// corrupt flips a bit near the end of a batch, where only the CRC reveals it.
func (f *fixture) corrupt(b storedBatch) {
	f.t.Helper()
	f.NoError(flipBit(b.path, b.position+int64(b.Size())-2))
}

func (f *fixture) batches(dir string) []storedBatch {
	f.t.Helper()
	all, err := batchesIn(dir)
	f.NoError(err)
	return all
}

// corruptOffset corrupts the batch that contains an offset, and returns it.
func (f *fixture) corruptOffset(dir string, offset int64) storedBatch {
	f.t.Helper()
	all := f.batches(dir)
	i := slices.IndexFunc(all, func(b storedBatch) bool { return b.contains(offset) })
	if i < 0 {
		f.t.Fatalf("%s lacks offset %d", dir, offset)
	}
	f.corrupt(all[i])
	return all[i]
}

// corruptTwoOfThree corrupts two of every three batches on each node, so that each batch has exactly one intact copy.
func (f *fixture) corruptTwoOfThree(partition string) {
	f.t.Helper()
	reference := f.batches(filepath.Join(f.Nodes[0].DataDir(), partition))
	if len(reference) < len(f.Nodes) {
		f.t.Fatalf("%s has only %d batches", partition, len(reference))
	}
	for node, n := range f.Nodes {
		for _, b := range f.batches(filepath.Join(n.DataDir(), partition)) {
			if i := slices.IndexFunc(reference, func(r storedBatch) bool { return r.BaseOffset() == b.BaseOffset() }); i >= 0 && i%len(f.Nodes) != node {
				f.corrupt(b)
			}
		}
	}
}

// consume reads the committed records of a partition with an ordinary consumer that does not check CRCs. Any error that reaches the application fails the test.
func (f *fixture) consume(p *partition) {
	f.t.Helper()
	client := f.NewClient(kgo.DisableFetchCRCValidation(), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(100*time.Millisecond),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{p.topic.name: {p.index: kgo.NewOffset().AtStart()}}))
	defer client.Close()
	ctx, cancel := context.WithTimeout(f.ctx, healTimeout)
	defer cancel()
	var got []*kgo.Record
	for end := p.end(readCommitted); len(got) == 0 || got[len(got)-1].Offset < end-1; {
		fetches := client.PollFetches(ctx)
		if got = append(got, fetches.Records()...); fetches.Err() != nil {
			health, _ := f.Run(f.ctx, "kvorum cluster health")
			f.t.Fatalf("consume %s after %d records: %v\n%s", p, len(got), fetches.Err(), health)
		}
	}
	f.NoError(p.compare(got, p.start, p.end(readCommitted), readCommitted))
}

// TestShareConsumerWaitsForTheRepair corrupts a batch that the leader first verifies when a member acquires it.
func TestShareConsumerWaitsForTheRepair(t *testing.T) {
	t.Parallel()
	f := start(t, nil)
	to := f.createTopic("jobs", []int32{1, 2, 3})
	to.write(to.plain)
	to.write(to.plain)
	p := to.partitions[0]
	request := kmsg.NewPtrIncrementalAlterConfigsRequest()
	request.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "workers",
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "share.auto.offset.reset", Value: new("earliest")}},
	}}
	response, err := request.RequestWith(f.ctx, f.NewClient())
	f.NoError(err)
	f.NoError(kerr.ErrorForCode(response.Resources[0].ErrorCode))
	f.corruptOffset(p.dir(f.Nodes[0]), 0)
	member := f.NewClient(kgo.ConsumeTopics(to.name), kgo.ShareGroup("workers"), kgo.FetchMaxWait(100*time.Millisecond))
	ctx, cancel := context.WithTimeout(f.ctx, healTimeout)
	defer cancel()
	for received := 0; received < len(p.records); {
		fetches := member.PollFetches(ctx)
		f.NoError(fetches.Err())
		received += fetches.NumRecords()
	}
}

// TestEveryReplicaIsDamaged runs no command until every record and committed offset has been read.
func TestEveryReplicaIsDamaged(t *testing.T) {
	t.Parallel()
	for _, s := range []state{running, stopped} {
		t.Run(string(s), func(t *testing.T) {
			t.Parallel()
			f := start(t, nil)
			topics := []*topic{f.createTopic(trimmed, []int32{1, 2, 3}), f.createTopic(flushed, []int32{2, 3, 1}), f.createTopic(compacted, []int32{3, 1, 2})}
			f.fill(func() {}, topics...)
			for p := range int32(cluster.TopicPartitions) {
				f.commit(p, int64(100+p))
			}
			for _, n := range f.Nodes {
				f.enter(s, n)
			}
			f.corruptTwoOfThree(kafka.OffsetsTopic + "-0")
			for _, p := range partitionsOf(topics...) {
				f.corruptTwoOfThree(p.String())
			}
			if s == stopped {
				cluster.StartReady(f.ctx, t, f.Nodes...)
			}
			for _, p := range partitionsOf(topics...) {
				f.consume(p)
			}
			f.NoError(f.verifyEverywhere(topics...))
			if s == running { // Another coordinator must load the offsets from its disk.
				coordinator := f.Admin().FindGroupCoordinators(f.ctx, group)[group]
				f.NoError(coordinator.Err)
				f.restart(f.Nodes[coordinator.NodeID-1], topics...)
			}
			for p := range int32(cluster.TopicPartitions) {
				f.NoError(f.checkCommitted(p, int64(100+p)))
			}
			f.NoError(f.succeeds("kvorum cluster scrub"))
			for _, n := range f.Nodes {
				f.NoError(f.verifyStorage(n))
			}
			f.AwaitHealthy(f.ctx)
		})
	}
}

// TestDiskIsRebuiltPastADamagedLeader has one partition for each field of a batch header and each other damage of a segment. No client reads before the new
// replicas are in sync.
func TestDiskIsRebuiltPastADamagedLeader(t *testing.T) {
	t.Parallel()
	// The positions of the base offset (twice), length (twice), leader epoch, magic, CRC, attributes, last offset delta, producer ID and record count.
	fields := []int64{4, 7, 8, 11, 15, 16, 20, 22, 26, 50, 60}
	damages := []damage{flippedBit, zeroedPage, truncation, deletion}
	f := start(t, nil)
	to := f.createTopic("payments", slices.Repeat([][]int32{{1, 2, 3}}, len(fields)+len(damages))...)
	f.fill(func() {}, to)
	damaged, replaced := f.Nodes[0], f.Nodes[2]
	replaced.Stop(t)
	for i, p := range to.partitions {
		if i < len(fields) {
			all := f.batches(p.dir(damaged))
			f.NoError(flipBit(all[len(all)/2].path, all[len(all)/2].position+fields[i]))
			continue
		}
		_, _, err := f.versions.apply(damages[i-len(fields)], kind{pattern: "*.log", pick: sealed}, p.dir(damaged))
		f.NoError(err)
	}
	f.NoError(os.RemoveAll(replaced.DataDir()))
	machine := f.On(replaced)
	f.NoError(f.until(func(ctx context.Context) error {
		_, err := machine.Run(ctx, "kvorum storage replace-controller -c server.properties")
		return err
	}))
	cluster.StartReady(f.ctx, t, replaced)
	f.NoError(f.verify(to.partitions, func(p *partition) error { return p.checkSegments(replaced) }).err())
	f.AwaitHealthy(f.ctx)
	f.NoError(f.verifyEverywhere(to))
	f.NoError(f.succeeds("kvorum cluster scrub"))
	cluster.SameBytes(f.ctx, t, cluster.DataDirs(f.Nodes...), to.name, len(to.partitions))
}

// TestNoIntactCopy follows the manual after two adjacent batches were corrupted on every replica. Their leader epochs differ, so each is
// replaced by its own empty batch.
func TestNoIntactCopy(t *testing.T) {
	t.Parallel()
	f := start(t, nil)
	to := f.createTopic(trimmed, []int32{1, 2, 3})
	p := to.partitions[0]
	var from, last int64
	f.fill(sync.OnceFunc(func() {
		to.send(to.plain, false, "lost")
		from = p.end(readUncommitted) - 1
		f.restart(f.Nodes[0], to)
		to.write(to.plain)
		last = p.end(readUncommitted) - 1
	}), to)
	for _, n := range f.Nodes {
		for _, b := range f.batches(p.dir(n)) {
			if at := int64(b.BaseOffset()); from <= at && at <= last {
				f.corrupt(b)
			}
		}
	}

	out, err := f.Run(f.ctx, `kvorum topic consume trimmed -o :end -f '<%o>\n'`)
	if want := fmt.Sprintf("from offset %d to %d are corrupt", from, last); err == nil || !strings.Contains(out, want) ||
		!strings.Contains(out, fmt.Sprintf("<%d>", p.start)) || strings.Contains(out, fmt.Sprintf("<%d>", from)) {
		t.Errorf("the consumer does not stop with %q:\n%s", want, out)
	}
	if _, _, err := p.on(1).fetch(f.ctx, from, readUncommitted, 1); !errors.Is(err, kerr.CorruptMessage) {
		t.Errorf("a fetch of the lost batch returns %v", err)
	}
	if _, next, err := p.on(1).fetch(f.ctx, last+1, readCommitted, 1); err != nil || next <= last+1 {
		t.Errorf("a fetch after the lost batch ends at offset %d: %v", next, err)
	}
	to.writeMixed(false)
	for _, command := range []string{"kvorum cluster health", "kvorum cluster scrub"} {
		if out, err := f.Run(f.ctx, command); err == nil || !strings.Contains(out, fmt.Sprintf("%d-%d", from, last)) {
			t.Errorf("%s does not fail with offsets %d-%d:\n%s", command, from, last, out)
		}
	}

	for _, block := range manual.Read(t, "docs/operate/corruption.md").Section(t, "No intact copy") {
		for _, c := range block.Commands {
			id := regexp.MustCompile(`\b[0-9a-f]{16}\b`).FindString(out) // The previous command lists it.
			out = f.Must(f.ctx, strings.NewReplacer("orders-0", p.String(), "orders", to.name, "ID", id).Replace(c.Line))
		}
	}
	p.records = slices.DeleteFunc(p.records, func(r record) bool { return from <= r.Offset && r.Offset <= last })
	f.consume(p)
	f.consumeWithOtherClients(p, p.start, from, last)
	f.NoError(f.verifyEverywhere(to))
	f.AwaitHealthy(f.ctx)
	cluster.SameBytes(f.ctx, t, cluster.DataDirs(f.Nodes...), to.name, 1)
}
