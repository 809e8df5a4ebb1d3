//go:build processes

package responses

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/peer"
	"kvorum/internal/testkit/testtier"
)

// update makes the tests write Apache Kafka's responses to testdata.
var update = flag.Bool("update", false, "record Apache Kafka's responses in testdata")

// scenario is a sequence of requests that is sent to both an Apache Kafka node and a kvorum node.
type scenario struct {
	properties  map[string]string
	directories int               // number of log.dirs; the transcript calls them <dir>, <dir 2> and so on
	run         func(*recorder)   // sends the requests; the log directories are in recorder.dirs
	logins      bool              // whether the node also has a SASL listener; see recorder.as
	version     peer.Version      // Apache Kafka version; "" means 4.3.1
	golden      string            // path of Apache Kafka's recorded responses
	differences map[string]string // known differences; see the variable differences
	// attempts is the maximum number of kvorum nodes to try until one matches the recording. A scenario needs more than one if its responses depend on
	// the order of topic IDs, which are random. Zero means one attempt.
	attempts int
}

// TestResponsesMatchApacheKafka compares a kvorum node's responses with Apache Kafka's recorded responses. With -update or KVORUM_APACHE=all, it also
// runs the scenario against Apache Kafka.
func TestResponsesMatchApacheKafka(t *testing.T) {
	scenario{
		properties: map[string]string{
			"auto.create.topics.enable": "true", "num.partitions": "2", "log.message.timestamp.before.max.ms": "9223372036854775807",
			"offsets.topic.num.partitions": "4", "transaction.state.log.num.partitions": "4",
		},
		directories: 1, run: (*recorder).allAPIs, version: peer.V44, golden: "testdata/apache-4.4.0-all.txt", differences: differences,
	}.compare(t)
}

func (s scenario) compare(t *testing.T) {
	ctx := context.Background()
	t.Run("apache", func(t *testing.T) {
		if !*update {
			testtier.Manual(t, "KVORUM_APACHE=all") // Other runs rely on the recording.
		}
		kit := peer.Require(t, cmp.Or(s.version, peer.V43))
		transcript := s.record(ctx, t, func(p map[string]string) *cluster.Single {
			return cluster.FormatSingleApache(ctx, t, kit, kit.StartDriver(t), p)
		})
		if *update {
			if err := os.WriteFile(s.golden, []byte(transcript), 0o644); err != nil {
				t.Fatal(err)
			}
			return
		}
		compare(t, s.golden, withFlushDefault(transcript), nil)
	})
	t.Run("kvorum", func(t *testing.T) {
		for attempt := 1; ; attempt++ {
			transcript := s.record(ctx, t, func(p map[string]string) *cluster.Single { return cluster.FormatSingleKvorum(ctx, t, p) })
			if attempt >= s.attempts || len(mismatches(t, s.golden, transcript, s.differences)) == 0 {
				compare(t, s.golden, transcript, s.differences)
				return
			}
		}
	})
}

// record starts a node, runs the scenario against it, and returns the transcript.
func (s scenario) record(ctx context.Context, t *testing.T, format func(map[string]string) *cluster.Single) string {
	t.Helper()
	a := &recorder{T: t, seen: map[string]bool{}}
	for i := range s.directories {
		dir, placeholder := filepath.Join(t.TempDir(), "data"), "<dir>"
		if i > 0 {
			placeholder = fmt.Sprintf("<dir %d>", i+1)
		}
		a.dirs, a.hide = append(a.dirs, dir), append(a.hide, strconv.Quote(dir), placeholder)
	}
	properties := maps.Clone(s.properties)
	properties["log.dirs"] = strings.Join(a.dirs, ",")
	node := format(properties)
	if s.logins {
		protocol := "SASL_PLAINTEXT"
		if properties["ssl.keystore.location"] != "" {
			protocol = "SASL_SSL"
		}
		a.login = addSASLListener(t, node, protocol)
		a.hideListener(a.login)
	}
	node.StartReady(ctx, t)
	a.address, a.controller = node.Bootstrap, node.ControllerListener
	a.hideListener(a.address)
	a.hideListener(a.controller)
	a.hide = append(a.hide, node.ClusterID, "<cluster>")
	s.run(a)
	if a.conn != nil {
		a.conn.Close()
	}
	return a.transcript.String()
}

// compare compares a transcript with the golden file, response by response. The map known lists the responses that may differ, with the reason. An
// entry for a response that no longer differs must be removed.
func compare(t *testing.T, golden, transcript string, known map[string]string) {
	t.Helper()
	for _, problem := range mismatches(t, golden, transcript, known) {
		t.Error(problem)
	}
}

// mismatches returns the problems that compare reports.
func mismatches(t *testing.T, golden, transcript string, known map[string]string) (problems []string) {
	t.Helper()
	recorded, err := os.ReadFile(golden)
	if err != nil {
		t.Fatal(err)
	}
	want, got := parseTranscript(withFlushDefault(string(recorded))), parseTranscript(transcript)
	for name, text := range want {
		why := reason(known, name)
		switch {
		case got[name] == text && why != "" && known[name] != "":
			problems = append(problems, name+" no longer differs: remove it from the known differences")
		case got[name] != text && why == "":
			problems = append(problems, name+"\n"+difference(text, got[name]))
		}
		delete(got, name)
	}
	for name := range got {
		problems = append(problems, name+" is missing from the recording")
	}
	return problems
}

// reason returns why a response is known to differ. It looks for an entry for the specific API version first, and then for an entry that covers all
// versions of the step.
func reason(known map[string]string, name string) string {
	step, _, _ := strings.Cut(name, ", v")
	if why := known[name]; why != "" {
		return why
	}
	return known[step]
}

func parseTranscript(text string) map[string]string {
	out := map[string]string{}
	for _, part := range strings.Split(text, "# ")[1:] {
		name, response, _ := strings.Cut(part, "\n")
		out[name] = response
	}
	return out
}

// difference formats both responses, starting at the first line that differs.
func difference(want, got string) string {
	w, g := strings.Split(want, "\n"), strings.Split(got, "\n")
	i := 0
	for i < len(w) && i < len(g) && w[i] == g[i] {
		i++
	}
	show := func(lines []string) string {
		return strings.Join(lines[min(i, len(lines)):min(i+12, len(lines))], "\n")
	}
	return fmt.Sprintf("line %d, Apache Kafka:\n%s\nkvorum:\n%s", i+1, show(w), show(g))
}
