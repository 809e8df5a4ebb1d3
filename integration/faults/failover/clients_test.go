//go:build linux

package failover

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"kvorum/config/jaas"
	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/peer"
	"kvorum/internal/testrepo"
	"kvorum/internal/testtier"
)

// The tuned client configs. KVORUM_JAVA_CONFIGS and KVORUM_LIBRDKAFKA_CONFIGS replace them.
const (
	tunedJava       = "request.timeout.ms=3000 socket.connection.setup.timeout.ms=1000 socket.connection.setup.timeout.max.ms=2000 metadata.max.age.ms=3000"
	tunedLibrdkafka = "request.timeout.ms=3000 socket.timeout.ms=3000 socket.connection.setup.timeout.ms=2000 " +
		"topic.metadata.refresh.interval.ms=3000 metadata.max.age.ms=900000"
)

// TestBenchClients measures the outage that the Java client and librdkafka see on the reference cluster, with default and with tuned configs. Each
// client has a producer, and a group consumer that reads the records of the testbed's load. The column Produce is the outage of that load.
func TestBenchClients(t *testing.T) {
	testtier.Manual(t, "KVORUM_BENCH")
	kit, python, testbeds := peer.Require(t, peer.V44), peer.Python(t), newPool(t, 1)
	java, librdkafka := cmp.Or(os.Getenv("KVORUM_JAVA_CONFIGS"), tunedJava), cmp.Or(os.Getenv("KVORUM_LIBRDKAFKA_CONFIGS"), tunedLibrdkafka)
	applications := []application{
		{name: "Java default", kit: kit}, {name: "Java tuned", kit: kit, configs: java},
		{name: "librdkafka default", python: python}, {name: "librdkafka tuned", python: python, configs: librdkafka},
	}
	results := newTable("clients", selectedFaults(t, reference, "vanish", "isolate", "stall"), produceKind)
	for _, a := range applications {
		results.columns = append(results.columns, a.name+" producer", a.name+" consumer")
	}
	for round := range cluster.EnvInt(t, "KVORUM_ROUNDS", 5) {
		for _, f := range results.rows {
			testbeds.run(fmt.Sprint(f.name, "/", round+1), func(t *testing.T) {
				b := startTestbed(t, kvorum, reference)
				probes := slices.Clone(b.load.probes[:cluster.TopicPartitions])
				for _, a := range applications {
					probes = append(probes, a.start(b)...)
				}
				b.requireProgress(probes, 0)
				b.requireProgress(probes, settleTime)
				o := b.measure(f, round, probes, envDuration(t, "KVORUM_LIMIT", 2*time.Minute))
				b.keepLogs = len(o.stalled) > 0
				results.add(f, round, o)
			})
		}
	}
	testbeds.wait()
	results.print()
	fmt.Printf("Java tuned: %s\nlibrdkafka tuned: %s\n", java, librdkafka)
}

// application is a program that prints "producer N" or "consumer N" for each record that it has written to or read from partition N.
type application struct {
	name    string
	configs string    // separated by spaces
	kit     *peer.Kit // set for the Java client
	python  string    // set for librdkafka
}

// start runs the application until the test ends, and returns a probe for each partition that it writes or reads.
func (a application) start(b *testbed) []*probe {
	probes := map[string]*probe{}
	for role, topic := range map[string]string{"producer": scratchTopic, "consumer": cluster.Topic} {
		for i := range b.leaders.count(topic) {
			probes[fmt.Sprint(role, " ", i)] = &probe{kind: a.name + " " + role, partition: partition{topic, i}}
		}
	}
	onLine := func(line string) {
		if p := probes[line]; p != nil {
			p.succeeded(time.Now())
		}
	}
	// A random group ID varies the coordinator between rounds.
	args := []string{scratchTopic, fmt.Sprint(replicas), cluster.Topic, fmt.Sprint("group", rand.Int()), "bootstrap.servers=" + strings.Join(b.Bootstrap(), ",")}
	args = append(args, strings.Fields(a.configs)...)
	for name, value := range a.security(b) {
		args = append(args, name+"="+value)
	}
	programs := testrepo.Path("integration/faults/failover/programs")
	if a.kit != nil {
		a.kit.Follow(b.t, onLine, filepath.Join(programs, "Application.java"), args...)
	} else {
		peer.Follow(b.t, onLine, a.python, append([]string{filepath.Join(programs, "application.py")}, args...)...)
	}
	return slices.Collect(maps.Values(probes))
}

// security returns the TLS and SASL configs of the admin user.
func (a application) security(b *testbed) map[string]string {
	java := b.deployment.Properties("admin.properties")
	if a.kit != nil {
		return java
	}
	login, err := jaas.Parse(java["sasl.jaas.config"])
	if err != nil {
		b.t.Fatal(err)
	}
	return map[string]string{
		"security.protocol": java["security.protocol"], "ssl.ca.pem": java["ssl.truststore.certificates"],
		"sasl.mechanism": java["sasl.mechanism"], "sasl.username": login.Options["username"], "sasl.password": login.Options["password"],
	}
}
