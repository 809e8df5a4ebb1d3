//go:build processes && linux

package monitoring

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/disk"
)

// testCluster is a cluster of three controllers and three brokers, each with its own disk, that Prometheus scrapes.
type testCluster struct {
	*prometheus
	quorum  *cluster.Quorum
	brokers []*cluster.Node
	disks   []*disk.Disk // the brokers' disks
	seeds   []string
	targets []string
	client  *kgo.Client
	admin   *kadm.Client // uses client
	changes int          // number of acknowledged 600 KB metadata changes
}

// startCluster starts the cluster and Prometheus.
func startCluster(ctx context.Context, t *testing.T) *testCluster {
	t.Helper()
	s := &testCluster{quorum: cluster.FormatKvorum(ctx, t, cluster.Options{Size: 3})}
	s.brokers = s.quorum.FormatKvorumBrokers(ctx, t, 3, nil)
	s.seeds = cluster.Bootstrap(s.brokers)
	for _, c := range s.quorum.Nodes() {
		disk.MoveTo(t, c)
		s.targets = append(s.targets, c.EnableMetrics(t))
	}
	for _, b := range s.brokers {
		s.disks, s.targets = append(s.disks, disk.MoveTo(t, b)), append(s.targets, b.EnableMetrics(t))
	}
	s.quorum.Start(ctx, t)
	s.quorum.RunKvorumBrokers(ctx, t, s.brokers)
	s.client = client(t, s.seeds[0])
	s.admin = kadm.NewClient(s.client)
	for name, replicas := range map[string]int16{topic: 3, "strict": 3, "single": 1} {
		minimum := fmt.Sprint(max(1, replicas-1))
		if name == "strict" {
			minimum = "3"
		}
		if _, err := s.admin.CreateTopic(ctx, 6, replicas, map[string]*string{"min.insync.replicas": &minimum}, name); err != nil {
			t.Fatal(err)
		}
	}
	s.prometheus = startPrometheus(ctx, t, s.targets)
	return s
}

// run runs a kvorum command against the cluster. A failure may be temporary, so it is only logged.
func (s *testCluster) run(command string) {
	s.Helper()
	ctx, cancel := context.WithTimeout(s.ctx, waitTimeout)
	defer cancel()
	words := append(strings.Fields(command), "--brokers", strings.Join(s.seeds, ","))
	if out, err := exec.CommandContext(ctx, s.brokers[0].Binary, words...).CombinedOutput(); err != nil {
		s.Logf("%s: %v\n%s", command, err, out)
	}
}

// TestAlerts triggers each alert and then removes its cause. It is not parallel, because KvorumManyElections needs several elections within 30 seconds.
func TestAlerts(t *testing.T) {
	requirePrometheus(t)
	if !disk.InMountNamespace(t) {
		return
	}
	ctx, cancel := context.WithTimeout(t.Context(), 12*time.Minute)
	defer cancel()
	s := startCluster(ctx, t)
	s.healthy()
	s.controllersDie()
	s.brokerDies()
	s.recordsAreCorrupt()
	s.foreignNodeAppears()
	s.diskFills()
	s.resolves(nil)
	_, rules := alerts(t)
	for _, r := range rules {
		// The disks of this test are tmpfs, which cannot be frozen. Tiered storage and mirrors have tests of their own.
		if !s.fired[r.Alert] && r.Alert != "KvorumDiskStalled" && !(query{expr: r.Expr}).optional() && !strings.Contains(string(read(t, scrubAlertTests)), r.Alert) {
			t.Errorf("%s never fired", r.Alert)
		}
	}
}

// healthy waits until every dashboard query returns data and no alert is firing.
func (s *testCluster) healthy() {
	left, user := slices.DeleteFunc(dashboard(s.T), query.optional), reader(s.T, s.seeds[0])
	defer user.Close() // Leave the group while its coordinator is still running.
	s.wait("the dashboard has data", func() { produceAndConsume(s.ctx, s.T, user) }, func() (still []string, _ error) {
		var without []query
		for _, q := range left {
			if err := s.checkHasData(q); err != nil {
				without, still = append(without, q), append(still, fmt.Sprintf("%s: %v: %s", q.from, err, q.expr))
			}
		}
		left = without
		return still, nil
	})
	s.resolves(nil)
}

// controllersDie kills the active controller repeatedly until KvorumManyElections fires, and then kills a majority of the controllers.
func (s *testCluster) controllersDie() {
	s.fires(func() {
		active := s.quorum.Controllers[s.quorum.Active(s.ctx, s.T)]
		active.Kill()
		s.quorum.Active(s.ctx, s.T)
		cluster.StartReady(s.ctx, s.T, active)
	}, "KvorumManyElections")
	cluster.Kill(s.quorum.Controllers[1:]...)
	s.fires(nil, "KvorumNoActiveController", "KvorumBrokerWithoutController", "KvorumNodeDown")
	for _, c := range s.quorum.Controllers[1:] {
		c.Start(s.T)
	}
	s.resolves(nil, "KvorumNoActiveController", "KvorumBrokerWithoutController", "KvorumNodeDown")
}

