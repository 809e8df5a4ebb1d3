//go:build processes

package zookeeper

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	client "github.com/go-zookeeper/zk"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"kvorum/integration/kit/cluster"
	"kvorum/internal/testkit/testtier"
	"kvorum/migration/driver"
	"kvorum/migration/progress"
	"kvorum/migration/zk"
	"kvorum/migration/znode"
)

// TestFaultsInDualWrite injects ZooKeeper faults during a migration of real brokers, while an idempotent producer is running. After each fault, the
// status must report the problem, and the migration must continue and pass verification. The last fault is unrecoverable, so the test rolls back.
// With KVORUM_FAULTS=all, ZooKeeper stays down for 30 s and the test migrates again at the end.
func TestFaultsInDualWrite(t *testing.T) {
	testtier.Soak(t, "KVORUM_FAULTS") // TestWholeMigrationByRunners, TestMirror and TestRollbackToZooKeeper run for every change.
	ctx := t.Context()
	c := StartWith(ctx, t, 2, map[string]string{"offsets.topic.replication.factor": "2", "offsets.topic.num.partitions": "5",
		"min.insync.replicas": "1"})
	c.Fill(ctx, t, 20) // runVerify requires at least 60 items
	z, err := zk.Open(ctx, zk.Config{Connect: c.Connect})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(z.Close)
	proxy := startRelay(t, c.ZooKeeper.Address) // the controllers connect to ZooKeeper through this proxy
	f := &faults{rollbackRun: rollbackRun{commands: commands{ctx: ctx, t: t}, c: c, z: z}, proxy: proxy, adm: kadm.NewClient(c.Client(t))}
	f.topic("load")
	w := startWriter(t, c, "load")
	f.q = c.Controllers(ctx, t, 3, map[string]string{"zookeeper.connect": proxy.address + "/kafka", "kvorum.migration.start": "command",
		"metadata.log.max.snapshot.interval.ms": "1000"})
	f.register()
	f.startMigration()
	for _, fault := range []struct {
		name   string
		inject func()
	}{
		{"external write", f.foreignWrite},
		{"session expiry", f.sessionExpires},
		{"slow ZooKeeper", f.zooKeeperSlow},
		{"ZooKeeper down", f.zooKeeperGone},
		{"second migration", f.secondMigration},
		{"a broker claims /controller", f.brokerTakesTheClaim},
	} {
		start := time.Now()
		fault.inject()
		t.Logf("%s: %v, longest producer gap %v", fault.name, time.Since(start).Round(time.Millisecond), w.gap().Round(time.Millisecond))
	}
	w.check(ctx, t, c, "load")
}

// faults injects faults into a cluster in dual write.
type faults struct {
	rollbackRun
	proxy *relay
	adm   *kadm.Client
}

// allFaults reports whether to run the slow variants of the faults.
func allFaults() bool { return os.Getenv("KVORUM_FAULTS") == "all" }

// topic creates a topic with a replica on each broker.
func (f *faults) topic(name string) {
	f.t.Helper()
	waitUntil(f.t, "topic "+name+" to be created", func() bool {
		_, err := f.adm.CreateTopic(f.ctx, 2, 2, nil, name)
		return err == nil || strings.Contains(err.Error(), "TOPIC_ALREADY_EXISTS")
	})
}

// checkDualWrite checks that dual write is working and that ZooKeeper matches the metadata log.
func (f *faults) checkDualWrite(topic string) {
	f.t.Helper()
	inZooKeeper(f.ctx, f.t, f.z, topic)
	f.status("dual write without an error", func(p *progress.Progress) bool { return mirrored(p) && p.Error == "" })
	f.verify()
}

// foreignWrite changes a znode from outside the controllers. Verification must detect the difference, and the next change to the same config must
// overwrite it.
func (f *faults) foreignWrite() {
	path := znode.TopicConfigPath(topicName(0))
	raw := f.raw()
	if _, err := raw.Set("/kafka"+path, []byte(`{"version":1,"config":{"retention.ms":"1"}}`), -1); err != nil {
		f.t.Fatal(err)
	}
	f.verifyReports(path)
	value := "7200000"
	waitUntil(f.t, "a config to be changed", func() bool {
		results, err := f.adm.AlterTopicConfigs(f.ctx, []kadm.AlterConfig{{Op: kadm.SetConfig, Name: "retention.ms", Value: &value}}, topicName(0))
		return err == nil && results[0].Err == nil
	})
	waitUntil(f.t, "the znode to match the metadata again", func() bool {
		n, ok, err := f.z.Get(f.ctx, path)
		return err == nil && ok && strings.Contains(string(n.Data), value) && strings.Contains(string(n.Data), "compact")
	})
	f.topic("after-a-foreign-write")
	f.checkDualWrite("after-a-foreign-write")
}

// verifyReports checks that `kvorum migrate verify` finds a difference in a znode.
func (f *faults) verifyReports(path string) {
	f.t.Helper()
	secret := filepath.Join(f.t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte(Secret), 0o600); err != nil {
		f.t.Fatal(err)
	}
	out, err := exec.CommandContext(f.ctx, cluster.Binary(f.t), "migrate", "verify", "--zookeeper", f.c.Connect,
		"--password-encoder-secret-file", secret, "--bootstrap-controller", strings.Join(f.q.Addresses, ",")).CombinedOutput()
	if exit, ok := errors.AsType[*exec.ExitError](err); !ok || exit.ExitCode() != 2 || !strings.Contains(string(out), path) {
		f.t.Errorf("verify does not report %s: %v: %s", path, err, out)
	}
}

