//go:build processes && linux

package failover

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"kvorum/config/jaas"
	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/peer"
	"kvorum/internal/testkit/testrepo"
	"kvorum/internal/testkit/testtier"
)

// The tuned client configs. KVORUM_JAVA_CONFIGS and KVORUM_LIBRDKAFKA_CONFIGS replace them.
const (
	tunedJava       = "request.timeout.ms=3000 socket.connection.setup.timeout.ms=1000 socket.connection.setup.timeout.max.ms=2000 metadata.max.age.ms=3000"
	tunedLibrdkafka = "request.timeout.ms=3000 socket.timeout.ms=3000 socket.connection.setup.timeout.ms=2000 " +
		"topic.metadata.refresh.interval.ms=3000 metadata.max.age.ms=900000"
)

// The roles of an application. Each role has a client of its own.
const producerRole, consumerRole, transactionRole = "producer", "consumer", "transactions"

// rollingRestart is measured like a fault, but only with applications.
var rollingRestart = fault{name: "roll", title: "Rolling restart", inject: func(b *testbed, _ target) {
	for _, m := range b.machines {
		b.note("stopping node %d", m.id)
		m.Stop(b.t)
		b.note("starting node %d", m.id)
		m.Start(b.t)
		m.WaitReady(b.secured(), b.t)
		b.requireProgress(b.applicationProbes, 0) // A client's backoff after one step must not extend into the next step.
		b.settle()
		b.requireProgress(b.applicationProbes, 0)
	}
}}

// TestBenchClients measures the outage that applications see on three combined nodes. Each application has a producer, a group consumer that reads the
// records of the testbed's load, and a transactional producer. The column Produce is the outage of that load.
func TestBenchClients(t *testing.T) {
	testtier.Manual(t, "KVORUM_BENCH")
	benchClients(t, selectedFaults(t, reference, "vanish", "isolate", "stall"))
}

// TestBenchClientsRollingRestart is like TestBenchClients for a rolling restart.
func TestBenchClientsRollingRestart(t *testing.T) {
	testtier.Manual(t, "KVORUM_BENCH")
	benchClients(t, []fault{rollingRestart})
}

func benchClients(t *testing.T, rows []fault) {
	applications, testbeds, limit := selectedApplications(t), newPool(t, 1), envDuration(t, "KVORUM_LIMIT", 2*time.Minute)
	for _, implementation := range envList(t, "KVORUM_BROKER", kvorum, apache) {
		results := newTable("clients, "+implementation, rows, produceKind)
		for _, a := range applications {
			for _, role := range a.roles() {
				results.columns = append(results.columns, a.name+" "+role)
			}
		}
		for round := range cluster.EnvInt(t, "KVORUM_ROUNDS", 5) {
			for _, f := range rows {
				testbeds.run(fmt.Sprint(implementation, "/", f.name, "/", round+1), func(t *testing.T) {
					b := startTestbed(t, implementation, reference)
					o, errs := b.measureApplications(applications, f, round, limit)
					b.keepLogs = true
					results.add(f, round, o)
					fmt.Printf("application errors in round %d of %s: %v\n", round+1, f.name, errs)
				})
			}
		}
		testbeds.wait()
		results.print()
		results.record(t, implementation, applications, limit)
	}
}

// selectedApplications returns the applications in KVORUM_CLIENTS, or all of them if the variable is not set.
func selectedApplications(t *testing.T) []application {
	all := []application{
		{name: "java", title: "Java", start: startJava},
		{name: "java-tuned", title: "Java, short timeouts", start: startJava, configs: cmp.Or(os.Getenv("KVORUM_JAVA_CONFIGS"), tunedJava)},
		{name: "librdkafka", title: "librdkafka", start: startLibrdkafka},
		{name: "librdkafka-tuned", title: "librdkafka, short timeouts", start: startLibrdkafka,
			configs: cmp.Or(os.Getenv("KVORUM_LIBRDKAFKA_CONFIGS"), tunedLibrdkafka)},
		franzApplication, saramaApplication,
	}
	var names []string
	for _, a := range all {
		names = append(names, a.name)
	}
	names = envList(t, "KVORUM_CLIENTS", names...)
	return slices.DeleteFunc(all, func(a application) bool { return !slices.Contains(names, a.name) })
}

// measureApplications is like measure for applications whose coordinators are on the broker that fails. It also counts the errors that they receive.
func (b *testbed) measureApplications(applications []application, f fault, choice int, limit time.Duration) (outcome, map[string]int) {
	probes, victim := slices.Clone(b.load.probes[:cluster.TopicPartitions]), b.chooseTarget(f.active, choice).broker
	var errs errorCounts
	for _, a := range applications {
		in := a.newInstance(b, victim, &errs)
		a.start(b, in)
		probes = slices.AppendSeq(probes, maps.Values(in.probes))
	}
	b.applicationProbes = probes
	b.requireProgress(probes, 0)
	b.requireProgress(probes, franzMetadataMinAge)
	errs.take()
	return b.measure(f, choice, probes, limit), errs.take()
}

