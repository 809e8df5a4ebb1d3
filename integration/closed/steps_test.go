package closed

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/config"
)

// steps are the settings that the manual has for closing a cluster that runs: one block for each
// round of restarts.
func steps(t *testing.T) (all []string) {
	t.Helper()
	page, err := os.ReadFile("../../docs/operate/security.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, found := strings.Cut(string(page), "\n## Close a cluster that runs\n")
	section, _, ended := strings.Cut(section, "\n## ")
	if !found || !ended {
		t.Fatal("docs/operate/security.md does not say how a cluster that runs is closed")
	}
	for _, block := range regexp.MustCompile("(?s)```properties\n(.*?)```").FindAllStringSubmatch(section, -1) {
		all = append(all, block[1])
	}
	return all
}

// TestClosedWhileItRuns closes an open cluster by the steps of the manual. Clients write and read
// all the time, first by the open port and then by the closed one, and no request of theirs fails
// for good.
func TestClosedWhileItRuns(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 5*patience)
	defer cancel()
	rounds := steps(t)
	if len(rounds) != 3 {
		t.Fatalf("the manual has %d steps with settings", len(rounds))
	}
	c := newThree(t)
	settings := c.formatOpen(ctx)
	c.start(ctx)
	const topic = "orders"
	c.Must(ctx, "kvorum topic create "+topic+" --partitions 3 --replicas 3 -c min.insync.replicas=2 "+c.reach)
	open := c.work(ctx, c.manualPort(9092), nil, topic, 0)
	c.roll(ctx, settings, rounds[0])
	for _, user := range []string{"admin", topic} {
		c.Must(ctx, "kvorum compat kafka-configs --alter --entity-type users --entity-name "+user+
			" --add-config SCRAM-SHA-512=[password=secret] --bootstrap-server "+c.all(c.manualPort(9092)))
	}
	c.allow(ctx, topic)
	login := func(user string) map[string]string {
		return map[string]string{
			"security.protocol": "SASL_SSL", "ssl.truststore.location": filepath.Join(c.Dir, "authorities", "ca.pem"), "sasl.mechanism": "SCRAM-SHA-512",
			"sasl.jaas.config": `ScramLoginModule required username="` + user + `" password="secret";`,
		}
	}
	closed := c.work(ctx, c.manualPort(9095), login(topic), topic, 1)
	open.end()
	c.roll(ctx, settings, rounds[1])
	c.reach = "--brokers " + c.all(c.manualPort(9095)) + " --command-config " + c.write("admin.properties", login("admin"))
	c.roll(ctx, settings, rounds[2])
	closed.end()
	if _, err := c.client(ctx, c.manualPort(9092), nil); err == nil {
		t.Error("the open port is still there")
	}
}

// manualPort is a port of the manual's, from this cluster's first one on.
func (c *three) manualPort(port int) int { return port - 9091 }

// formatOpen makes the open cluster of three that README has, with Raft's certificates, and
// returns its settings.
func (c *three) formatOpen(ctx context.Context) map[string]string {
	c.Helper()
	c.reach = "--brokers " + c.all(c.manualPort(9092))
	c.Must(ctx, "kvorum tls init")
	c.Must(ctx, "kvorum tls issue --node 1@10.0.0.1,2@10.0.0.2,3@10.0.0.3")
	settings := map[string]string{
		"process.roles": "broker,controller", "listeners": "PLAINTEXT://HOST:9092,CONTROLLER://HOST:9093", "controller.listener.names": "CONTROLLER",
		"controller.quorum.bootstrap.servers": "10.0.0.1:9093,10.0.0.2:9093,10.0.0.3:9093", "log.dirs": "./data",
		"kvorum.raft.listener": "HOST:9094", "kvorum.raft.voters": "1@10.0.0.1:9094,2@10.0.0.2:9094,3@10.0.0.3:9094",
		"kvorum.raft.tls.certificate.file": "raft.pem", "kvorum.raft.tls.key.file": "raft.pem", "kvorum.raft.tls.ca.file": "raft-ca.pem",
		"group.initial.rebalance.delay.ms": "0",
	}
	id := func() string { return strings.TrimSpace(c.Must(ctx, "kvorum storage random-uuid")) }
	var voters []string
	for i := range c.hosts {
		voters = append(voters, fmt.Sprintf("%d@%s:%s", i+1, c.at(i, c.manualPort(9093)), id()))
	}
	clusterID := id()
	for i := range c.hosts {
		c.configure(i, settings)
		c.Must(ctx, fmt.Sprintf("cp %[1]s/ca.pem %[1]s/listeners-ca.pem", c.place(i)))
		c.Must(ctx, fmt.Sprintf("env -C %s %s storage format -c server.properties -t %s --initial-controllers %s",
			c.place(i), c.binary, clusterID, strings.Join(voters, ",")))
	}
	return settings
}

