//go:build processes

package zookeeper

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	client "github.com/go-zookeeper/zk"

	"kvorum/internal/kafka"
	"kvorum/internal/testkit/testrepo"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/migration/convert"
	"kvorum/migration/driver"
	"kvorum/migration/mirror"
	"kvorum/migration/run"
	"kvorum/migration/zk"
	"kvorum/migration/znode"
)

// recordedCluster is the cluster ID in /cluster/id of the recorded trees.
const recordedCluster = "7RyY3jD5SWiPIBiocbCRNw"

// loadRecorded loads a recorded tree into ZooKeeper, with the original znode versions. It re-encrypts the tree's only password with Secret, because
// the secret of the recorded brokers was not saved.
func loadRecorded(t *testing.T, z *bareZooKeeper, name string) {
	t.Helper()
	text, err := os.ReadFile(testrepo.Path("migration", "znode", "testdata", name+".jsonl"))
	if err != nil {
		t.Fatal(err)
	}
	for line := range bytes.Lines(text) {
		var n struct {
			Path, Data string
			Version    int
		}
		if err := json.Unmarshal(line, &n); err != nil {
			t.Fatal(err)
		}
		if n.Path == "/config/brokers/2" {
			config, err := convert.EncodePassword(Secret, "org.apache.kafka.common.security.scram.ScramLoginModule required;", [272]byte{1, 2, 3})
			if err != nil {
				t.Fatal(err)
			}
			n.Data = string(znode.EncodeConfig(map[string]string{"listener.name.plaintext.scram-sha-256.sasl.jaas.config": config}))
		}
		for path := znode.Parent(n.Path); path != "/"; path = znode.Parent(path) {
			if _, err := z.raw.Create("/kafka"+path, nil, 0, client.WorldACL(client.PermAll)); err != nil && !errors.Is(err, client.ErrNodeExists) &&
				!errors.Is(err, client.ErrNoNode) {
				t.Fatal(err)
			}
		}
		if _, err := z.raw.Create("/kafka"+n.Path, []byte(n.Data), 0, client.WorldACL(client.PermAll)); errors.Is(err, client.ErrNodeExists) {
			z.set(t, n.Path, n.Data)
		} else if err != nil {
			t.Fatalf("create %s: %v", n.Path, err)
		}
		for _, stat, err := z.raw.Get("/kafka" + n.Path); err == nil && int(stat.Version) < n.Version; stat.Version++ {
			z.set(t, n.Path, n.Data)
		}
	}
}

// metadataLog is a fake metadata log without a quorum. It commits the leader's appends immediately, and one runner at a time is the leader.
type metadataLog struct {
	t testing.TB

	mu     sync.Mutex
	im     *image.Image
	next   kafka.Offset
	epoch  kafka.LeaderEpoch
	leader *run.Runner
	open   []record.Message // records of the open transaction, including its BeginTransactionRecord
	copies int              // number of transitions to state MIGRATION
	// dies, if not nil, is called before and after a batch is committed. It reports whether the leader has crashed.
	dies   func() bool
	reject func(batch []record.Message) error // if not nil, can reject a batch
}

var errNotLeader = errors.New("not the leader of that epoch")

// newLog returns a log in the pre-migration state, with the recorded brokers registered.
func newLog(t testing.TB) *metadataLog {
	l := &metadataLog{t: t, im: image.Empty()}
	l.fold(&record.FeatureLevelRecord{Name: image.FeatureMetadataVersion, FeatureLevel: int16(image.MV39IV0)},
		&record.ZkMigrationStateRecord{ZkMigrationState: int8(driver.PreMigration)})
	for id := range kafka.BrokerID(3) {
		l.fold(&record.RegisterBrokerRecord{BrokerID: id + 1, BrokerEpoch: kafka.BrokerEpoch(l.next), IncarnationID: kafka.UUID{15: byte(id + 1)},
			IsMigratingZkBroker: true, Fenced: true,
			EndPoints: []record.Endpoint{{Name: "PLAINTEXT", Host: "127.0.0.1", Port: 9092}}})
	}
	return l
}

