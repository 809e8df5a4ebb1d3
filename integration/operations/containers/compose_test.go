//go:build processes

package containers

import (
	"os"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"kvorum/internal/testkit/testrepo"
)

// composeFile is the subset of a Compose file that these tests use.
type composeFile struct {
	Services map[string]struct {
		Command     []string
		Environment map[string]string
		Healthcheck struct{ Test []string }
	}
}

// TestCompose checks that the three nodes of the Compose file form a cluster regardless of start order, and keep their records after all of them
// restart with new addresses.
func TestCompose(t *testing.T) {
	m, nodes := startCompose(t, 6)
	m.produceOrder(nodes[0])
	for _, c := range nodes {
		m.stop(c)
	}
	m.assignAddresses(nodes...)
	for _, c := range nodes {
		m.start(c)
	}
	m.until(nodes[2], "cluster", "health")
	m.checkOrder(nodes[2])
}

// TestLostVolume checks that a node with a lost volume formats its storage and rejoins the quorum.
func TestLostVolume(t *testing.T) {
	m, nodes := startCompose(t, 3)
	m.produceOrder(nodes[0])
	lost := nodes[0]
	m.stop(lost)
	volume := m.path(lost, lost.environment["KAFKA_LOG_DIRS"])
	if err := os.RemoveAll(volume); err != nil {
		t.Fatal(err)
	}
	m.start(lost)
	m.until(lost, "cluster", "health")
	m.checkOrder(lost)
}

// startCompose starts the nodes of the Compose file and waits until the cluster is healthy.
func startCompose(t *testing.T, starts int) (*machine, []container) {
	t.Helper()
	text, err := os.ReadFile(testrepo.Path("deploy/compose/compose.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	var f composeFile
	if err := yaml.Unmarshal(text, &f); err != nil {
		t.Fatal(err)
	}
	m := newMachine(t, starts)
	var nodes []container
	for _, name := range []string{"kvorum-3", "kvorum-1", "kvorum-2"} {
		s := f.Services[name]
		for variable, value := range s.Environment {
			if strings.HasPrefix(value, "${CLUSTER_ID:") {
				s.Environment[variable] = "hG3xW7bqRkKq2m0yN5vUsA"
			}
		}
		nodes = append(nodes, container{name: name, args: s.Command, environment: s.Environment})
	}
	m.issueCertificate(nodes...)
	m.assignAddresses(nodes...)
	for _, c := range nodes {
		m.start(c)
	}
	for _, c := range nodes {
		m.until(c, f.Services[c.name].Healthcheck.Test[2:]...)
		m.until(c, "cluster", "health")
	}
	return m, nodes
}