// configure writes a node's server.properties: what the manual has for node 1 to 3 and for HOST.
func (c *three) configure(i int, settings map[string]string) {
	c.Helper()
	text := fmt.Sprintf("node.id=%d\n", i+1)
	for _, key := range slices.Sorted(maps.Keys(settings)) {
		text += key + "=" + c.Localize(strings.ReplaceAll(settings[key], "HOST", c.hosts[i])) + "\n"
	}
	if err := os.WriteFile(filepath.Join(c.place(i), "server.properties"), []byte(text), 0o600); err != nil {
		c.Fatal(err)
	}
}

// roll changes the settings of all nodes, and restarts one after the other.
func (c *three) roll(ctx context.Context, settings map[string]string, lines string) {
	c.Helper()
	changed, err := config.Parse(lines)
	if err != nil {
		c.Fatal(err)
	}
	maps.Copy(settings, changed.Map())
	for i := range c.hosts {
		c.configure(i, settings)
		began := time.Now()
		if err := c.nodes[i].Stop(patience); err != nil {
			c.Fatalf("stop node %d: %v", i+1, err)
		}
		stopped := time.Now()
		c.startNode(i)
		c.healthy(ctx)
		c.Logf("node %d: %v to stop, %v until all is well", i+1, stopped.Sub(began), time.Since(stopped))
	}
}

// allow lets a user write and read the topic of that name, and nobody else.
func (c *three) allow(ctx context.Context, user string) {
	c.Helper()
	client, err := c.client(ctx, c.manualPort(9092), nil)
	if err != nil {
		c.Fatal(err)
	}
	entries := kadm.NewACLs().Topics(user).ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpRead, kadm.OpWrite).Allow("User:" + user).AllowHosts()
	if made, err := kadm.NewClient(client).CreateACLs(ctx, entries); err != nil || len(made) != 2 || made[0].Err != nil {
		c.Fatalf("%+v, %v", made, err)
	}
}

// write writes a file of client's properties, and returns its path.
func (c *three) write(name string, properties map[string]string) string {
	c.Helper()
	text := ""
	for key, value := range properties {
		text += key + "=" + value + "\n"
	}
	path := filepath.Join(c.Dir, name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		c.Fatal(err)
	}
	return path
}

// work is a client that writes one record after the other, and one that reads them.
type work struct {
	*three
	written, read atomic.Int64
	stop          chan struct{}
	done          chan error // of both
}

// work begins some, on a partition of its own.
func (c *three) work(ctx context.Context, port int, properties map[string]string, topic string, partition int32) *work {
	c.Helper()
	w := &work{three: c, stop: make(chan struct{}), done: make(chan error, 2)}
	writer, err := c.client(ctx, port, properties, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		c.Fatal(err)
	}
	reader, err := c.client(ctx, port, properties, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {partition: kgo.NewOffset().AtStart()}}))
	if err != nil {
		c.Fatal(err)
	}
	go func() {
		for {
			select {
			case <-w.stop:
				w.done <- nil
				return
			default:
			}
			if err := writer.ProduceSync(ctx, &kgo.Record{Topic: topic, Partition: partition, Value: []byte("x")}).FirstErr(); err != nil {
				w.done <- fmt.Errorf("after %d records that were written: %w", w.written.Load(), err)
				return
			}
			w.written.Add(1)
		}
	}()
	go func() {
		for {
			within, cancel := context.WithTimeout(ctx, time.Second) // there may be no more to read
			fetched := reader.PollFetches(within)
			cancel()
			if err := fetched.Err(); err != nil && !errors.Is(err, context.DeadlineExceeded) {
				w.done <- fmt.Errorf("after %d records that were read: %w", w.read.Load(), err)
				return
			}
			w.read.Add(int64(fetched.NumRecords()))
			select {
			case <-w.stop:
				if w.read.Load() >= w.written.Load() {
					w.done <- nil
					return
				}
			default:
			}
		}
	}()
	return w
}

// end ends the work when all is read that was written.
func (w *work) end() {
	w.Helper()
	close(w.stop)
	for range 2 {
		select {
		case err := <-w.done:
			if err != nil {
				w.Errorf("a client fails: %v", err)
			}
		case <-time.After(patience):
			w.Fatalf("%d records were written, and %d read", w.written.Load(), w.read.Load())
		}
	}
	if w.written.Load() == 0 {
		w.Error("nothing was written")
	}
	w.Logf("%d records were written and read", w.written.Load())
}
