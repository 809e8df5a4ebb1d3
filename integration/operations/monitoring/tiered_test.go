//go:build processes

package monitoring

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/loopback"
)

// tieredMetric matches the metrics that only a broker with tiered storage exports.
var tieredMetric = regexp.MustCompile(`\b(kvorum|kafka_broker_topic)_remote_`)

func (q query) tiered() bool { return tieredMetric.MatchString(q.expr) }

// TestTieredStorageAlerts checks that the panels of tiered storage have data, and triggers each of its alerts.
func TestTieredStorageAlerts(t *testing.T) {
	t.Parallel()
	requirePrometheus(t)
	ctx, cancel := context.WithTimeout(t.Context(), 5*waitTimeout)
	defer cancel()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	root, address := filepath.Join(t.TempDir(), "bucket"), loopback.Address(t)
	must(os.Mkdir(root, 0o700))
	node := cluster.FormatSingleKvorum(ctx, t, map[string]string{
		"kvorum.metrics.listener": address, "kvorum.remote.storage.url": "file://" + root, "rlmm.config.remote.log.metadata.topic.num.partitions": "1",
		"remote.log.manager.task.interval.ms": "100", "log.retention.check.interval.ms": "100", "log.initial.task.delay.ms": "0",
		"kvorum.remote.backup.interval.ms": "500",
	})
	node.StartReady(ctx, t)
	p, producer := startPrometheus(ctx, t, []string{address}), client(t, node.Bootstrap)
	configs := map[string]*string{"remote.storage.enable": new("true"), "segment.bytes": new("1048576"), "local.retention.bytes": new("1")}
	topics := []string{topic, "intact"}
	created, err := kadm.NewClient(producer).CreateTopics(ctx, 1, 1, configs, topics...)
	must(errors.Join(err, created.Error()))
	value := make([]byte, 600<<10) // Each segment holds one record.
	rand.Read(value)
	produce := func() {
		for _, name := range topics {
			must(producer.ProduceSync(ctx, &kgo.Record{Topic: name, Value: value}).FirstErr())
		}
	}
	produce()
	produce()
	panels := slices.DeleteFunc(dashboard(t), func(q query) bool { return !q.tiered() })
	for _, name := range []string{
		"kafka_remote_log_manager_remote_log_reader_fetch_rate_and_time_seconds_count", "kafka_log_remote_remotelogmanager_remotelogreaderfetchrateandtimems",
	} {
		panels = append(panels, query{from: "the manual", expr: name})
	}
	p.wait("the first segment is only remote, and the panels have data", nil, func() (still []string, _ error) {
		for _, name := range topics {
			if _, err := os.Stat(filepath.Join(node.DataDir(), name+"-0", "00000000000000000000.log")); err == nil {
				still = append(still, "the first segment of "+name+" is local")
			}
		}
		for _, q := range panels {
			if err := p.checkHasData(q); err != nil {
				still = append(still, fmt.Sprintf("%s: %v", q.from, err))
			}
		}
		return still, nil
	})

	// A file in place of the topic's directory breaks uploads and reads, but not the probe of the bucket. The other topic confirms the location.
	dirs, err := filepath.Glob(filepath.Join(root, topic+"-*"))
	must(err)
	must(os.Rename(dirs[0], dirs[0]+".away"))
	must(os.WriteFile(dirs[0], nil, 0o600))
	produce()
	consumer := firstPartitionConsumer(t, node.Bootstrap)
	p.fires(func() { readCorruptBatch(ctx, consumer) }, "KvorumRemoteUploadsFailing", "KvorumRemoteReadsFailing", "KvorumRemoteStorageProblem")
	must(os.Rename(root, root+".away"))
	p.fires(nil, "KvorumRemoteStorageDown", "KvorumRemoteBackupFailing")
	must(os.Rename(root+".away", root))
	p.resolves(nil, "KvorumRemoteStorageDown")
}
