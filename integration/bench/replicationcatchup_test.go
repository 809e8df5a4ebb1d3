package bench

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// catchUp measures how fast a restarted broker replicates the records that it missed. As a reference, it also measures how fast the kernel alone
// copies kvorum's segments over a loopback connection.
func (c *testCluster) catchUp(t *testing.T) {
	t.Helper()
	const topic = "missed"
	total := 2 * sizes.replicatedBytes
	createOn(t, c.clients[0], topic, 6, 3)
	c.awaitISR(t, topic)
	restarted := c.brokers[2]
	restarted.Kill()
	produceBytes(t, c.clients[0], topic, 1024, total)
	syncDisks()
	awaitIdleMachine(t)
	before := cpuSeconds(t, c.processes()[:2]...)
	started := time.Now()
	restarted.Start(t)
	restarted.WaitReady(t.Context(), t)
	c.awaitISR(t, topic)
	took := time.Since(started)
	cpu := cpuSeconds(t, c.processes()[:3]...) - before
	noteDuration(t, c.side, fmt.Sprintf("Cold start: restart of a broker that missed %d MiB, until it is in sync", total>>20), took)
	note(t, c.side, "Cold start: CPU time of the three brokers during that restart", cpu, fmt.Sprintf("%.1f s", cpu))
	if c.side == kvorum {
		syncDisks()
		bytes, took := copyLogs(t, c.brokers[0].DataDir(), topic)
		noteDuration(t, c.side, fmt.Sprintf("Reference: kernel copy of the same %d MiB over loopback", bytes>>20), took)
	}
	removeOn(t, c.clients[0], topic)
}

// copyLogs copies the segments of a topic sequentially through a TCP connection into new files, using sendfile and splice.
func copyLogs(t *testing.T, dataDir, topic string) (bytes int64, took time.Duration) {
	t.Helper()
	logs, err := filepath.Glob(filepath.Join(dataDir, topic+"-*", "*.log"))
	if err != nil || len(logs) == 0 {
		t.Fatalf("no segments of %s in %s: %v", topic, dataDir, err)
	}
	to, started := t.TempDir(), time.Now()
	for _, path := range logs {
		n, err := copyOver(path, filepath.Join(to, filepath.Base(filepath.Dir(path))))
		if err != nil {
			t.Fatal(err)
		}
		bytes += n
	}
	return bytes, time.Since(started)
}

func copyOver(from, to string) (int64, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return 0, err
	}
	defer l.Close()
	sent := make(chan error, 1)
	go func() { sent <- send(l.Addr().String(), from) }()
	conn, err := l.Accept()
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	f, err := os.OpenFile(to, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
	if err != nil {
		return 0, err
	}
	n, err := io.Copy(f, conn)
	return n, errors.Join(err, <-sent, f.Close())
}

func send(address, path string) error {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		return err
	}
	f, err := os.Open(path)
	if err != nil {
		return errors.Join(err, conn.Close())
	}
	_, err = io.Copy(conn, f)
	return errors.Join(err, f.Close(), conn.Close())
}
