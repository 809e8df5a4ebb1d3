//go:build processes

package dependencies

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/disk"
	"kvorum/internal/testkit/testoauth"
	"kvorum/internal/testkit/testtier"
)

// directory simulates the outages of a network file system, by covering a directory with a FUSE mount that has no server. It needs a mount namespace.
type directory struct {
	t      *testing.T
	path   string
	device *os.File // nil between outages
}

func newDirectory(t *testing.T) *directory {
	d := &directory{t: t, path: t.TempDir()}
	t.Cleanup(d.restore)
	return d
}

// hang makes every access block.
func (d *directory) hang() {
	device, err := os.OpenFile("/dev/fuse", os.O_RDWR, 0)
	testtier.Needs(d.t, "FUSE", err)
	// With default_permissions, a call blocks before it locks the directory. A node that waited for another node's lock could not exit.
	options := fmt.Sprintf("fd=%d,rootmode=40000,user_id=0,group_id=0,default_permissions", device.Fd())
	testtier.Needs(d.t, "FUSE mounts", syscall.Mount("stalled", d.path, "fuse", 0, options))
	d.device = device
}

// fail makes every access return an error.
func (d *directory) fail() {
	d.hang()
	d.device.Close()
}

func (d *directory) restore() {
	if d.device != nil {
		d.device.Close()
		d.device = nil
		must(d.t, syscall.Unmount(d.path, syscall.MNT_DETACH))
	}
}

// withFileProvider adds a config provider to properties, and returns the directory of its file and a placeholder for the text "s3cret-value".
func withFileProvider(t *testing.T, properties map[string]string) (dir *directory, placeholder string) {
	dir = newDirectory(t)
	file := filepath.Join(dir.path, "secrets.properties")
	must(t, os.WriteFile(file, []byte("password=s3cret-value\nbytes=2000000\n"), 0o600))
	properties["config.providers"], properties["config.providers.file.class"] = "file", "org.apache.kafka.common.config.provider.FileConfigProvider"
	return dir, "${file:" + file + ":password}"
}

func TestStaticConfigProviderOutage(t *testing.T) {
	if testtier.Soak(t); !disk.InMountNamespace(t) {
		return
	}
	properties := map[string]string{}
	dir, placeholder := withFileProvider(t, properties)
	properties["delegation.token.secret.key"] = placeholder
	d := startReference(t, properties)
	runOutages(t, d, dependency{
		fail: dir.fail, hang: dir.hang, restore: dir.restore, named: "delegation.token.secret.key from its config provider", failsStartup: true,
	})
}

// add copies a file into the directory, and returns its new path.
func (d *directory) add(name, source string) string {
	content, err := os.ReadFile(source)
	must(d.t, err)
	path := filepath.Join(d.path, name)
	must(d.t, os.WriteFile(path, content, 0o600))
	return path
}

func TestCertificateFileOutage(t *testing.T) {
	if testtier.Soak(t); !disk.InMountNamespace(t) {
		return
	}
	dir := newDirectory(t)
	d := cluster.FormatReference(t.Context(), t, cluster.Binary(t), nil)
	for _, n := range d.Nodes {
		for key, file := range d.On(n).Properties("server.properties") {
			if filepath.Ext(file) == ".pem" {
				n.AddProperties(t, map[string]string{key: dir.add(fmt.Sprint(n.ID, file), filepath.Join(n.Dir, file))})
			}
		}
	}
	d.Start(t.Context())
	runOutages(t, d, dependency{
		fail: dir.fail, hang: dir.hang, restore: dir.restore, named: dir.path, failsStartup: true, unaffected: commitsTransactions(t, d),
	})
}

func TestTokenFileOutage(t *testing.T) {
	if testtier.Soak(t); !disk.InMountNamespace(t) {
		return
	}
	dir, provider := newDirectory(t), testoauth.New(t, time.Hour)
	d := startWithOAuthBetweenNodes(t, provider, "file://"+dir.add("token", systemFile(t, provider.Sign(testoauth.Client, nil))))
	runOutages(t, d, dependency{
		fail: dir.fail, hang: dir.hang, restore: dir.restore, named: "cannot read its OAuth token", neededToStart: true, unaffected: commitsTransactions(t, d),
	})
}

