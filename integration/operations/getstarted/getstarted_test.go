package getstarted

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/manual"
	"kvorum/internal/testkit/testtier"
)

// TestREADME is the end-to-end test of the default tier. It builds both of the README's clusters with the README's commands.
func TestREADME(t *testing.T) {
	testtier.Default(t)
	t.Parallel()
	t.Run("single node", startSingleNode)
	t.Run("three nodes", surviveANodeFailure)
}

// surviveANodeFailure checks that the three-node cluster keeps its records and accepts new ones after a node is killed, and heals when the node returns.
func surviveANodeFailure(t *testing.T) {
	ctx := t.Context()
	d := cluster.StartReference(ctx, t)
	var want []string
	produceToEachPartition := func(value string) {
		for partition := range 6 {
			want = append(want, fmt.Sprint(value, partition))
			d.Must(ctx, fmt.Sprintf("echo %s%d | kvorum topic produce %s --partition %[2]d", value, partition, cluster.Topic))
		}
	}
	produceToEachPartition("before")
	d.Nodes[0].Kill()
	produceToEachPartition("after")
	d.Nodes[0].Start(t)
	d.AwaitHealthy(ctx)
	got := strings.Fields(d.Must(ctx, "kvorum topic consume "+cluster.Topic+" -o :end -f '%v\\n'"))
	slices.Sort(got)
	if slices.Sort(want); !slices.Equal(got, want) {
		t.Errorf("consumed %q, want %q", got, want)
	}
}

// startSingleNode fails if the README gains a command that no test runs.
func startSingleNode(t *testing.T) {
	term, started := newTerminal(t), false
	for _, block := range manual.Read(t, "README.md") {
		if block.Heading == "Three-node cluster" { // cluster.StartReference runs this section.
			continue
		}
		for _, c := range block.Commands {
			switch c.Line {
			case "go test ./...": // .ci/run runs this command, which includes this test.
			case "go run ./cmd/kvorum dev":
				term.startDev(strings.Replace(c.Line, "go run ./cmd/kvorum", "./kvorum", 1))
				started = true
			default:
				t.Errorf("no test runs the README's command %q", c.Line)
			}
		}
	}
	if !started {
		t.Error("the README has no command that starts a single-node cluster")
	}
	term.interrupt()
}

func TestQuickStart(t *testing.T) {
	t.Parallel()
	term := newTerminal(t)
	for _, s := range readSteps(t, "docs/get-started/quickstart.md") {
		term.follow(s)
	}
	term.interrupt()
}

func TestClientsOnLocalCluster(t *testing.T) {
	t.Parallel()
	local, _ := clientSteps(t)
	term := newTerminal(t)
	for _, s := range local {
		term.follow(s)
	}
	term.interrupt()
}

// TestClientsOnSecuredCluster runs the same programs with the page's client properties, against the README's three-node cluster.
func TestClientsOnSecuredCluster(t *testing.T) {
	t.Parallel()
	local, secured := clientSteps(t)
	term := &terminal{Shell: cluster.StartReference(t.Context(), t).Shell, t: t}
	for _, s := range local {
		term.prepare(s)
	}
	for _, s := range secured {
		term.follow(s)
	}
}

// clientSteps returns the steps of the client page for each cluster. The test is skipped unless peers are enabled.
func clientSteps(t *testing.T) (local, secured []step) {
	t.Helper()
	testtier.Peers(t)
	_, err := exec.LookPath("javac") // Running a source file requires a JDK.
	testtier.Needs(t, "the Java client", err)
	steps := readSteps(t, "docs/get-started/clients.md")
	i := slices.IndexFunc(steps, func(s step) bool { return s.Heading == "Secured cluster" })
	if i < 0 {
		t.Fatal(`the client page has no commands under the heading "Secured cluster"`)
	}
	return steps[:i], steps[i:]
}