// fold commits records that are not part of the migration's transaction.
func (l *metadataLog) fold(records ...record.Record) {
	var batch []record.Message
	for _, r := range records {
		batch = append(batch, record.Message{Record: r})
	}
	if err := l.commit(batch); err != nil {
		l.t.Error(err)
	}
}

func (l *metadataLog) commit(batch []record.Message) (err error) {
	for _, m := range batch {
		switch r := m.Record.(type) {
		case *record.BeginTransactionRecord:
			if l.open != nil {
				return errors.New("nested transaction")
			}
			l.open = []record.Message{m}
		case *record.EndTransactionRecord:
			first := l.next - kafka.Offset(len(l.open)-1)
			if l.im, err = image.Fold(l.im, first, l.epoch, 0, l.open[1:]); err != nil {
				return err
			}
			l.open = nil
			l.im = image.NewDelta(l.im).Apply(image.Position{Offset: l.next, Epoch: l.epoch})
		case *record.AbortTransactionRecord:
			l.open = nil
			l.im = image.NewDelta(l.im).Apply(image.Position{Offset: l.next, Epoch: l.epoch})
		case *record.ZkMigrationStateRecord:
			if r.ZkMigrationState == int8(driver.Migration) {
				l.copies++
			}
			if err := l.one(m); err != nil {
				return err
			}
		default:
			if err := l.one(m); err != nil {
				return err
			}
		}
		l.next++
	}
	return nil
}

func (l *metadataLog) one(m record.Message) (err error) {
	if l.open != nil {
		l.open = append(l.open, m)
		return nil
	}
	l.im, err = image.Fold(l.im, l.next, l.epoch, 0, []record.Message{m})
	return err
}

// Append implements run.Append.
func (l *metadataLog) Append(ctx context.Context, e kafka.LeaderEpoch, batch []record.Message) (kafka.Offset, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.leader == nil || e != l.epoch || l.die() {
		return 0, errNotLeader
	}
	if l.reject != nil {
		if err := l.reject(batch); err != nil {
			return 0, err
		}
	}
	if err := l.commit(batch); err != nil {
		l.t.Error(err)
		return 0, err
	}
	if l.die() {
		return 0, errNotLeader
	}
	l.notifyLeader()
	return l.next - 1, nil
}

// die removes the leader, without notifying it, if dies reports a crash. It reports whether the log has no leader.
func (l *metadataLog) die() bool {
	if l.dies != nil && l.dies() {
		l.leader = nil
	}
	return l.leader == nil
}

// add commits records on behalf of the controller's other components.
func (l *metadataLog) add(records ...record.Record) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.fold(records...)
	l.notifyLeader()
}

func (l *metadataLog) notifyLeader() {
	if l.leader != nil {
		l.leader.Committed(run.Committed{Image: l.im, Offset: l.next - 1, Open: l.open != nil})
	}
}

// elect makes a runner the leader of the next epoch.
func (l *metadataLog) elect(r *run.Runner) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.depose()
	l.epoch++
	l.fold(&record.NoOpRecord{})
	l.leader = r
	l.notifyLeader()
	r.Elected(l.epoch, l.Append)
}

func (l *metadataLog) depose() {
	if l.leader != nil {
		l.leader.Deposed()
		l.leader = nil
	}
}

func (l *metadataLog) image() *image.Image {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.im
}

func (l *metadataLog) runner(t testing.TB, node kafka.NodeID, connect string) *run.Runner {
	t.Helper()
	r, err := run.New(run.Config{
		Node: node, ClusterID: recordedCluster, ZooKeeper: zk.Config{Connect: connect, SessionTimeout: 4 * time.Second}, Secret: Secret,
		Listener: "PLAINTEXT", Dial: dialRecordedBroker,
		Log: slog.New(slog.NewTextHandler(testOutput{t}, nil)),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.Close)
	return r
}

// testOutput is an io.Writer that writes to a test's output.
type testOutput struct{ t testing.TB }

func (o testOutput) Write(p []byte) (int, error) {
	fmt.Fprint(o.t.Output(), string(p))
	return len(p), nil
}

// mirrored waits until the runner is in dual write and ZooKeeper has caught up with the log.
func (l *metadataLog) mirrored(t testing.TB, r *run.Runner) {
	t.Helper()
	waitStatus(t, r, "dual write to catch up", func(s run.Status) bool {
		return s.State == driver.DualWrite && s.Written == l.image().At().Offset
	})
}

func waitStatus(t testing.TB, r *run.Runner, what string, done func(run.Status) bool) {
	t.Helper()
	for deadline := time.Now().Add(timeout); !done(r.Status()); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting for %s; %+v", what, r.Status())
		}
	}
}