// errorCounts counts errors by their text. It is safe for concurrent use.
type errorCounts struct {
	mu     sync.Mutex
	counts map[string]int
}

func (e *errorCounts) add(text string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.counts == nil {
		e.counts = map[string]int{}
	}
	e.counts[text]++
}

// take returns the counts and resets them.
func (e *errorCounts) take() (counts map[string]int) {
	e.mu.Lock()
	defer e.mu.Unlock()
	counts, e.counts = e.counts, nil
	return counts
}

// application is a program that uses one client library.
type application struct {
	name, title    string
	configs        string // separated by spaces
	noTransactions bool
	topic          string // if set, a program writes and reads only this topic
	// start runs the application until the test ends.
	start func(*testbed, *instance)
}

func (a application) roles() []string {
	if a.noTransactions {
		return []string{producerRole, consumerRole}
	}
	return []string{producerRole, consumerRole, transactionRole}
}

// instance is a running application.
type instance struct {
	application
	group, transactionalID string
	probes                 map[string]*probe // by the line that reports a success
	errs                   *errorCounts
}

func (a application) newInstance(b *testbed, coordinator *machine, errs *errorCounts) *instance {
	in := &instance{
		application: a, probes: map[string]*probe{}, errs: errs,
		group: b.keyOn(coordinator, offsetsTopic, a.name).name, transactionalID: b.keyOn(coordinator, transactionsTopic, a.name).name,
	}
	for _, role := range a.roles() {
		topic := scratchTopic
		if role == consumerRole {
			topic = cluster.Topic
		}
		topic = cmp.Or(a.topic, topic)
		for i := range b.leaders.count(topic) {
			in.probes[fmt.Sprint(role, " ", i)] = &probe{kind: a.name + " " + role, partition: partition{topic, i}}
		}
	}
	return in
}

// onLine receives "ROLE N" for each record that was written to or read from partition N, and "error ROLE: TEXT" for each error.
func (in *instance) onLine(line string) {
	if p := in.probes[line]; p != nil {
		p.succeeded(time.Now())
	} else if text, ok := strings.CutPrefix(line, "error "); ok {
		in.errs.add(in.name + " " + text)
	}
}

// report is the equivalent of onLine for an application in the test's process.
func (in *instance) report(role string, partition int32, err error) {
	if err != nil {
		in.onLine(fmt.Sprintf("error %s: %v", role, err))
	} else {
		in.onLine(fmt.Sprint(role, " ", partition))
	}
}

// args returns the arguments of a program.
func (in *instance) args(b *testbed, security map[string]string) []string {
	output, input := cmp.Or(in.topic, scratchTopic), cmp.Or(in.topic, cluster.Topic)
	args := []string{output, fmt.Sprint(b.leaders.count(output)), input, in.group, in.transactionalID, "bootstrap.servers=" + strings.Join(b.Bootstrap(), ",")}
	for name, value := range security {
		args = append(args, name+"="+value)
	}
	return append(args, strings.Fields(in.configs)...)
}

func startJava(b *testbed, in *instance) {
	peer.Require(b.t, peer.V44).Follow(b.t, in.onLine, program("Application.java"), in.args(b, b.javaSecurity())...)
}

func startLibrdkafka(b *testbed, in *instance) {
	peer.Follow(b.t, in.onLine, peer.Python(b.t), append([]string{program("application.py")}, in.args(b, b.librdkafkaSecurity())...)...)
}

func program(name string) string { return testrepo.Path("integration/faults/failover/programs", name) }

// javaSecurity returns the TLS and SASL configs of the admin user, or nil if the cluster is unsecured.
func (b *testbed) javaSecurity() map[string]string {
	if b.deployment == nil {
		return nil
	}
	return b.deployment.Properties("admin.properties")
}

// librdkafkaSecurity is like javaSecurity, with the config names of librdkafka.
func (b *testbed) librdkafkaSecurity() map[string]string {
	java := b.javaSecurity()
	if java == nil {
		return nil
	}
	login, err := jaas.Parse(java["sasl.jaas.config"])
	b.NoError(err)
	return map[string]string{
		"security.protocol": java["security.protocol"], "ssl.ca.pem": java["ssl.truststore.certificates"],
		"sasl.mechanism": java["sasl.mechanism"], "sasl.username": login.Options["username"], "sasl.password": login.Options["password"],
	}
}
