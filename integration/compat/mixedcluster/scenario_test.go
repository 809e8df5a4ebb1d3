//go:build processes

package mixedcluster

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/peer"
	"kvorum/integration/kit/printed"
	"kvorum/internal/testkit/testtier"
)

// update makes the test write the output for Apache Kafka's controllers to testdata.
var update = flag.Bool("update", false, "record the output for Apache Kafka's controllers in testdata")

// scenarioTimeout limits the wait for an asynchronous change, such as a reassignment or an ISR expansion.
const scenarioTimeout = 3 * time.Minute

// mixes lists the broker versions and the release version that the scenario runs with. Apache Kafka's controllers always run the latest of these
// releases, so that kvorum's responses are compared with a single release. Both implementations can lead 3.9 brokers.
var mixes = []struct {
	name    string
	release string
	brokers []peer.Version
}{
	{"4.3", "4.3-IV0", []peer.Version{peer.V43, peer.V43, peer.V43}},
	{"3.9", "3.9-IV0", []peer.Version{peer.V39, peer.V39, peer.V39}},
	{"mixed", "3.9-IV0", []peer.Version{peer.V39, peer.V43, peer.V43}},
}

// TestClientOutputMatchesApacheKafka runs the scenario on every mix of brokers with both controller implementations. The output for Apache Kafka's
// controllers is recorded, and the output for kvorum's controllers is compared with the recording. Apache Kafka's controllers run only with -update
// or KVORUM_APACHE=all, because six Apache Kafka processes that start concurrently on two cores occasionally fail to connect to each other in time.
func TestClientOutputMatchesApacheKafka(t *testing.T) {
	for _, impl := range []string{"apache", "kvorum"} {
		for _, mix := range mixes {
			t.Run(impl+"/"+mix.name, func(t *testing.T) {
				if impl == "apache" && !*update {
					testtier.Manual(t, "KVORUM_APACHE=all") // Other runs rely on the recording.
				}
				start := time.Now()
				s := &scenario{T: t, ctx: context.Background()}
				s.driver = peer.Require(t, slices.Max(mix.brokers)).StartDriver(t)
				properties := map[string]string{
					"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
					"super.users":           "User:ANONYMOUS",
				}
				controllers := maps.Clone(properties)
				controllers["broker.session.timeout.ms"] = "60000" // must outlast any machine pause, because leaders and ISRs are printed
				o := cluster.Options{Size: 3, ReleaseVersion: mix.release, Properties: controllers}
				if impl == "apache" {
					s.quorum = cluster.StartApache(s.ctx, t, peer.Require(t, peer.V43), s.driver, o)
				} else {
					s.quorum = cluster.StartKvorum(s.ctx, t, o)
				}
				var kits []*peer.Kit
				for _, v := range mix.brokers {
					kits = append(kits, peer.Require(t, v))
				}
				s.brokers = s.quorum.Brokers(s.ctx, t, s.driver, properties, kits...)
				for _, b := range s.brokers {
					s.bootstrap = append(s.bootstrap, b.Listener)
				}
				s.Clients = cluster.Connect(t, slices.Clone(s.bootstrap))
				t.Logf("the cluster is ready after %v", time.Since(start).Round(time.Millisecond))
				s.runSteps()
				s.compare(impl, filepath.Join("testdata", mix.name+".txt"))
			})
		}
	}
}

// scenario is one run of the test: a cluster, its clients, and the transcript.
type scenario struct {
	*testing.T
	*cluster.Clients
	ctx        context.Context
	driver     *peer.Driver
	quorum     *cluster.Quorum
	brokers    []*peer.Node
	bootstrap  []string // the running brokers
	transcript strings.Builder
}

// runSteps runs the steps in order. Each step depends on the earlier steps.
func (s *scenario) runSteps() {
	for _, step := range []struct {
		name string
		run  func(*scenario)
	}{
		{"quorum", (*scenario).stepQuorum},
		{"features", (*scenario).stepFeatures},
		{"create", (*scenario).stepCreate},
		{"clients", (*scenario).stepClients},
		{"configs", (*scenario).stepConfigs},
		{"acls", (*scenario).stepACLs},
		{"users and quotas", (*scenario).stepUsers},
		{"partitions", (*scenario).stepPartitions},
		{"reassign", (*scenario).stepReassign},
		{"elect", (*scenario).stepElect},
		{"a broker stops and comes back", (*scenario).stepBroker},
		{"delete", (*scenario).stepDelete},
	} {
		start := time.Now()
		fmt.Fprintf(&s.transcript, "=== %s\n", step.name)
		step.run(s)
		s.Logf("%s: %v", step.name, time.Since(start).Round(time.Millisecond))
	}
}

