//go:build processes

package mirrordemo

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/admin"
	"kvorum/admin/mirrors"
	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/screen"
	"kvorum/protocol/mirror"
)

const (
	mirrorName = "move"
	// expired is the number of records that each partition of the source has already deleted. A tool that produces the records again would shift all
	// offsets by this number.
	expired     = 1000
	waitTimeout = 2 * time.Minute
)

// demo is a narrated migration for a person to watch.
type demo struct {
	*testing.T
	ctx    context.Context
	screen *screen.Screen
	ledger *ledger
	// pause is the time that the viewer gets to read a phase.
	pause time.Duration

	source, destination        string // bootstrap addresses
	stopProducer, stopConsumer func()
	stoppedAt                  offsets // the consumer's next offsets at the source
}

// TestDemo migrates a topic and its consumer group between two kvorum processes, with the commands that an operator would run. `make demo-mirror` shows it
// at a pace that a person can follow. Without KVORUM_DEMO, it makes the same checks without the pauses.
func TestDemo(t *testing.T) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(t.Context()), 5*waitTimeout)
	t.Cleanup(cancel) // The applications stop first, so that they can complete their requests.
	d := &demo{T: t, ctx: ctx, ledger: &ledger{values: map[string]bool{}}}
	if os.Getenv("KVORUM_DEMO") != "" {
		d.pause = 3 * time.Second
	}
	d.screen = screen.New(os.Stdout, d.live)
	defer d.screen.Close()
	for _, phase := range []func(){d.startClusters, d.createMirror, d.verify, d.promote, d.resume} {
		phase()
		time.Sleep(d.pause)
	}
	d.report()
}

func (d *demo) live() [][2]string {
	n := d.ledger.totals()
	return [][2]string{{"producer", fmt.Sprintf("%d records acknowledged", n.acknowledged)}, {"consumer", fmt.Sprintf("%d records received", n.received)}}
}

func (d *demo) must(err error) {
	d.Helper()
	if err != nil {
		d.Fatal(err)
	}
}

func (d *demo) await(what string, done func(context.Context) bool) {
	d.Helper()
	d.must(cluster.Until(d.ctx, waitTimeout, func(ctx context.Context) error {
		if done(ctx) {
			return nil
		}
		return errors.New("still waiting for " + what)
	}))
}

// kvorum runs a command against the destination, and shows it with its output, which it also returns.
func (d *demo) kvorum(format string, args ...any) string {
	d.Helper()
	line := fmt.Sprintf(format, args...) + " -b " + d.destination
	d.screen.PrintLine("\n     $ kvorum " + line)
	out, err := exec.CommandContext(d.ctx, cluster.Binary(d.T), strings.Fields(line)...).CombinedOutput()
	for text := range strings.Lines(string(out)) {
		d.screen.PrintLine("       " + strings.TrimRight(text, "\n"))
	}
	d.must(err)
	return string(out)
}

func (d *demo) startClusters() {
	d.screen.Phase("Start two clusters", "The source stands for any Kafka cluster: the mirror connects to it as an ordinary consumer.")
	source, destination := cluster.FormatSingleKvorum(d.ctx, d.T, nil), cluster.FormatSingleKvorum(d.ctx, d.T, nil)
	source.StartReady(d.ctx, d.T)
	destination.StartReady(d.ctx, d.T)
	d.source, d.destination = source.Bootstrap, destination.Bootstrap
	d.screen.Step("the source listens on %s, and the destination on %s", d.source, d.destination)

	client := connect(d.T, d.source)
	_, err := kadm.NewClient(client).CreateTopic(d.ctx, partitions, 1, nil, topic)
	d.must(err)
	d.must(new(ledger).produce(d.ctx, client, partitions*expired))
	var start kadm.Offsets
	for p := range int32(partitions) {
		start.AddOffset(topic, p, expired, -1)
	}
	deleted, err := kadm.NewClient(client).DeleteRecords(d.ctx, start)
	d.must(errors.Join(err, deleted.Error()))
	d.screen.Step("topic %s has %d partitions, which start at offset %d because older records were deleted", topic, partitions, expired)

	d.stopProducer, d.stopConsumer = d.ledger.startProducer(d.ctx, d.T, d.source), d.ledger.startConsumer(d.ctx, d.T, d.source)
	d.await("the consumer", func(context.Context) bool { return len(d.ledger.totals().next) == partitions })
	d.screen.Step("a producer writes to the source, and group %s consumes from it", group)
}

