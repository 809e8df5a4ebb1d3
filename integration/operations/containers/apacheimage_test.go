//go:build processes

package containers

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/process"
)

// TestComposeFilesForApacheKafkaImage runs typical Compose files written for Apache Kafka's image. Each service must either start serving or exit with an
// error that names the unsupported variable.
func TestComposeFilesForApacheKafkaImage(t *testing.T) {
	files, err := filepath.Glob("testdata/*.yml")
	if err != nil || len(files) == 0 {
		t.Fatalf("no Compose files found: %v", err)
	}
	for _, path := range files {
		t.Run(strings.TrimSuffix(filepath.Base(path), ".yml"), func(t *testing.T) {
			t.Parallel()
			f := readFixture(t, path)
			network := connectServices(t, f.Hosts())
			nodes := make(map[string]*process.Process)
			for host, service := range f.Services {
				nodes[host] = network.Start(t, host, service)
			}
			for host, want := range f.Outcome {
				if want != "serves" {
					expectExit(t, nodes[host], host, want)
					continue
				}
				awaitLog(t, nodes[host], host, "msg=serving")
				if f.Services[host].Environment["KAFKA_PROCESS_ROLES"] != "controller" {
					checkRoundTrip(t, network.Address(host, "9092"))
				}
			}
		})
	}
}

// serviceTimeout is generous because the test machine may be busy.
const serviceTimeout = time.Minute

// expectExit waits until a node exits and checks that its log contains want.
func expectExit(t *testing.T, p *process.Process, host, want string) {
	t.Helper()
	select {
	case <-p.Done():
	case <-time.After(serviceTimeout):
		t.Fatalf("%s is still running, want an exit with %q", host, want)
	}
	if output := logOf(t, p); !strings.Contains(output, want) {
		t.Errorf("the log of %s does not contain %q:\n%s", host, want, output)
	}
}

func logOf(t *testing.T, p *process.Process) string {
	t.Helper()
	output, err := os.ReadFile(p.Log())
	if err != nil {
		t.Fatal(err)
	}
	return string(output)
}

func awaitLog(t *testing.T, p *process.Process, host, want string) {
	t.Helper()
	for deadline := time.Now().Add(serviceTimeout); !strings.Contains(logOf(t, p), want); time.Sleep(50 * time.Millisecond) {
		if !p.Running() || time.Now().After(deadline) {
			t.Fatalf("%s did not start serving:\n%s", host, logOf(t, p))
		}
	}
}

// checkRoundTrip produces a record to a broker and consumes it.
func checkRoundTrip(t *testing.T, broker string) {
	t.Helper()
	kvorum(t, "", "topic", "create", "orders", "--replicas", "1", "-b", broker)
	kvorum(t, "one order\n", "topic", "produce", "orders", "-b", broker)
	if got := kvorum(t, "", "topic", "consume", "orders", "-n", "1", "-b", broker); !strings.Contains(got, "one order") {
		t.Errorf("consumed from %s: got %q, want the produced record", broker, got)
	}
}

// kvorum runs a kvorum command and fails the test if the command fails.
func kvorum(t *testing.T, input string, words ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), cluster.Binary(t), words...)
	cmd.Env = []string{"XDG_CONFIG_HOME=" + t.TempDir()}
	cmd.Stdin = strings.NewReader(input)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("kvorum %s: %v: %s", strings.Join(words, " "), err, out)
	}
	return string(out)
}
