//go:build processes

package deletion

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
	"kvorum/internal/testkit/testtier"
)

const topic = "events"

// patience returns the time limit for anything that must happen eventually.
func patience() time.Duration { return 2*time.Minute + checkInterval() }

// checkInterval returns the nodes' log.retention.check.interval.ms.
func checkInterval() time.Duration {
	if testtier.Soaking() {
		return 5 * time.Minute
	}
	return 500 * time.Millisecond
}

// testbed is the reference cluster with a topic of one partition. Node 3 is its preferred leader, and suffers the faults.
type testbed struct {
	*cluster.Deployment
	t      *testing.T
	ctx    context.Context
	faulty *cluster.Node
}

// format formats the reference cluster. The added configs only make the background tasks run more often, and the soak tier adds none.
func format(t *testing.T, binary string) *testbed {
	t.Parallel()
	d := cluster.FormatReference(t.Context(), t, binary, nil)
	d.Timeout = patience()
	if !testtier.Soaking() {
		interval := fmt.Sprint(checkInterval().Milliseconds())
		for _, n := range d.Nodes {
			n.AddProperties(t, map[string]string{"log.initial.task.delay.ms": interval, "log.retention.check.interval.ms": interval, "log.cleaner.backoff.ms": "200"})
		}
	}
	return &testbed{Deployment: d, t: t, ctx: t.Context(), faulty: d.Nodes[2]}
}

// start starts the cluster and creates the topic with the given options of `kvorum topic create`.
func (b *testbed) start(options string) *testbed {
	b.Start(b.ctx)
	b.Must(b.ctx, "kvorum topic create "+topic+" --partitions 1 "+options)
	b.Must(b.ctx, "kvorum partitions move "+topic+"-0=3,1,2")
	b.electFaulty()
	return b
}

// electFaulty waits until the cluster is healthy and node 3 leads the partition.
func (b *testbed) electFaulty() {
	b.t.Helper()
	b.AwaitHealthy(b.ctx)
	b.Eventually("node 3 is the leader", func(ctx context.Context) error {
		_, elected := b.Run(ctx, "kvorum partitions elect")
		client := b.NewClient()
		defer client.Close()
		topics, err := kadm.NewClient(client).ListTopics(ctx, topic)
		if leader := topics[topic].Partitions[0].Leader; err != nil || leader != b.faulty.ID {
			return errors.Join(fmt.Errorf("the leader is %d", leader), err, elected)
		}
		return nil
	})
}

// logged returns an error unless the running process of node 3 has logged a message.
func (b *testbed) logged(message string) error {
	text, err := os.ReadFile(b.faulty.Process().Log())
	if err == nil && !strings.Contains(string(text), message) {
		err = fmt.Errorf("the log lacks %q, and ends with:\n%s", message, b.faulty.Process().Tail())
	}
	return err
}

// restartFaulty stops node 3, calls change, and starts the node again.
func (b *testbed) restartFaulty(change func()) {
	b.t.Helper()
	b.faulty.Stop(b.t)
	change()
	cluster.StartReady(b.Context(b.ctx), b.t, b.faulty)
}

func (b *testbed) produce(client *kgo.Client, records ...*kgo.Record) {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.ctx, patience())
	defer cancel()
	for _, r := range records {
		r.Topic = topic
	}
	cluster.Produce(ctx, b.t, client, records...)
}

// fill produces n records with a timestamp, and returns their values.
func (b *testbed) fill(n int, at time.Time) (values []string) {
	b.t.Helper()
	var records []*kgo.Record
	for i := range n {
		values = append(values, fmt.Sprint("record-", i))
		records = append(records, &kgo.Record{Value: []byte(values[i]), Timestamp: at})
	}
	b.produce(b.NewClient(), records...)
	return values
}

// read returns what a new read_committed consumer receives, including transaction markers. The log must end with an ordinary record.
func (b *testbed) read(ctx context.Context) (records []*kgo.Record, err error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	client := b.NewClient(kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords())
	defer client.Close()
	admin := kadm.NewClient(client)
	starts, err1 := admin.ListStartOffsets(ctx, topic)
	ends, err2 := admin.ListEndOffsets(ctx, topic)
	if err := errors.Join(err1, err2, starts.Error(), ends.Error()); err != nil {
		return nil, err
	}
	for next := starts[topic][0].Offset; next < ends[topic][0].Offset; {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return nil, err
		}
		for r := range fetches.RecordsAll() {
			records, next = append(records, r), r.Offset+1
		}
	}
	return records, nil
}

// awaitValues waits until a consumer receives exactly the given values.
func (b *testbed) awaitValues(want []string) {
	b.t.Helper()
	b.Eventually("a consumer receives the expected records", func(ctx context.Context) error {
		records, err := b.read(ctx)
		if err == nil && !slices.EqualFunc(records, want, func(r *kgo.Record, value string) bool { return string(r.Value) == value }) {
			err = fmt.Errorf("got %d records, want %d", len(records), len(want))
		}
		return err
	})
}

// verify checks that node 3 serves the values as the leader, and that the other nodes do so once they have followed it.
func (b *testbed) verify(values []string) {
	b.t.Helper()
	b.electFaulty()
	values = append(values, b.fill(1, time.Now())...)
	b.awaitValues(values)
	b.faulty.Stop(b.t)
	b.awaitValues(values)
}

// awaitRetentionCheck waits until a retention check that a node started after the call has selected the expired records of all logs and has received its
// confirmation. The node is the only replica of a new topic, and deletes its record.
func (b *testbed) awaitRetentionCheck(n *cluster.Node) {
	b.t.Helper()
	name := fmt.Sprintf("probe-%d-%d", n.ID, time.Now().UnixNano())
	client := b.NewClient()
	defer client.Close()
	if err := cluster.CreateAssignedTopic(b.ctx, client, name, [][]int32{{n.ID}}); err != nil {
		b.t.Fatal(err)
	}
	b.Must(b.ctx, "kvorum topic alter-config "+name+" --set retention.bytes=0")
	b.Must(b.ctx, "echo x | kvorum topic produce "+name)
	b.Eventually("retention has run", func(ctx context.Context) error {
		_, err := b.On(n).Run(ctx, fmt.Sprintf("test ! -e data/%s-0/%020d.log", name, 0))
		return err
	})
}