// compare checks that ZooKeeper matches the image exactly.
func compare(ctx context.Context, t testing.TB, z *zk.Client, im *image.Image) {
	t.Helper()
	tree, err := z.Read(ctx, nil)
	if err != nil {
		t.Fatal(err)
	}
	c := mirror.Compare(tree, im, Secret)
	for _, d := range c.Differences {
		t.Errorf("offset %d: %+v", c.Offset, d)
	}
	if c.Items < 40 {
		t.Errorf("only %d items were compared", c.Items)
	}
}

// TestWholeMigrationByRunners migrates the recorded cluster with runners and a real ZooKeeper. It covers the copy, dual write, a failover, a
// temporary ZooKeeper outage, a competing controller and the operator's recovery from it, and finalization.
//
//kvorum:gate
func TestWholeMigrationByRunners(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	z := startZooKeeper(ctx, t)
	loadRecorded(t, z, "before")
	direct := z.open(ctx, t)
	server, _, _ := strings.Cut(z.connect, "/")
	relay := startRelay(t, server)
	l := newLog(t)
	before, err := direct.Read(ctx, nil)
	if err != nil {
		t.Fatal(err)
	}

	first := l.runner(t, 3001, z.connect)
	start := time.Now()
	l.elect(first)
	l.mirrored(t, first)
	t.Logf("election to dual write: %v", time.Since(start))
	compare(ctx, t, direct, l.image())
	if l.copies != 1 {
		t.Errorf("the metadata was copied %d times, want 1", l.copies)
	}
	checkOnlyControllerChanged(ctx, t, direct, before)
	id := kafka.TopicID{15: 77}
	l.add(&record.TopicRecord{Name: "later", TopicID: id},
		&record.PartitionRecord{TopicID: id, Replicas: []kafka.BrokerID{1}, ISR: []kafka.BrokerID{1}, Leader: 1})
	l.mirrored(t, first)
	compare(ctx, t, direct, l.image())

	second := l.runner(t, 3002, relay.address+"/kafka")
	start = time.Now()
	l.elect(second)
	l.mirrored(t, second)
	t.Logf("failover: %v", time.Since(start))
	waitStatus(t, first, "the deposed runner to become inactive", func(s run.Status) bool {
		return !s.Leads && s.State == driver.Inactive && s.Written == kafka.NoOffset
	})
	relay.set(0, true)
	l.add(&record.RemoveTopicRecord{TopicID: id})
	waitStatus(t, second, "dual write to stall", func(s run.Status) bool { return s.Action == "mirror" && s.Lag == 1 })
	relay.set(0, false)
	l.mirrored(t, second)
	compare(ctx, t, direct, l.image())

	// Another controller claims ZooKeeper with a higher epoch. The runner must write nothing until that claim is gone and the operator resumes the
	// migration.
	rival, err := direct.Claim(ctx, zk.Claim{ID: 9, Epoch: 1000})
	if err != nil {
		t.Fatal(err)
	}
	l.add(&record.ConfigRecord{ResourceType: 2, ResourceName: "orders", Name: "retention.ms", Value: new(string)})
	waitStatus(t, second, "the runner to detect the other controller", func(s run.Status) bool {
		return s.State == driver.Stopped && strings.Contains(s.Reason, "another controller")
	})
	l.add(&record.NoOpRecord{})
	second.Resume()
	waitStatus(t, second, "the runner to detect the other controller again", func(s run.Status) bool {
		return s.State == driver.Stopped && strings.Contains(s.Err, "controller 9 at epoch 1000")
	})
	if n, _, err := direct.Get(ctx, znode.MigrationPath); err != nil || n.Version != rival.Migration.Version {
		t.Errorf("the other controller's /migration is %s at version %d, %v", n.Data, n.Version, err)
	}
	z.set(t, znode.ControllerPath, string(znode.Controller{ID: 3002, KRaftEpoch: 1}.Encode()))
	second.Resume()
	l.mirrored(t, second)
	compare(ctx, t, direct, l.image())

	l.add(&record.ZkMigrationStateRecord{ZkMigrationState: int8(driver.PostMigration)})
	waitStatus(t, second, "the migration to be finalized", func(s run.Status) bool { return s.State == driver.KRaft && s.Action == "" })
	l.add(&record.NoOpRecord{})
}

