//go:build linux

package monitoring

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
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
	"kvorum/integration/kit/loopback"
)

// story is a cluster of three controllers and three brokers, each with a disk of its own,
// under the eyes of Prometheus.
type story struct {
	*prometheus
	quorum  *cluster.Quorum
	brokers []*cluster.Node
	disks   []*disk.Disk // of the brokers
	seeds   []string
	targets []string
	client  *kgo.Client
	admin   *kadm.Client // by that client
	changes int          // of 600 KB each, that were acknowledged
}

// begin starts the cluster.
func begin(ctx context.Context, t *testing.T) *story {
	t.Helper()
	s := &story{quorum: cluster.FormatKvorum(ctx, t, cluster.Options{Size: 3})}
	s.brokers = s.quorum.FormatKvorumBrokers(ctx, t, 3, nil)
	for _, c := range s.quorum.Controllers {
		disk.MoveTo(t, c.(*cluster.Node))
		s.watch(t, c.(*cluster.Node))
	}
	for _, b := range s.brokers {
		s.disks, s.seeds = append(s.disks, disk.MoveTo(t, b)), append(s.seeds, b.Client)
		s.watch(t, b)
	}
	s.quorum.Start(ctx, t)
	s.quorum.RunKvorumBrokers(ctx, t, s.brokers)
	s.client = client(t, s.seeds[0])
	s.admin = kadm.NewClient(s.client)
	for name, replicas := range map[string]int16{topic: 3, "strict": 3, "single": 1} {
		least := fmt.Sprint(max(1, replicas-1))
		if name == "strict" {
			least = "3"
		}
		if _, err := s.admin.CreateTopic(ctx, 6, replicas, map[string]*string{"min.insync.replicas": &least}, name); err != nil {
			t.Fatal(err)
		}
	}
	s.prometheus = startPrometheus(ctx, t, s.targets)
	return s
}

// watch gives a formatted node a port for Prometheus.
func (s *story) watch(t *testing.T, n *cluster.Node) {
	t.Helper()
	address := loopback.Address(t)
	set(t, n, "kvorum.metrics.listener="+address)
	s.targets = append(s.targets, address)
}

// run runs a command of kvorum's against the cluster, which may fail for now.
func (s *story) run(command string) {
	s.Helper()
	ctx, cancel := context.WithTimeout(s.ctx, patience)
	defer cancel()
	words := append(strings.Fields(command), "--brokers", strings.Join(s.seeds, ","))
	if out, err := exec.CommandContext(ctx, s.brokers[0].Binary, words...).CombinedOutput(); err != nil {
		s.Logf("%s: %v\n%s", command, err, out)
	}
}

// TestAlerts makes the cause of each alert, and ends it.
func TestAlerts(t *testing.T) {
	available(t)
	if !disk.OwnMounts(t) {
		return
	}
	ctx, cancel := context.WithTimeout(t.Context(), 12*time.Minute)
	defer cancel()
	s := begin(ctx, t)
	s.healthy()
	s.controllersDie()
	s.brokerDies()
	s.recordsAreDamaged()
	s.strangerJoins()
	s.diskFills()
	s.resolves(nil)
	_, rules := alerts(t)
	for _, r := range rules {
		if !s.fired[r.Alert] {
			t.Errorf("%s has never fired", r.Alert)
		}
	}
}

// healthy waits until each query of the dashboard has something to show, and no alert fires.
func (s *story) healthy() {
	left, user := dashboard(s.T), reader(s.T, s.seeds[0])
	defer user.Close() // while there is a coordinator to tell
	s.wait("the dashboard has data", func() { use(s.ctx, s.T, user) }, func() (still []string, _ error) {
		var without []query
		for _, q := range left {
			if err := s.answers(q); err != nil {
				without, still = append(without, q), append(still, fmt.Sprintf("%s: %v: %s", q.from, err, q.expr))
			}
		}
		left = without
		return still, nil
	})
	s.resolves(nil)
}

