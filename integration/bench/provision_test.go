//go:build processes

package bench

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/figures"
	"kvorum/internal/testkit/testtier"
)

// server is a node whose resource usage is measured.
type server interface {
	running
	DataDir() string
}

// usage is the mean resource usage of several nodes with the same role.
type usage struct {
	resident, disk, descriptors float64 // RSS in bytes, disk space in bytes, open file descriptors
	cpu                         float64 // CPU seconds since startup
}

func usageOf[S server](t *testing.T, nodes []S) (n usage) {
	t.Helper()
	for _, s := range nodes {
		pid := s.Process().PID()
		open, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", pid))
		testtier.Needs(t, "/proc, for the file descriptors of a process", err)
		n.resident += float64(s.Process().ResidentBytes())
		n.descriptors += float64(len(open))
		n.disk += allocated(t, filepath.Dir(s.DataDir()))
		n.cpu += cpuSeconds(t, s)
	}
	of := float64(len(nodes))
	return usage{n.resident / of, n.disk / of, n.descriptors / of, n.cpu / of}
}

// allocated returns the disk space that the files under dir occupy, excluding holes.
func allocated(t *testing.T, dir string) (bytes float64) {
	t.Helper()
	err := filepath.WalkDir(dir, func(_ string, e fs.DirEntry, err error) error {
		if err == nil {
			var info fs.FileInfo
			if info, err = e.Info(); err == nil {
				bytes += float64(allocatedOf(info))
			}
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil // deleted during the walk
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return bytes
}

// notePerRole records the same measurement for a controller and for a broker.
func notePerRole(t *testing.T, row, format string, controller, broker float64) {
	t.Helper()
	figures.Record(t, figures.Figure{Row: row, Column: "Controller", Text: fmt.Sprintf(format, controller)})
	figures.Record(t, figures.Figure{Row: row, Column: "Broker", Text: fmt.Sprintf(format, broker)})
}

// TestProvision measures the resources that three controllers and three brokers use per partition and per byte of traffic, with replication factor 3.
func TestProvision(t *testing.T) {
	testtier.Soak(t, "KVORUM_BENCH")
	c := formatSix(t, kvorum)
	c.start(t)
	var controllers, brokers []server
	for _, n := range c.quorum.Controllers {
		controllers = append(controllers, n.(*cluster.Node))
	}
	for _, n := range c.brokers {
		brokers = append(brokers, n)
	}
	time.Sleep(sizes.idle)
	c0, b0 := usageOf(t, controllers), usageOf(t, brokers)
	const mib = 1 << 20
	notePerRole(t, "RSS without topics", "%.0f MiB", c0.resident/mib, b0.resident/mib)
	notePerRole(t, "File descriptors without topics", "%.0f", c0.descriptors, b0.descriptors)

	n := sizes.provisionPartitions
	for i := range n / 1000 {
		topic := fmt.Sprintf("many-%d", i)
		createOn(t, c.clients[0], topic, 1000, 3)
		c.awaitISR(t, topic)
		writeEach(t, c.clients[0], topic, 1000)
	}
	time.Sleep(sizes.idle)
	c1, b1 := usageOf(t, controllers), usageOf(t, brokers)
	time.Sleep(sizes.idle)
	c2, b2 := usageOf(t, controllers), usageOf(t, brokers)
	per := float64(n) / 1000
	notePerRole(t, "RSS per 1,000 partitions", "%.1f MiB", (c1.resident-c0.resident)/mib/per, (b1.resident-b0.resident)/mib/per)
	notePerRole(t, "File descriptors per 1,000 partitions", "%.0f", (c1.descriptors-c0.descriptors)/per, (b1.descriptors-b0.descriptors)/per)
	notePerRole(t, "Disk space per 1,000 partitions with one record each", "%.2f MiB", (c1.disk-c0.disk)/mib/per, (b1.disk-b0.disk)/mib/per)
	notePerRole(t, "CPU per 1,000 idle partitions", "%.4f cores", (c2.cpu-c1.cpu)/sizes.idle.Seconds()/per,
		(b2.cpu-b1.cpu)/sizes.idle.Seconds()/per)

	createOn(t, c.clients[0], "bytes", 6, 3)
	c.awaitISR(t, "bytes")
	const record = 1024
	mb := float64(sizes.replicatedBytes) / 1e6
	c3, b3 := usageOf(t, controllers), usageOf(t, brokers)
	produceBytes(t, c.clients[0], "bytes", record, sizes.replicatedBytes)
	c4, b4 := usageOf(t, controllers), usageOf(t, brokers)
	consumeBytes(t, c.clients[0], "bytes", sizes.replicatedBytes/record)
	c5, b5 := usageOf(t, controllers), usageOf(t, brokers)
	notePerRole(t, "CPU per 100 MB/s produced to the cluster", "%.3f cores", 100*(c4.cpu-c3.cpu)/mb,
		100*(b4.cpu-b3.cpu)/mb)
	notePerRole(t, "CPU per 100 MB/s consumed from the cluster", "%.3f cores", 100*(c5.cpu-c4.cpu)/mb, 100*(b5.cpu-b4.cpu)/mb)
	notePerRole(t, "Disk space per byte produced", "%.3f bytes", (c4.disk-c3.disk)/mb/1e6, (b4.disk-b3.disk)/mb/1e6)
	notePerRole(t, "RSS after the traffic", "%.0f MiB", c5.resident/mib, b5.resident/mib)
}
