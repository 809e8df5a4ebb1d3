//go:build processes

package bench

import (
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
	"kvorum/internal/testkit/testtier"
	"kvorum/internal/vfs"
)

// TestCommitsColdReads compares one node's CPU time for serving records that are not in the page cache with the baseline. It fails if the entire 95%
// confidence interval of the ratio over TLS is above 1.15. The temporary directory must be on a disk.
func TestCommitsColdReads(t *testing.T) {
	testtier.Soak(t, "KVORUM_BENCH", "KVORUM_BENCH_COMMIT")
	const topic, recordBytes, batchBytes, maxRatio = "cold", 1024, 16 << 10, 1.15
	k, nodes, tlsAddresses := generateKeys(t), map[string]*cluster.Single{}, map[string]string{}
	for which, binary := range map[string]string{"before": baselineBinary(t), "now": cluster.Binary(t)} {
		node := cluster.FormatSingleOf(t.Context(), t, binary, nil)
		nodes[which], tlsAddresses[which] = node, k.addListener(t, node)
		node.StartReady(t.Context(), t)
		createOn(t, node.Bootstrap, topic, 1, 1)
		produceBytes(t, node.Bootstrap, topic, recordBytes, sizes.pairBytes, kgo.ProducerBatchMaxBytes(batchBytes)) // the Java client's batch.size
		// After a restart, no record counts as recently written.
		node.Stop(t)
		node.StartReady(t.Context(), t)
	}
	for _, listener := range []string{"TLS", "plaintext"} {
		cpu, elapsed := map[string][]float64{}, map[string][]float64{}
		alternate(sizes.pairs+1, "now", "before", func(pair int, which string) {
			n := nodes[which]
			address, options := n.Bootstrap, []kgo.Opt(nil)
			if listener == "TLS" {
				address, options = tlsAddresses[which], []kgo.Opt{kgo.DialTLSConfig(&tls.Config{RootCAs: k.trusted, MinVersion: tls.VersionTLS13})}
			}
			evictSegments(t, filepath.Join(n.DataDir(), topic+"-0"))
			spent, read, start := cpuSeconds(t, n), deviceReads(t, n), time.Now()
			consumeBytes(t, address, topic, sizes.pairBytes/recordBytes, options...)
			if gigabytes := float64(sizes.pairBytes) / 1e9; pair > 0 { // The first pair is a warm-up.
				cpu[which] = append(cpu[which], max(1e-9, cpuSeconds(t, n)-spent)/gigabytes)
				elapsed[which] = append(elapsed[which], time.Since(start).Seconds()/gigabytes)
			}
			if read = deviceReads(t, n) - read; full && read < 0.9*float64(sizes.pairBytes) {
				t.Fatalf("only %.0f of %d bytes were read from a device: set TMPDIR to a directory on a disk", read, sizes.pairBytes)
			}
		})
		logRatio(t, "elapsed time of cold reads, "+listener, "s/GB", elapsed["now"], elapsed["before"])
		if low := logRatio(t, "CPU time of cold reads, "+listener, "s/GB", cpu["now"], cpu["before"]); full && listener == "TLS" && low > maxRatio {
			t.Errorf("cold reads over TLS use more than %v times the CPU time of the baseline", maxRatio)
		}
	}
}

// evictSegments removes the flushed segments of a partition from the page cache.
func evictSegments(t *testing.T, dir string) {
	t.Helper()
	paths, _ := filepath.Glob(filepath.Join(dir, "*.log"))
	for _, path := range paths {
		file, err := vfs.Default.Open(path)
		if err != nil {
			t.Fatal(err)
		}
		err = file.Sync()
		vfs.DropCache(file, 0)
		if err := errors.Join(err, file.Close()); err != nil {
			t.Fatal(err)
		}
	}
}

// deviceReads returns the number of bytes that a node has read from block devices.
func deviceReads(t *testing.T, n running) float64 {
	t.Helper()
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", n.Process().PID()))
	testtier.Needs(t, "/proc, for the I/O of a process", err)
	return numberAfter(t, string(text), "read_bytes:")
}

// numberAfter returns the value of the line that starts with name.
func numberAfter(t *testing.T, text, name string) float64 {
	t.Helper()
	match := regexp.MustCompile(`(?m)^` + name + ` (\S+)$`).FindStringSubmatch(text)
	if match == nil {
		t.Fatalf("%s is missing", name)
	}
	value, err := strconv.ParseFloat(match[1], 64)
	if err != nil {
		t.Fatal(err)
	}
	return value
}

// logRatio logs the medians and the ratio of paired measurements, and returns the lower end of the ratio's confidence interval.
func logRatio(t *testing.T, what, unit string, now, before []float64) float64 {
	t.Helper()
	low, middle, high := interval(now, before)
	_, a, _ := spread(slices.Clone(now))
	_, b, _ := spread(slices.Clone(before))
	t.Logf("%s: %.3f %s, baseline %.3f %s; ratio %.3f (95%% CI %.3f to %.3f, %d pairs)", what, a, unit, b, unit, middle, low, high, len(now))
	return low
}