// brokerDies kills a broker that holds the only replica of some partitions.
func (s *testCluster) brokerDies() {
	b := s.brokers[2]
	b.Kill()
	s.fires(nil, "KvorumNodeDown", "KvorumBrokersFenced", "KvorumOfflinePartitions", "KvorumUnderMinISR", "KvorumUnderReplicated",
		"KvorumLeadersMoved")
	// The broker returns with committed records that an earlier process set aside.
	header := `{"version":1,"topic":"` + topic + `","committed":true}` + "\n"
	if err := os.WriteFile(filepath.Join(b.DataDir(), "kvorum-set-aside-01.records"), []byte(header), 0o600); err != nil {
		s.Fatal(err)
	}
	b.Start(s.T)
	s.fires(nil, "KvorumRecordsSetAside")
	s.resolves(nil, "KvorumNodeDown", "KvorumBrokersFenced", "KvorumOfflinePartitions", "KvorumUnderMinISR", "KvorumUnderReplicated")
	s.run("partitions set-aside delete 01 --yes")
	s.resolves(nil, "KvorumRecordsSetAside")
	s.resolves(func() { s.run("partitions elect") }, "KvorumLeadersMoved")
}

// recordsAreCorrupt corrupts a batch on every replica, and then skips it.
func (s *testCluster) recordsAreCorrupt() {
	for _, b := range s.brokers {
		corruptFirstBatch(s.T, b.DataDir())
	}
	s.run("cluster scrub --topics " + topic)
	s.fires(nil, "KvorumRecordsDamaged", "KvorumRecordsUnrecoverable")
	s.run("partitions skip-corrupt " + topic + "-0 --yes")
	s.resolves(nil, "KvorumRecordsDamaged", "KvorumRecordsUnrecoverable")
	s.run("cluster losses clear --all --yes")
	for _, b := range s.brokers {
		copies, _ := filepath.Glob(filepath.Join(b.DataDir(), "kvorum-set-aside-*.records")) // The pattern is valid.
		for _, path := range copies {
			s.run("partitions set-aside delete --yes " + strings.TrimSuffix(strings.TrimPrefix(filepath.Base(path), "kvorum-set-aside-"), ".records"))
		}
	}
}

const scrubAlertTests = "testdata/scrub-alerts.yml"

//kvorum:gate
func TestScrubAlerts(t *testing.T) {
	requirePrometheus(t)
	if out, err := exec.CommandContext(t.Context(), "promtool", "test", "rules", scrubAlertTests).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}

// foreignNodeAppears starts a single-node cluster that Prometheus scrapes as part of this cluster. The node's certificates are about to expire, and
// one of its log directories is read-only.
func (s *testCluster) foreignNodeAppears() {
	certificates, failing := s.TempDir(), filepath.Join(s.TempDir(), "failing")
	properties := cluster.RaftTLS(s.T, certificates, time.Hour, "127.0.0.1")
	properties["log.dirs"] = filepath.Join(s.TempDir(), "good") + "," + failing
	foreign := cluster.FormatSingleKvorum(s.ctx, s.T, properties)
	own := s.targets
	s.targets = append(s.targets, foreign.Server.(*cluster.Node).EnableMetrics(s.T))
	certify := secure(s.T, foreign)
	s.scrape(s.targets)
	foreign.StartReady(s.ctx, s.T)
	if err := syscall.Mount("none", failing, "tmpfs", syscall.MS_RDONLY, ""); err != nil {
		s.Fatal(err)
	}
	admin := kadm.NewClient(client(s.T, foreign.Bootstrap))
	if _, err := admin.CreateTopic(s.ctx, 4, 1, nil, topic); err != nil { // Some partitions are placed in the read-only directory.
		s.Fatal(err)
	}
	s.fires(nil, "KvorumSeveralActiveControllers", "KvorumCertificateExpires", "KvorumListenerCertificateExpires", "KvorumLogDirectoryOffline")
	certify(90 * 24 * time.Hour)
	s.resolves(nil, "KvorumListenerCertificateExpires") // The certificate is reloaded without a restart.
	foreign.Kill()
	if err := syscall.Unmount(failing, syscall.MNT_DETACH); err != nil {
		s.Fatal(err)
	}
	cluster.RaftTLS(s.T, certificates, 90*24*time.Hour, "127.0.0.1")
	foreign.StartReady(s.ctx, s.T)
	s.resolves(nil, "KvorumCertificateExpires", "KvorumLogDirectoryOffline")
	foreign.Kill()
	s.scrape(own)
}

// diskFills fills a broker's disk, so that the broker cannot follow the metadata log.
func (s *testCluster) diskFills() {
	s.disks[0].Fill()
	for s.changes < 50 { // 30 MB, more than the broker buffers in memory
		s.alterLargeConfigs()
	}
	s.fires(nil, "KvorumDiskLow", "KvorumDiskFull", "KvorumMetadataBehind")
	s.disks[0].Free()
	s.resolves(nil, "KvorumDiskLow", "KvorumDiskFull", "KvorumMetadataBehind")
}

// alterLargeConfigs attempts a 600 KB metadata change, made of values close to the maximum length.
func (s *testCluster) alterLargeConfigs() {
	s.Helper()
	value := fmt.Sprint("n", s.changes, ",", strings.Repeat("m", 30_000))
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	for i := range 20 {
		r := kmsg.NewIncrementalAlterConfigsRequestResource()
		r.ResourceType, r.ResourceName = kmsg.ConfigResourceTypeClientMetrics, fmt.Sprint("part-", i)
		r.Configs = []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "metrics", Value: &value}}
		req.Resources = append(req.Resources, r)
	}
	resp, err := req.RequestWith(s.ctx, s.client)
	if err == nil {
		err = kerr.ErrorForCode(resp.Resources[0].ErrorCode)
	}
	switch {
	case err == nil:
		s.changes++
	case s.ctx.Err() != nil:
		s.Fatal(err)
	default:
		s.Logf("metadata change failed: %v", err) // The caller retries.
	}
}