// checkOnlyControllerChanged checks that the copy changed only the znodes that identify the controller. Unlike Apache Kafka's reconciliation, it must
// not rewrite partition states.
func checkOnlyControllerChanged(ctx context.Context, t *testing.T, z *zk.Client, before *znode.Tree) {
	t.Helper()
	after, err := z.Read(ctx, nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range after.Paths() {
		a, _ := after.Get(path)
		b, _ := before.Get(path)
		ours := []string{znode.ControllerPath, znode.ControllerEpochPath, znode.MigrationPath}
		if (a.Version != b.Version || !bytes.Equal(a.Data, b.Data)) && !slices.Contains(ours, path) {
			t.Errorf("%s was %s at version %d, and is %s at version %d", path, b.Data, b.Version, a.Data, a.Version)
		}
	}
}

// TestRunnerRejectsUnsafeClaim checks that the runner leaves the existing controller in place if the cluster cannot be migrated, and that the status
// reports the reason.
func TestRunnerRejectsUnsafeClaim(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	z := startZooKeeper(ctx, t)
	loadRecorded(t, z, "before")
	direct := z.open(ctx, t)
	controller, _, err := direct.Get(ctx, znode.ControllerPath)
	if err != nil {
		t.Fatal(err)
	}
	l := newLog(t)
	id := func(id string) { z.set(t, znode.ClusterIDPath, `{"version":"1","id":"`+id+`"}`) }
	id("another-cluster-of-them")
	r := l.runner(t, 3001, z.connect)
	l.elect(r)
	waitStatus(t, r, "the cluster ID mismatch to be reported", func(s run.Status) bool { return strings.Contains(s.Err, "another-cluster-of-them") })
	z.create(t, znode.ReassignmentsPath, `{"version":1,"partitions":[{"topic":"orders","partition":0,"replicas":[1]}]}`)
	id(recordedCluster)
	waitStatus(t, r, "the pending reassignment to be reported", func(s run.Status) bool { return strings.Contains(s.Err, znode.ReassignmentsPath) })
	z.set(t, znode.TopicPath("orders"), "{")
	if err := z.raw.Delete("/kafka"+znode.ReassignmentsPath, -1); err != nil {
		t.Fatal(err)
	}
	waitStatus(t, r, "the invalid znode to be reported", func(s run.Status) bool { return strings.Contains(s.Err, znode.TopicPath("orders")) })
	l.add(&record.RegisterBrokerRecord{BrokerID: 2, BrokerEpoch: 9, IncarnationID: kafka.UUID{15: 2}, IsMigratingZkBroker: true, Fenced: true,
		EndPoints: []record.Endpoint{{Name: "PLAINTEXT", Host: "127.0.0.1", Port: 9092, SecurityProtocol: 3}}})
	waitStatus(t, r, "the SASL_SSL listener to be reported", func(s run.Status) bool {
		return strings.Contains(s.Err, "not claiming ZooKeeper: broker 2: ") && strings.Contains(s.Err, "SASL_SSL")
	})
	if n, _, err := direct.Get(ctx, znode.ControllerPath); err != nil || n.Version != controller.Version {
		t.Errorf("/controller is %s, %v", n.Data, err)
	}
	if at := l.image().At().Offset; r.Status().LogState != driver.PreMigration || at != 6 {
		t.Errorf("the log is at offset %d, status %+v", at, r.Status())
	}
}