func (d *demo) createMirror() {
	d.screen.Phase("Create a mirror", "The destination copies the records with their offsets, and the group's offsets. The applications keep running.")
	d.kvorum("mirror create %s --source %s --topics %s", mirrorName, d.source, topic)
	c, err := admin.Connect(d.ctx, admin.Access{Brokers: []string{d.destination}, Timeout: waitTimeout})
	d.must(err)
	defer c.Close()
	d.await("the first records to be mirrored", func(ctx context.Context) bool {
		m, err := mirrors.Get(ctx, c, mirrorName)
		if err != nil || m.Summary.State != mirror.StateMirroring || m.Topic(topic) == nil {
			return false
		}
		copied := true
		for _, p := range m.Topic(topic).Partitions {
			copied = copied && p.HighWatermark > expired
		}
		return copied
	})
	d.kvorum("mirror status %s", mirrorName)
	if !strings.Contains(d.kvorum("topic describe %s", topic), "read-only until promoted") {
		d.Fatal("the topic is not described as a mirror topic")
	}

	err = connect(d.T, d.destination).ProduceSync(d.ctx, &kgo.Record{Topic: topic, Value: []byte("too early")}).FirstErr()
	if err == nil {
		d.Fatal("the mirror topic accepted a write")
	}
	d.screen.PrintLine("")
	d.screen.Step("the mirror topic rejects a write: %v", err)
}

func (d *demo) verify() {
	d.screen.Phase("Verify", "Both clusters are read, and compared by offset and checksum.")
	d.kvorum("mirror verify %s", mirrorName)
}

func (d *demo) promote() {
	d.screen.Phase("Stop the applications and promote",
		"Promotion waits until every record is mirrored, copies the group's offsets, and makes the topic writable.")
	d.stopConsumer()
	d.stoppedAt = d.ledger.totals().next
	d.screen.Step("the consumer has committed its offsets at the source and has stopped")
	d.stopProducer()
	d.must(d.ledger.produce(d.ctx, connect(d.T, d.source), 10*batchRecords))
	n := d.ledger.totals()
	d.screen.Step("the producer has stopped later, so the group has %d records left to consume", n.acknowledged-n.received)
	d.kvorum("mirror promote %s --yes", mirrorName)
}

func (d *demo) resume() {
	d.screen.Phase("Start the applications on the destination", "Only bootstrap.servers has changed. No offset is reset or translated.")
	before := d.ledger.totals().acknowledged
	d.stopProducer, d.stopConsumer = d.ledger.startProducer(d.ctx, d.T, d.destination), d.ledger.startConsumer(d.ctx, d.T, d.destination)
	d.await("new records", func(context.Context) bool {
		n := d.ledger.totals()
		return len(n.first) == partitions && n.acknowledged > before
	})
	resumedAt := d.ledger.totals().first
	for p := range int32(partitions) {
		d.screen.Step("%s-%d: the consumer stopped at offset %d on the source, and resumed at offset %d on the destination", topic, p, d.stoppedAt[p], resumedAt[p])
	}
	if !maps.Equal(d.stoppedAt, resumedAt) {
		d.Fatal("the consumer did not resume where it had stopped")
	}
}

func (d *demo) report() {
	d.screen.Phase("Results", "The consumer must have received each acknowledged record exactly once, across both clusters.")
	d.stopProducer()
	d.await("the consumer to receive every record", func(context.Context) bool { n := d.ledger.totals(); return n.distinct >= n.acknowledged })
	d.stopConsumer()
	n := d.ledger.totals()
	d.screen.Step("%d records acknowledged, %d received, %d lost, %d duplicated", n.acknowledged, n.received, n.acknowledged-n.distinct, n.received-n.distinct)
	if n.received != n.acknowledged {
		d.Error("the consumer received a record twice, or a record that was not acknowledged")
	}
}