// raw returns a plain ZooKeeper connection that bypasses fencing.
func (f *faults) raw() *client.Conn {
	f.t.Helper()
	raw, _, err := client.Connect([]string{f.c.ZooKeeper.Address}, 10*time.Second, client.WithLogInfo(false))
	if err != nil {
		f.t.Fatal(err)
	}
	f.t.Cleanup(raw.Close)
	return raw
}

// sessionExpires disconnects the controllers from ZooKeeper until their session expires.
func (f *faults) sessionExpires() {
	before := sessions(f.ctx, f.t, f.c.ZooKeeper.Address)
	f.proxy.set(0, true)
	f.topic("while-cut-off") // the quorum commits without ZooKeeper
	p := f.status("the status to report the lost connection", func(p *progress.Progress) bool { return p.Lag > 0 && strings.Contains(p.Error, "ZooKeeper") })
	f.t.Logf("disconnected: %s, %s", p.State, p.Error)
	f.q.Controllers[f.q.Active(f.ctx, f.t)].(*cluster.Node).AwaitSnapshot(f.ctx, f.t)
	f.verifyReports("/brokers/topics/while-cut-off") // ZooKeeper is now behind the latest snapshot.
	waitUntil(f.t, "a session to expire", func() bool {
		now := sessions(f.ctx, f.t, f.c.ZooKeeper.Address)
		return slices.ContainsFunc(before, func(id string) bool { return !slices.Contains(now, id) })
	})
	f.proxy.set(0, false)
	f.checkDualWrite("while-cut-off")
}

// responseDelay is short enough for the session's pings to succeed, and longer than the dual write of a topic normally takes.
const responseDelay = time.Second

// zooKeeperSlow delays each of ZooKeeper's responses to the controllers. The quorum must keep committing, the status must report the lag, and
// ZooKeeper must catch up.
func (f *faults) zooKeeperSlow() {
	f.proxy.slow(responseDelay)
	topics := 0
	name := func() string { return fmt.Sprint("while-slow-", topics) }
	f.topic(name())
	p := f.status("a ZooKeeper lag", func(p *progress.Progress) bool {
		if inState(driver.DualWrite)(p) && p.Lag > 0 {
			return true
		}
		topics++ // ZooKeeper may have caught up while this test was paused
		f.topic(name())
		return false
	})
	f.t.Logf("slow: %s, %d records behind", p.State, p.Lag)
	inZooKeeper(f.ctx, f.t, f.z, name())
	f.proxy.slow(0)
	f.checkDualWrite(name())
}

// zooKeeperGone stops the ZooKeeper server, which also affects the brokers.
func (f *faults) zooKeeperGone() {
	f.c.ZooKeeper.Stop(f.t)
	f.topic("without-zookeeper")
	f.status("the status to report the lost connection", func(p *progress.Progress) bool { return p.Lag > 0 && strings.Contains(p.Error, "ZooKeeper") })
	if allFaults() {
		time.Sleep(30 * time.Second) // duration of the outage
	}
	f.c.ZooKeeper.Start(f.ctx, f.t)
	f.checkDualWrite("without-zookeeper")
}

// secondMigration starts a second controller quorum for the same cluster. It must stop and report that another quorum is already migrating.
func (f *faults) secondMigration() {
	second := commands{f.ctx, f.t, f.c.Controllers(f.ctx, f.t, 1, map[string]string{})}
	p := second.status("the second migration to stop", inState(driver.Stopped))
	if !strings.Contains(p.Reason, "another quorum is migrating or has migrated this cluster") {
		f.t.Errorf("the second migration stopped for an unexpected reason: %s", p.Reason)
	}
	second.mustFail("another quorum is migrating or has migrated this cluster", "status")
	for _, n := range second.q.Controllers {
		n.Stop(f.t)
	}
	f.topic("after-a-second")
	f.checkDualWrite("after-a-second")
}

// brokerTakesTheClaim deletes /controller, so that one of the Apache Kafka brokers claims it and becomes the controller. The migration must stop at
// its next write, and the test then rolls it back.
func (f *faults) brokerTakesTheClaim() {
	if err := f.raw().Delete("/kafka"+znode.ControllerPath, -1); err != nil {
		f.t.Fatal(err)
	}
	waitUntil(f.t, "a broker to claim /controller", func() bool {
		n, ok, err := f.z.Get(f.ctx, znode.ControllerPath)
		return err == nil && ok && strings.Contains(string(n.Data), `"kraftControllerEpoch":-1`)
	})
	f.write()
	p := f.status("the migration to stop", inState(driver.Stopped))
	f.t.Logf("after a broker claimed /controller: %s", p.Reason)
	f.mustFail("another controller has claimed ZooKeeper", "status")
	f.mustFail("dual write has stopped", "rollback", "--execute")
	f.must("rollback", "--execute", "--allow", "only-in-log")
	checkRolledBack(f.ctx, f.t, f.z)
	for _, n := range f.q.Controllers {
		n.Stop(f.t)
	}
	f.topic("by-the-brokers")
	inZooKeeper(f.ctx, f.t, f.z, "by-the-brokers")
	if allFaults() {
		f.q = f.c.Controllers(f.ctx, f.t, 3, map[string]string{"kvorum.migration.start": "command"})
		f.register()
		f.startMigration()
		f.topic("migrated-again")
		f.checkDualWrite("migrated-again")
	}
}

// write makes the quorum commit a change that must be written to ZooKeeper. It sends the request directly to the active controller, because the
// brokers would forward it to the broker that claimed /controller.
func (f *faults) write() {
	f.t.Helper()
	waitUntil(f.t, "the quorum to commit a change", func() bool {
		err := cluster.TopicSpec{Name: "unwritten", Partitions: 1, Replicas: 2}.RequestAt(f.ctx, f.q.Addresses[f.q.Active(f.ctx, f.t)])
		return err == nil || errors.Is(err, kerr.TopicAlreadyExists)
	})
}
