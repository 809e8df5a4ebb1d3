package peer

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"kvorum/integration/kit/process"
)

// ZooKeeper is a ZooKeeper server of the version that ships with Kafka 3.9.
type ZooKeeper struct {
	Kit     *Kit // must be V39; later releases do not include ZooKeeper
	Dir     string
	Address string   // client address, HOST:PORT
	Lines   string   // additional configuration lines
	Options []string // additional JVM options

	proc *process.Process
}

// String returns the server's name for failure messages.
func (z *ZooKeeper) String() string { return "zookeeper" }

// Start starts the server and waits until it serves requests.
func (z *ZooKeeper) Start(ctx context.Context, t testing.TB) {
	t.Helper()
	host, port, err := net.SplitHostPort(z.Address)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.MkdirAll(z.Dir, 0o755); err != nil {
		t.Fatal(err)
	}
	// A short tick lets a session expire soon after its broker is killed. maxSessionTimeout still allows clients to request long sessions.
	text := fmt.Sprintf("tickTime=500\nmaxSessionTimeout=60000\ndataDir=%s\nclientPort=%s\nclientPortAddress=%s\nadmin.enableServer=false\n"+
		"4lw.commands.whitelist=*\nmaxClientCnxns=0\n",
		filepath.Join(z.Dir, "data"), port, host) + z.Lines
	file := filepath.Join(z.Dir, "zookeeper.cfg")
	if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	z.proc = process.Start(t, process.Spec{
		Name: z.String(), Path: "java", Log: filepath.Join(z.Dir, "zookeeper.log"),
		Args: z.Kit.javaArgsWith(slices.Concat(z.Kit.nodeJVM(), z.Options), "org.apache.zookeeper.server.quorum.QuorumPeerMain", file),
	})
	WaitReady(ctx, t, z.String(), z.proc, z.checkReady)
}

// checkReady sends the command "srvr". ZooKeeper includes its mode in the response only if it is serving requests.
func (z *ZooKeeper) checkReady(ctx context.Context) error {
	response, err := z.Command(ctx, "srvr")
	if err == nil && !strings.Contains(response, "Mode: ") {
		err = fmt.Errorf("unexpected srvr response %q", response)
	}
	return err
}

// Command sends a four-letter command and returns the response.
func (z *ZooKeeper) Command(ctx context.Context, command string) (string, error) {
	conn, err := (&net.Dialer{Timeout: time.Second}).DialContext(ctx, "tcp", z.Address)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(5 * time.Second)); err != nil {
		return "", err
	}
	if _, err := io.WriteString(conn, command); err != nil {
		return "", err
	}
	response, err := io.ReadAll(io.LimitReader(conn, 1<<20))
	return string(response), err
}

// Stop stops the server with SIGTERM.
func (z *ZooKeeper) Stop(t testing.TB) {
	t.Helper()
	if err := z.proc.Stop(stopTimeout); err != nil && !strings.Contains(err.Error(), "143") {
		t.Errorf("stop %s: %v", z, err)
	}
}