// compare compares the transcript with the recording from Apache Kafka, section by section.
func (s *scenario) compare(impl, file string) {
	s.Helper()
	got := s.transcript.String()
	if *update && impl == "apache" {
		s.NoError(os.MkdirAll(filepath.Dir(file), 0o755))
		s.NoError(os.WriteFile(file, []byte(got), 0o644))
		return
	}
	text, err := os.ReadFile(file)
	s.NoError(err)
	want := sections(string(text))
	for i, section := range sections(got) {
		recorded := "nothing"
		if i < len(want) {
			recorded = want[i]
		}
		if section != recorded {
			s.Errorf("output with %s controllers differs from %s (- missing, + extra):\n%s", impl, file, printed.Difference(recorded, section))
		}
	}
}

func sections(text string) []string { return strings.Split(text, "=== ")[1:] }

// printf adds a normalized line to the transcript.
func (s *scenario) printf(format string, args ...any) {
	fmt.Fprintf(&s.transcript, "%s\n", printed.Normalize(fmt.Sprintf(format, args...)))
}

// tool runs one of Apache Kafka's tools against the brokers and adds its output to the transcript.
func (s *scenario) tool(tool peer.Tool, args ...string) {
	s.Helper()
	s.toolBy(asPrinted, tool, s.withBootstrap(tool, args)...)
}

// toolACLs is like tool, for kafka-acls.
func (s *scenario) toolACLs(args ...string) {
	s.Helper()
	s.toolBy(printed.Resources, peer.ACLs, s.withBootstrap(peer.ACLs, args)...)
}

// toolSorted is like tool, for output whose lines can be in any order.
func (s *scenario) toolSorted(tool peer.Tool, args ...string) {
	s.Helper()
	s.toolBy(printed.Sorted, tool, s.withBootstrap(tool, args)...)
}

// withBootstrap inserts --bootstrap-server where the tool expects it: before the arguments or, for kafka-cluster, after the subcommand.
func (s *scenario) withBootstrap(tool peer.Tool, args []string) []string {
	first := 0
	if tool == peer.Cluster {
		first = 1
	}
	return slices.Insert(slices.Clone(args), first, "--bootstrap-server", strings.Join(s.bootstrap, ","))
}

// asPrinted returns the output unchanged.
func asPrinted(text string) string { return text }

// toolBy runs a tool and adds its arguments, output and exit status to the transcript. It passes the output through arrange first.
func (s *scenario) toolBy(arrange func(string) string, tool peer.Tool, args ...string) {
	s.Helper()
	out, err := s.driver.Tool(s.ctx, tool, args...)
	s.NoError(err)
	s.printf("$ %s %s", tool, strings.Join(args, " "))
	s.printf("%s", strings.TrimRight(arrange(out.Stdout), "\n"))
	if stderr := strings.TrimSpace(out.Stderr); stderr != "" || out.Exit != 0 {
		s.printf("exit %d, stderr: %s", out.Exit, stderr)
	}
}

// java runs a command of the Java client and adds the outcome to the transcript: "ok", or the exception.
func (s *scenario) java(op string, args peer.Args) {
	s.Helper()
	err := s.do(op, args, nil)
	outcome := "ok"
	var e *peer.JavaError
	if errors.As(err, &e) {
		outcome = e.Error()
	} else {
		s.NoError(err)
	}
	s.printf("java %s %s: %s", op, describe(args), outcome)
}

// do runs a command of the Java client and decodes its result into out.
func (s *scenario) do(op string, args peer.Args, out any) error {
	all := peer.Args{"bootstrap": strings.Join(s.bootstrap, ",")}
	for name, value := range args {
		all[name] = value
	}
	return s.driver.Do(s.ctx, op, all, out)
}

// describe formats a command's arguments, sorted by name.
func describe(args peer.Args) string {
	var out []string
	for name, value := range args {
		out = append(out, fmt.Sprintf("%s=%v", name, value))
	}
	slices.Sort(out)
	return strings.Join(out, " ")
}

// until polls until ready reports true.
func (s *scenario) until(what string, ready func() (bool, error)) {
	s.Helper()
	s.Eventually(what, func(context.Context) error {
		ok, err := ready()
		if err == nil && !ok {
			err = errors.New("the condition is false")
		}
		return err
	})
}
