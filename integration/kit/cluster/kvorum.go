package cluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"kvorum/integration/kit/loopback"
	"kvorum/integration/kit/peer"
	"kvorum/integration/kit/process"
	"kvorum/internal/testkit/testrepo"
	"kvorum/internal/testkit/testtier"
)

// Node is a kvorum node. It also acts as a broker if it has a client listener. Set its fields before calling Format and Start.
type Node struct {
	ID         int32
	Binary     string // path of the kvorum binary; may be changed between restarts
	Dir        string // parent directory of the properties file, server log and data
	Address    string // the controller's Kafka listener
	Client     string // the broker's listener; empty for a controller-only node
	Properties map[string]string
	Wrap       []string // optional command prefix that runs the server
	// Arguments, if set, replace the arguments of the binary, which then runs in Dir.
	Arguments []string

	process.Service
}

// stopTimeout is how long a node may take to exit after SIGTERM.
const stopTimeout = time.Minute

// program is a binary that is built once per test run.
type program struct {
	once sync.Once
	path string
	err  error
}

var built, planted program

// Binary builds ./cmd/kvorum into the module's .cache directory, once per test binary, and returns its path. If KVORUM_BINARY is set, Binary returns
// that path instead.
func Binary(t testing.TB) string {
	t.Helper()
	testtier.Default(t)
	if path := os.Getenv("KVORUM_BINARY"); path != "" {
		return path
	}
	return built.build(t, "kvorum")
}

// PlantedBinary is like Binary, but builds with the planted tag. That binary can enable a planted bug and simulate a disk that loses unsynced writes.
// KVORUM_BINARY_PLANTED selects a prebuilt binary.
func PlantedBinary(t testing.TB) string {
	t.Helper()
	testtier.Default(t)
	if path := os.Getenv("KVORUM_BINARY_PLANTED"); path != "" {
		return path
	}
	return planted.build(t, "kvorum-planted", "-tags", "planted")
}

func (p *program) build(t testing.TB, name string, flags ...string) string {
	t.Helper()
	p.once.Do(func() { p.path, p.err = build(name, flags...) })
	if p.err != nil {
		t.Fatal(p.err)
	}
	return p.path
}

// build runs go build under a file lock, because the test suites of two packages may build concurrently. The binary is replaced atomically, and only
// if it changed, because another suite may start nodes from it at any time.
func build(name string, flags ...string) (string, error) {
	path := testrepo.Path(".cache", "integration", name)
	lock, err := lockPath(path)
	if err != nil {
		return "", err
	}
	defer lock.Close()
	fresh := path + ".fresh" // kept so that go can skip relinking
	cmd := exec.Command("go", slices.Concat([]string{"build"}, flags, []string{"-o", fresh, "./cmd/kvorum"})...)
	cmd.Dir = testrepo.Path()
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build ./cmd/kvorum: %w\n%s", err, out)
	}
	return path, replace(path, fresh)
}

// lockPath waits until no other test process works on the path. Closing the file releases the lock.
func lockPath(path string) (*os.File, error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return nil, err
	}
	lock, err := os.OpenFile(path+".lock", os.O_CREATE|os.O_RDWR, 0o644)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		return nil, errors.Join(fmt.Errorf("lock %s: %w", lock.Name(), err), lock.Close())
	}
	return lock, nil
}

// replace atomically replaces the file at path with the contents of fresh, unless they are already equal.
func replace(path, fresh string) error {
	want, err := os.ReadFile(fresh)
	if err != nil {
		return err
	}
	if have, err := os.ReadFile(path); err == nil && bytes.Equal(have, want) {
		return nil
	}
	if err := os.WriteFile(path+".new", want, 0o755); err != nil {
		return err
	}
	return os.Rename(path+".new", path)
}

// StartKvorum formats and starts a quorum of kvorum controllers.
func StartKvorum(ctx context.Context, t testing.TB, o Options) *Quorum {
	t.Helper()
	q := FormatKvorum(ctx, t, o)
	q.Start(ctx, t)
	return q
}

