//go:build processes

package security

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
	"kvorum/internal/testkit/testrepo"
)

// steps returns the properties blocks of the manual's procedure for securing a running cluster, one per rolling restart.
func steps(t *testing.T) (all []string) {
	t.Helper()
	page, err := os.ReadFile(testrepo.Path("docs/operate/security.md"))
	if err != nil {
		t.Fatal(err)
	}
	_, section, found := strings.Cut(string(page), "\n## Enabling TLS and authentication on a running cluster\n")
	section, _, _ = strings.Cut(section, "\n## ")
	if !found {
		t.Fatal("docs/operate/security.md has no section on securing a running cluster")
	}
	for _, block := range regexp.MustCompile("(?s)```properties\n(.*?)```").FindAllStringSubmatch(section, -1) {
		all = append(all, block[1])
	}
	return all
}

// TestEnableSecurityOnRunningCluster enables TLS and authentication on a running cluster by following the manual. Clients produce and consume
// throughout, first on the plaintext port and then on the secured port, and no request may fail permanently.
func TestEnableSecurityOnRunningCluster(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 5*waitTimeout)
	defer cancel()
	rounds := steps(t)
	if len(rounds) != 3 {
		t.Fatalf("the manual has %d properties blocks, want 3", len(rounds))
	}
	c := newTestCluster(t)
	settings := c.formatUnsecured(ctx)
	c.start(ctx)
	const topic = "orders"
	c.Must(ctx, "kvorum topic create "+topic+" --partitions 3 --replicas 3 -c min.insync.replicas=2 "+c.connectFlags)
	plaintext := c.startWorkload(ctx, c.manualPort(9092), nil, topic, 0)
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
	secured := c.startWorkload(ctx, c.manualPort(9095), login(topic), topic, 1)
	plaintext.end()
	c.roll(ctx, settings, rounds[1])
	c.connectFlags = "--brokers " + c.all(c.manualPort(9095)) + " --command-config " + c.write("admin.properties", login("admin"))
	c.roll(ctx, settings, rounds[2])
	secured.end()
	if _, err := c.client(ctx, c.manualPort(9092), nil); err == nil {
		t.Error("the plaintext port still accepts connections")
	}
}

// manualPort converts a port number in the manual to an offset from this cluster's first port.
func (c *testCluster) manualPort(port int) int { return port - 9091 }

// formatUnsecured formats the README's three-node cluster with plaintext listeners and Raft certificates, and returns its configs.
func (c *testCluster) formatUnsecured(ctx context.Context) map[string]string {
	c.Helper()
	c.connectFlags = "--brokers " + c.all(c.manualPort(9092))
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
		c.Must(ctx, fmt.Sprintf("cp %[1]s/ca.pem %[1]s/listeners-ca.pem", c.Nodes[i].Dir))
		c.Must(ctx, fmt.Sprintf("env -C %s %s storage format -c server.properties -t %s --initial-controllers %s",
			c.Nodes[i].Dir, c.binary, clusterID, strings.Join(voters, ",")))
	}
	return settings
}

// configure writes the server.properties of node i, replacing HOST and the manual's addresses with this cluster's addresses.
func (c *testCluster) configure(i int, settings map[string]string) {
	c.Helper()
	text := fmt.Sprintf("node.id=%d\n", i+1)
	for _, key := range slices.Sorted(maps.Keys(settings)) {
		text += key + "=" + c.Localize(strings.ReplaceAll(settings[key], "HOST", c.hosts[i])) + "\n"
	}
	if err := os.WriteFile(filepath.Join(c.Nodes[i].Dir, "server.properties"), []byte(text), 0o600); err != nil {
		c.Fatal(err)
	}
}

// roll applies the properties in lines to all nodes with a rolling restart.
func (c *testCluster) roll(ctx context.Context, settings map[string]string, lines string) {
	c.Helper()
	changed, err := config.Parse(lines)
	if err != nil {
		c.Fatal(err)
	}
	maps.Copy(settings, changed.Map())
	for i := range c.hosts {
		c.configure(i, settings)
		start := time.Now()
		if err := c.Nodes[i].Process().Stop(waitTimeout); err != nil {
			c.Fatal(err)
		}
		stopped := time.Now()
		c.Nodes[i].Start(c.T)
		c.AwaitHealthy(ctx, c.connectFlags)
		c.Logf("node %d: %v to stop, %v until the cluster was healthy", i+1, stopped.Sub(start), time.Since(stopped))
	}
}

// allow creates ACLs that let only user produce to and consume from the topic of the same name.
func (c *testCluster) allow(ctx context.Context, user string) {
	c.Helper()
	client, err := c.client(ctx, c.manualPort(9092), nil)
	if err != nil {
		c.Fatal(err)
	}
	acls := kadm.NewACLs().Topics(user).ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpRead, kadm.OpWrite).Allow("User:" + user).AllowHosts()
	if created, err := kadm.NewClient(client).CreateACLs(ctx, acls); err != nil || len(created) != 2 || created[0].Err != nil {
		c.Fatalf("%+v, %v", created, err)
	}
}

// write writes a client properties file and returns its path.
func (c *testCluster) write(name string, properties map[string]string) string {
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

// workload is a synchronous producer and a consumer that reads its records.
type workload struct {
	*testCluster
	written, read atomic.Int64
	stop          chan struct{}
	done          chan error // receives the result of each client
}

// startWorkload starts a workload on a partition that no other workload uses.
func (c *testCluster) startWorkload(ctx context.Context, port int, properties map[string]string, topic string, partition int32) *workload {
	c.Helper()
	w := &workload{testCluster: c, stop: make(chan struct{}), done: make(chan error, 2)}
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
				w.done <- fmt.Errorf("after producing %d records: %w", w.written.Load(), err)
				return
			}
			w.written.Add(1)
		}
	}()
	go func() {
		for {
			within, cancel := context.WithTimeout(ctx, time.Second) // There may be no more records.
			fetched := reader.PollFetches(within)
			cancel()
			if err := fetched.Err(); err != nil && !errors.Is(err, context.DeadlineExceeded) {
				w.done <- fmt.Errorf("after consuming %d records: %w", w.read.Load(), err)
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

// end stops the producer and waits until the consumer has read every record.
func (w *workload) end() {
	w.Helper()
	close(w.stop)
	for range 2 {
		select {
		case err := <-w.done:
			if err != nil {
				w.Errorf("client failed: %v", err)
			}
		case <-time.After(waitTimeout):
			w.Fatalf("timed out with %d records produced and %d consumed", w.written.Load(), w.read.Load())
		}
	}
	if w.written.Load() == 0 {
		w.Error("no records were produced")
	}
	w.Logf("%d records produced and consumed", w.written.Load())
}