// controllersDie kills active controllers until that is remarkable, and then a majority.
func (s *story) controllersDie() {
	s.fires(func() {
		active := s.quorum.Controllers[s.quorum.Active(s.ctx, s.T)]
		active.Kill()
		s.quorum.Active(s.ctx, s.T)
		active.Start(s.T)
		active.WaitReady(s.ctx, s.T)
	}, "KvorumManyElections")
	for _, c := range s.quorum.Controllers[1:] {
		c.Kill()
	}
	s.fires(nil, "KvorumNoActiveController", "KvorumBrokerWithoutController", "KvorumNodeDown")
	for _, c := range s.quorum.Controllers[1:] {
		c.Start(s.T)
	}
	s.resolves(nil, "KvorumNoActiveController", "KvorumBrokerWithoutController", "KvorumNodeDown")
}

// brokerDies kills a broker that has the only replicas of some partitions.
func (s *story) brokerDies() {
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

// recordsAreDamaged changes a file under a leader, which is mended when others lead.
func (s *story) recordsAreDamaged() {
	topics, err := s.admin.ListTopics(s.ctx, topic)
	if err != nil {
		s.Fatal(err)
	}
	leader := topics[topic].Partitions[0].Leader
	for _, b := range s.brokers {
		if b.ID == leader {
			spoil(s.T, b.DataDir())
		}
	}
	damaged := first(s.T, s.seeds[0])
	s.fires(func() { readDamage(s.ctx, damaged) }, "KvorumRecordsDamaged")
	s.run(fmt.Sprint("cluster maintenance start --broker ", leader))
	s.resolves(nil, "KvorumRecordsDamaged")
	s.run(fmt.Sprint("cluster maintenance stop --broker ", leader))
}

// strangerJoins starts a node that is a cluster by itself and is taken for one of this
// cluster. Its certificates are about to end, and one of its log directories is read-only.
func (s *story) strangerJoins() {
	certificates, failing := s.TempDir(), filepath.Join(s.TempDir(), "failing")
	properties := cluster.RaftTLS(s.T, certificates, time.Hour, "127.0.0.1")
	properties["log.dirs"] = filepath.Join(s.TempDir(), "good") + "," + failing
	stranger := cluster.FormatSingleKvorum(s.ctx, s.T, properties)
	own := s.targets
	s.watch(s.T, stranger.Server.(*cluster.Node))
	certify := secure(s.T, stranger)
	s.scrape(s.targets)
	stranger.StartReady(s.ctx, s.T)
	if err := syscall.Mount("none", failing, "tmpfs", syscall.MS_RDONLY, ""); err != nil {
		s.Fatal(err)
	}
	admin := kadm.NewClient(client(s.T, stranger.Bootstrap))
	if _, err := admin.CreateTopic(s.ctx, 4, 1, nil, topic); err != nil { // some of its partitions go there
		s.Fatal(err)
	}
	s.fires(nil, "KvorumSeveralActiveControllers", "KvorumCertificateExpires", "KvorumListenerCertificateExpires", "KvorumLogDirectoryOffline")
	certify(90 * 24 * time.Hour)
	s.resolves(nil, "KvorumListenerCertificateExpires") // without a restart
	stranger.Kill()
	if err := syscall.Unmount(failing, syscall.MNT_DETACH); err != nil {
		s.Fatal(err)
	}
	cluster.RaftTLS(s.T, certificates, 90*24*time.Hour, "127.0.0.1")
	stranger.StartReady(s.ctx, s.T)
	s.resolves(nil, "KvorumCertificateExpires", "KvorumLogDirectoryOffline")
	stranger.Kill()
	s.scrape(own)
}

// diskFills takes all room from a broker, which then cannot follow the metadata log.
func (s *story) diskFills() {
	s.disks[0].Fill()
	for s.changes < 50 { // 30 MB: more than it keeps in memory
		s.changeMuch()
	}
	s.fires(nil, "KvorumDiskLow", "KvorumDiskFull", "KvorumMetadataBehind")
	s.disks[0].Free()
	s.resolves(nil, "KvorumDiskLow", "KvorumDiskFull", "KvorumMetadataBehind")
}

// changeMuch tries to make a change of 600 KB, in parts that are nearly as long as a value may be.
func (s *story) changeMuch() {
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
		s.Logf("a change of metadata: %v", err) // its turn comes again
	}
}