func TestDynamicConfigProviderOutage(t *testing.T) {
	if testtier.Soak(t); !disk.InMountNamespace(t) {
		return
	}
	const key, entry = "listener.name.clients.plain.sasl.jaas.config", `org.apache.kafka.common.security.plain.PlainLoginModule required user_app="%s";`
	properties := map[string]string{"sasl.enabled.mechanisms": "SCRAM-SHA-256,SCRAM-SHA-512,PLAIN", key: fmt.Sprintf(entry, "replaced")}
	dir, placeholder := withFileProvider(t, properties)
	d := startReference(t, properties)
	for _, b := range d.Brokers {
		d.Must(t.Context(), fmt.Sprintf("kvorum cluster config set --broker %d '%s=%s' 'message.max.bytes=%s'",
			b.ID, key, fmt.Sprintf(entry, placeholder), strings.Replace(placeholder, ":password", ":bytes", 1)))
	}
	d.Must(t.Context(), "kvorum topic create large --partitions 3")
	producer := d.NewClient(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchMaxBytes(2e6), kgo.ProducerBatchCompression(kgo.NoCompression()))
	runOutages(t, d, dependency{
		fail: dir.fail, hang: dir.hang, restore: dir.restore, named: "cannot resolve the dynamic config " + key,
		use: func(ctx context.Context) error {
			err := authenticateEverywhere(ctx, d, plain.Auth{User: "app", Pass: "s3cret-value"}.AsMechanism())
			for p := int32(0); p < 3 && err == nil; p++ { // The record exceeds the default limit.
				err = producer.ProduceSync(ctx, &kgo.Record{Topic: "large", Partition: p, Value: make([]byte, 1.5e6)}).FirstErr()
			}
			return err
		},
	})
}

func TestAuditFileOutage(t *testing.T) {
	if testtier.Soak(t); !disk.InMountNamespace(t) {
		return
	}
	dir := newDirectory(t)
	d := cluster.FormatReference(t.Context(), t, cluster.Binary(t), nil)
	for _, n := range d.Nodes {
		n.AddProperties(t, map[string]string{"kvorum.audit.file": filepath.Join(dir.path, n.String())})
	}
	d.Start(t.Context())
	runOutages(t, d, dependency{fail: dir.fail, hang: dir.hang, restore: dir.restore, named: "cannot write to the audit file"})

	dir.hang()
	d.Must(t.Context(), "kvorum topic create audited")
	awaitHealthOutput(t.Context(), t, d, "cannot write to the audit file")
	d.ActiveController(t.Context()).Stop(t)
}

// logCollector reads the nodes' standard error from a named pipe.
type logCollector struct {
	t       *testing.T
	path    string
	pipe    *os.File
	reading sync.WaitGroup
}

// fail closes the pipe, so that a write raises SIGPIPE.
func (c *logCollector) fail() {
	c.pipe.Close()
	c.reading.Wait()
}

// hang stops reading and fills the pipe.
func (c *logCollector) hang() {
	must(c.t, c.pipe.SetReadDeadline(time.Now()))
	c.reading.Wait()
	must(c.t, c.pipe.SetWriteDeadline(time.Now().Add(time.Second)))
	if _, err := c.pipe.Write(make([]byte, 4<<20)); !errors.Is(err, os.ErrDeadlineExceeded) {
		c.t.Fatalf("the pipe is not full: %v", err)
	}
}

func (c *logCollector) restore() {
	pipe, err := os.OpenFile(c.path, os.O_RDWR, 0)
	must(c.t, err)
	c.fail()
	c.pipe = pipe
	c.reading.Go(func() { _, _ = io.Copy(io.Discard, pipe) })
}

func TestLogCollectorOutage(t *testing.T) {
	testtier.Soak(t)
	c := &logCollector{t: t, path: filepath.Join(t.TempDir(), "stderr")}
	must(t, syscall.Mkfifo(c.path, 0o600))
	c.restore()
	t.Cleanup(c.fail)
	d := cluster.FormatReference(t.Context(), t, cluster.Binary(t), nil)
	for _, n := range d.Nodes {
		n.Wrap = []string{"sh", "-c", `exec "$@" 3<>"$0" 2>"$0" 3<&-`, c.path} // Descriptor 3 lets the shell open a pipe that has no reader.
	}
	d.Start(t.Context())
	runOutages(t, d, dependency{fail: c.fail, hang: c.hang, restore: c.restore, named: "cannot write its log to standard error"})
}