// FormatKvorum formats a quorum of kvorum controllers.
func FormatKvorum(ctx context.Context, t testing.TB, o Options) *Quorum {
	t.Helper()
	return formatKvorum(ctx, t, o, func(int, map[string]string) string { return "" })
}

// compatibleRelease is the latest release version supported by all brokers in peer.Versions and by earlier kvorum commits. Single nodes use kvorum's
// default instead.
const compatibleRelease = "4.3"

// latestRelease, as Options.ReleaseVersion, selects the default of storage format.
const latestRelease = "latest"

// formatKvorum formats a quorum. change may modify each node's properties and returns the address of the node's client listener, if any.
func formatKvorum(ctx context.Context, t testing.TB, o Options, change func(i int, properties map[string]string) (client string)) *Quorum {
	t.Helper()
	binary := o.Binary
	if binary == "" {
		binary = Binary(t)
	}
	q, initial := plan(t, o)
	dir := o.Dir
	if dir == "" {
		dir = t.TempDir()
	}
	raft := o.addresses(t, 0, o.Size, raftPort)
	var secured map[string]string
	if o.Places != nil {
		var hosts []string
		for _, p := range o.Places[:o.Size] {
			hosts = append(hosts, p.Host)
		}
		secured = RaftTLS(t, dir, 365*24*time.Hour, hosts...)
	}
	var voters []string
	for i, address := range raft {
		voters = append(voters, fmt.Sprintf("%d@%s", o.id(i), address))
	}
	for i, address := range q.Addresses {
		p := map[string]string{
			"process.roles":                       "controller",
			"node.id":                             fmt.Sprint(o.id(i)),
			"controller.quorum.bootstrap.servers": strings.Join(q.Addresses, ","),
			"listeners":                           "CONTROLLER://" + address,
			"advertised.listeners":                "CONTROLLER://" + address,
			"controller.listener.names":           "CONTROLLER",
			"kvorum.raft.listener":                raft[i],
			"kvorum.raft.voters":                  strings.Join(voters, ","),
		}
		if !o.DefaultReplication {
			p["default.replication.factor"], p["min.insync.replicas"] = "1", "1"
		}
		maps.Copy(p, secured)
		maps.Copy(p, o.Properties)
		client := change(i, p)
		n := &Node{ID: o.id(i), Binary: binary, Dir: filepath.Join(dir, fmt.Sprintf("controller-%d", i+1)), Address: address, Client: client,
			Properties: p, Wrap: o.wrap(i)}
		release := o.ReleaseVersion
		if release == latestRelease {
			release = ""
		} else if release == "" && p["zookeeper.metadata.migration.enable"] != "true" {
			release = compatibleRelease
		}
		n.Format(ctx, t, q.ClusterID, "--initial-controllers", initial, "--release-version", release, "--add-scram", o.Scram)
		q.Controllers = append(q.Controllers, n)
	}
	return q
}

// String returns the node's name for failure messages.
func (n *Node) String() string { return fmt.Sprintf("kvorum-node-%d", n.ID) }

// DataDir returns the node's log directory, unless Properties sets log.dirs.
func (n *Node) DataDir() string { return filepath.Join(n.Dir, "data") }

// PropertiesFile returns the path of the node's server.properties.
func (n *Node) PropertiesFile() string { return filepath.Join(n.Dir, "server.properties") }

// Format writes server.properties and runs `kvorum storage format`. The options are flag and value pairs. A pair with an empty value is omitted,
// except for "--standalone" and "--no-initial-controllers", which take no value.
func (n *Node) Format(ctx context.Context, t testing.TB, clusterID string, options ...string) {
	t.Helper()
	n.writeProperties(t, n.Properties)
	args := []string{"storage", "format", "-t", clusterID, "-c", n.PropertiesFile()}
	for pair := range slices.Chunk(options, 2) {
		switch {
		case pair[0] == "--standalone", pair[0] == "--no-initial-controllers":
			args = append(args, pair[0])
		case pair[1] != "":
			args = append(args, pair...)
		}
	}
	if out, err := exec.CommandContext(ctx, n.Binary, args...).CombinedOutput(); err != nil {
		t.Fatalf("format %s: %v\n%s", n, err, out)
	}
}

