package getstarted

import (
	"os/exec"
	"slices"
	"strings"
	"testing"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/manual"
	"kvorum/integration/kit/peer"
	"kvorum/internal/testtier"
)

// TestREADME starts the README's single-node cluster. It fails if the README gains a command that no test runs.
func TestREADME(t *testing.T) {
	t.Parallel()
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
	peer.Available(t, "the Java client", err)
	steps := readSteps(t, "docs/get-started/clients.md")
	i := slices.IndexFunc(steps, func(s step) bool { return s.Heading == "Secured cluster" })
	if i < 0 {
		t.Fatal(`the client page has no commands under the heading "Secured cluster"`)
	}
	return steps[:i], steps[i:]
}
