//go:build processes

package exactlyonce

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/peer"
	"kvorum/integration/kit/process"
)

const (
	inputTopic      = "input"
	inputPartitions = 3
	// minBacklog is the minimum number of uncopied records in each input partition. A copier exits once it has copied the records that existed when it
	// started.
	minBacklog = 50_000
)

// copierGroup is a consumer group of TransactionalMessageCopiers. Each copier copies records in transactions that also commit the group's offsets,
// and aborts a third of the transactions.
type copierGroup struct {
	*testCluster
	name       string // name of both the group and the output topic
	partitions []int32
	copiers    []*copier
	live       *numbers
}

// copier is one TransactionalMessageCopier, which is restarted whenever its process exits.
type copier struct {
	name, log string
	args      []string
	process   *process.Process
	starts    int
}

// TestTransactionalMessageCopier runs Apache Kafka's copiers while nodes and occasionally copiers are killed. One copier is assigned a partition
// manually, and two share all partitions as members of a group. Each number up to the group's committed offset must be copied once and in order. Two
// rounds take 15 s.
func TestTransactionalMessageCopier(t *testing.T) {
	w := start(t)
	w.create(inputTopic, inputPartitions)
	in := &input{testCluster: w}
	in.write(w.ctx)
	all := []*copierGroup{
		w.copy("alone", []int32{0}, 1),
		w.copy("together", []int32{0, 1, 2}, 2, "--group-mode", "--use-group-metadata"),
	}
	n, programs := rounds(t), 0
	for round := range n {
		in.awaitCopies(all)
		w.kill()
		if (round+1)%killProgramEvery == 0 {
			c := all[w.random.IntN(len(all))]
			c.copiers[w.random.IntN(len(c.copiers))].process.Kill()
			programs++
		}
	}
	in.awaitCopies(all)
	var copies int64
	for _, c := range all {
		for _, one := range c.copiers {
			one.process.Kill()
		}
	}
	w.settle()
	for _, c := range all {
		copies += c.check()
	}
	t.Logf("killed %d nodes and %d copiers: %d records acknowledged as copies, each exactly once and in order", n, programs, copies)
}

// input is the topic that is copied. Each partition holds consecutive numbers starting at 0.
type input struct {
	*testCluster
	written int64 // records per partition
}

// write appends more numbers to each partition.
func (in *input) write(ctx context.Context) {
	in.t.Helper()
	var records []*kgo.Record
	for range 2 * minBacklog {
		for p := range int32(inputPartitions) {
			records = append(records, &kgo.Record{Topic: inputTopic, Partition: p, Value: fmt.Append(nil, in.written)})
		}
		in.written++
	}
	if err := in.client.ProduceSync(ctx, records...).FirstErr(); err != nil {
		in.t.Fatalf("write the input: %v", err)
	}
}

// awaitCopies waits until the committed offset of every copied partition has advanced.
func (in *input) awaitCopies(all []*copierGroup) {
	in.t.Helper()
	for _, c := range all {
		var before map[int32]int64
		in.Eventually("the copiers "+c.name+" make progress", func(ctx context.Context) error {
			for _, c := range all {
				c.restart()
			}
			offsets, err := c.offsets(ctx)
			if err != nil {
				return err
			}
			if before == nil {
				before = offsets
			}
			for _, p := range c.partitions {
				if in.written-offsets[p] < minBacklog {
					in.write(in.ctx)
				}
				if offsets[p] <= before[p] {
					err = errors.Join(err, fmt.Errorf("partition %d is at %d of %d", p, offsets[p], in.written))
				}
			}
			return err
		})
	}
}

// copy creates the output topic and starts a group of copiers for the given partitions.
func (w *testCluster) copy(name string, partitions []int32, copiers int, options ...string) *copierGroup {
	w.t.Helper()
	w.create(name, inputPartitions)
	c := &copierGroup{testCluster: w, name: name, partitions: partitions, live: w.follow(name)}
	for i := range copiers {
		id := fmt.Sprintf("%s-%d", name, i)
		c.copiers = append(c.copiers, &copier{name: id, log: filepath.Join(w.t.TempDir(), id+".log"), args: append([]string{
			"--broker-list", strings.Join(w.Bootstrap(), ","), "--transactional-id", id, "--consumer-group", name, "--input-topic", inputTopic,
			"--input-partition", fmt.Sprint(i), "--output-topic", name, "--transaction-size", "20", "--enable-random-aborts",
		}, options...)})
	}
	c.restart()
	return c
}

// restart starts each copier that is not running because it has finished its input or was killed. Any other exit fails the test.
func (c *copierGroup) restart() {
	c.t.Helper()
	for _, one := range c.copiers {
		if one.process != nil {
			if one.process.Running() {
				continue
			}
			if err := one.process.Err(); err != nil && !strings.Contains(err.Error(), "killed") {
				c.t.Fatal(err)
			}
		}
		one.process = c.kit.Start(c.t, one.name, one.log, peer.TransactionalMessageCopier, one.args...)
		one.starts++
	}
}

// offsets returns the group's committed offsets.
func (c *copierGroup) offsets(ctx context.Context) (map[int32]int64, error) {
	fetched, err := c.Admin().FetchOffsets(ctx, c.name)
	at := map[int32]int64{}
	fetched.Each(func(o kadm.OffsetResponse) { at[o.Partition] = max(0, o.At) })
	return at, errors.Join(err, fetched.Error())
}

// check compares the output topic with the group's committed offsets, and returns the number of copied records.
func (c *copierGroup) check() (copies int64) {
	c.t.Helper()
	var offsets map[int32]int64
	c.Eventually("the offsets of "+c.name+" are fetched", func(ctx context.Context) (err error) {
		offsets, err = c.offsets(ctx)
		return err
	})
	var all numbers
	c.read(c.name, func(r *kgo.Record) { all.observe(r.Partition, r.Offset, string(r.Value)) })
	c.fail(c.name, all.violations())
	c.fail(c.name+", as read during the test", c.live.violations())
	for p := range int32(inputPartitions) {
		if got := all.upTo(p); got != offsets[p] {
			c.t.Errorf("%s: %d records of partition %d were copied, but the committed offset is %d", c.name, got, p, offsets[p])
		}
		copies += all.upTo(p)
	}
	return copies
}