// writeProperties creates server.properties. The log directory is DataDir, unless the properties set log.dirs.
func (n *Node) writeProperties(t testing.TB, properties map[string]string) {
	t.Helper()
	var text []byte
	if properties["log.dirs"] == "" {
		text = fmt.Appendf(nil, "log.dirs=%s\n", n.DataDir())
	}
	if err := errors.Join(os.MkdirAll(n.Dir, 0o755), os.WriteFile(n.PropertiesFile(), text, 0o644)); err != nil {
		t.Fatal(err)
	}
	n.AddProperties(t, properties)
}

// AddProperties appends configs to the server.properties of a formatted node. They override earlier values, and take effect at the next start.
func (n *Node) AddProperties(t testing.TB, properties map[string]string) {
	t.Helper()
	text, err := os.ReadFile(n.PropertiesFile())
	if err != nil {
		t.Fatal(err)
	}
	for _, key := range slices.Sorted(maps.Keys(properties)) {
		text = fmt.Appendf(text, "%s=%s\n", key, properties[key])
	}
	if err := os.WriteFile(n.PropertiesFile(), text, 0o644); err != nil {
		t.Fatal(err)
	}
}

// EnableMetrics gives a formatted node an HTTP listener for metrics and health checks, and returns its address.
func (n *Node) EnableMetrics(t testing.TB) (address string) {
	t.Helper()
	address = loopback.Address(t)
	n.AddProperties(t, map[string]string{"kvorum.metrics.listener": address})
	return address
}

// Start starts `kvorum server`. Use WaitReady to wait until it serves requests.
func (n *Node) Start(t testing.TB) {
	t.Helper()
	arguments, dir := []string{"server", "--config", n.PropertiesFile()}, ""
	if n.Arguments != nil {
		arguments, dir = n.Arguments, n.Dir
	}
	command := slices.Concat(n.Wrap, []string{n.Binary}, arguments)
	n.Launch(t, process.Spec{
		Name: n.String(), Path: command[0], Log: filepath.Join(n.Dir, "server.log"), Args: command[1:], Dir: dir,
	})
}

// WaitReady waits until a controller-only node responds to DescribeQuorum, or until a broker lists itself in its Metadata response.
func (n *Node) WaitReady(ctx context.Context, t testing.TB) {
	t.Helper()
	peer.WaitReady(ctx, t, n.String(), n.Process(), peer.Serves(n.ID, n.Client, n.Address))
}

// AwaitSnapshot waits until the node writes its next metadata snapshot.
func (n *Node) AwaitSnapshot(ctx context.Context, t testing.TB) {
	t.Helper()
	count := func() int {
		files, err := filepath.Glob(filepath.Join(n.DataDir(), "__cluster_metadata-0", "*.checkpoint"))
		if err != nil {
			t.Fatal(err)
		}
		return len(files)
	}
	before := count()
	err := Until(ctx, commandTimeout, func(context.Context) error {
		if count() == before {
			return fmt.Errorf("%s has written no new snapshot", n)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// Stop stops the node with SIGTERM. The test fails unless the node exits with status 0.
func (n *Node) Stop(t testing.TB) {
	t.Helper()
	if err := n.Process().Stop(stopTimeout); err != nil {
		t.Errorf("stop %s: %v", n, err)
	}
}

// Bootstrap returns the client listener of each broker.
func Bootstrap(brokers []*Node) (addresses []string) {
	for _, b := range brokers {
		addresses = append(addresses, b.Client)
	}
	return addresses
}

// Logged counts the occurrences of text in the logs of started nodes.
func Logged(t testing.TB, text string, nodes ...*Node) (count int) {
	t.Helper()
	for _, n := range nodes {
		log, err := os.ReadFile(n.Process().Log())
		if err != nil {
			t.Fatal(err)
		}
		count += bytes.Count(log, []byte(text))
	}
	return count
}
