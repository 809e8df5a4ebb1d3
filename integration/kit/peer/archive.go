package peer

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"kvorum/integration/kit/loopback"
)

// archiveTimeout limits the run time of the node that generates an archive.
const archiveTimeout = 4 * time.Minute

// archive configures the JVMs of this release to map their classes from a class data sharing archive, as Apache Kafka's own image does. Loading and
// verifying thousands of classes is a large part of a node's startup time. The archive is created once per machine. It is optional: if it cannot be
// created, JVMs start without it. Benchmarks never use it.
func (k *Kit) archive(t testing.TB, driver string) error {
	if os.Getenv("KVORUM_BENCH") != "" {
		return nil
	}
	java, err := exec.LookPath("java")
	if err != nil {
		return err
	}
	program, err := os.Stat(java)
	if err != nil {
		return err
	}
	file := fmt.Sprintf("%s-%x.jsa", driver, program.ModTime().Unix()) // an archive is specific to one JVM build
	if _, err := os.Stat(file); err != nil {
		if err := k.writeArchive(t, file); err != nil {
			t.Logf("Apache Kafka %s will start slowly because its class archive could not be written: %v", k.Version, err)
			return nil
		}
	}
	// The JVM skips archive contents that do not match. Logging is disabled so that its warnings do not mix with a tool's output.
	k.small = append(slices.Clone(smallJVM), "-Xlog:disable", "-XX:SharedArchiveFile="+file)
	return nil
}

// writeArchive runs a node, its clients and a tool in one JVM, and archives the classes that the JVM loaded.
func (k *Kit) writeArchive(t testing.TB, file string) error {
	ctx, cancel := context.WithTimeout(t.Context(), archiveTimeout)
	defer cancel()
	dir, err := os.MkdirTemp(k.home, "part-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	part := filepath.Join(dir, "classes.jsa")
	d := k.startDriver(t, append(slices.Clone(smallJVM), "-Xlog:disable", "-XX:ArchiveClassesAtExit="+part))
	addresses := loopback.Addresses(t, 2)
	n := &Node{
		Kit: k, ID: 1, ClusterID: "AAAAAAAAAAAAAAAAAAAAAg", Dir: dir, Listener: addresses[0], Controller: addresses[1], Bootstrap: addresses[1:],
		Properties: map[string]string{"offsets.topic.replication.factor": "1"},
	}
	n.Configure(t)
	if out, err := d.Tool(ctx, Storage, "format", "-t", n.ClusterID, "-c", n.PropertiesFile(), "--standalone"); err != nil || out.Exit != 0 {
		return fmt.Errorf("format the node: %v: %v", err, out)
	}
	// The server runs until its JVM exits, so there is no reply to wait for.
	if err := d.send(Args{"op": "tool", "class": "kafka.Kafka", "args": []string{n.PropertiesFile()}}, make(chan reply, 1)); err != nil {
		return err
	}
	for ids, err := Brokers(ctx, n.Listener); err != nil || len(ids) == 0; ids, err = Brokers(ctx, n.Listener) {
		select {
		case <-d.jvm.Done():
			return fmt.Errorf("the node exited before it was ready: %v", err)
		case <-ctx.Done():
			return fmt.Errorf("the node is not ready after %v: %v", archiveTimeout, err)
		case <-time.After(50 * time.Millisecond):
		}
	}
	client := Args{"bootstrap": n.Listener, "topic": "classes", "prefix": "class", "group": "classes"}
	for _, op := range []string{"create-topic", "produce", "consume"} {
		if err := d.Do(ctx, op, client, nil); err != nil {
			return err
		}
	}
	d.jvm.Input.Close() // the JVM writes the archive and exits when its stdin is closed
	select {
	case <-d.jvm.Done():
		return os.Rename(part, file)
	case <-ctx.Done():
		return ctx.Err()
	}
}
