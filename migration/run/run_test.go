package run

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"kvorum/internal/kafka"
	"kvorum/internal/testkit/testleak"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/migration/driver"
	"kvorum/migration/zk"
)

func TestMain(m *testing.M) { testleak.Main(m) }

// preMigrationLog returns a log in the PRE_MIGRATION state.
func preMigrationLog(t *testing.T) Committed {
	t.Helper()
	im, err := image.Fold(image.Empty(), 0, 1, 0, []record.Message{
		{Record: &record.FeatureLevelRecord{Name: image.FeatureMetadataVersion, FeatureLevel: int16(image.MV39IV0)}},
		{Record: &record.ZkMigrationStateRecord{ZkMigrationState: int8(driver.PreMigration)}},
	})
	if err != nil {
		t.Fatal(err)
	}
	return Committed{Image: im, Offset: im.At().Offset}
}

func start(t *testing.T, connect string) *Runner {
	t.Helper()
	r, err := New(Config{Node: 3001, ClusterID: "c", ZooKeeper: zk.Config{Connect: connect}, Listener: "PLAINTEXT"})
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func noAppend(context.Context, kafka.LeaderEpoch, []record.Message) (kafka.Offset, error) {
	return 0, errors.New("unexpected append")
}

func TestInvalidConfigIsRejected(t *testing.T) {
	good := Config{ClusterID: "c", ZooKeeper: zk.Config{Connect: "a:1"}, Listener: "PLAINTEXT"}
	for want, change := range map[string]func(*Config){
		"zookeeper.connect":          func(c *Config) { c.ZooKeeper.Connect = "a" },
		"inter.broker.listener.name": func(c *Config) { c.Listener = "" },
		"cluster ID":                 func(c *Config) { c.ClusterID = "" },
	} {
		c := good
		change(&c)
		if _, err := New(c); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", want, err)
		}
	}
}

// TestSilentZooKeeper uses a ZooKeeper server that accepts connections but never responds. It checks that the runner's event methods do not block,
// and that both a loss of leadership and Close cancel the action in progress.
func TestSilentZooKeeper(t *testing.T) {
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	r := start(t, silent.Addr().String())
	defer r.Close()
	r.Committed(preMigrationLog(t))
	for epoch := range kafka.LeaderEpoch(3) {
		r.Elected(epoch, noAppend)
		wait(t, r, func(s Status) bool { return s.Epoch == epoch && s.Action == "look" && s.State == driver.WaitForBrokers })
		r.Deposed()
		wait(t, r, func(s Status) bool { return !s.Leads && s.Action == "" && s.State == driver.Inactive })
	}
	r.Elected(9, noAppend)
	wait(t, r, func(s Status) bool { return s.Action == "look" })
}

func wait(t *testing.T, r *Runner, done func(Status) bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !done(r.Status()); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting for the expected status: %+v", r.Status())
		}
	}
}

// TestQuorumNotReady checks that the runner does not read ZooKeeper until every controller is ready, or in a cluster that is not migrating. Events
// that arrive before the election have no effect.
func TestQuorumNotReady(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := start(t, "127.0.0.1:1")
		defer r.Close()
		r.Resume()
		r.Deposed()
		r.Elected(1, noAppend)
		synctest.Wait()
		if s := r.Status(); s.State != driver.WaitForQuorum || !s.Leads {
			t.Errorf("%+v", s)
		}
		c := preMigrationLog(t)
		c.Unready = []kafka.NodeID{3002}
		r.Committed(c)
		r.Committed(Committed{Image: image.Empty(), Offset: -1}) // stale, so it is ignored
		synctest.Wait()
		if s := r.Status(); s.State != driver.WaitForQuorum || len(s.Controllers) != 1 || s.Offset != 1 || s.LogState != driver.PreMigration {
			t.Errorf("%+v", s)
		}
	})
}

func TestBatchLength(t *testing.T) {
	message := func(bytes int) record.Message {
		text := strings.Repeat("a", bytes)
		return record.Message{Record: &record.ConfigRecord{ResourceType: 2, ResourceName: "t", Name: "k", Value: &text}}
	}
	for _, c := range []struct{ count, bytes, want int }{
		{1, 1, 1}, {maxBatchRecords, 1, maxBatchRecords}, {maxBatchRecords + 1, 1, maxBatchRecords}, {10, 30 << 10, maxBatchBytes / (30 << 10)},
	} {
		var all []record.Message
		for range c.count {
			all = append(all, message(c.bytes))
		}
		if n, err := batchLength(all); n != c.want || err != nil {
			t.Errorf("%d records of %d bytes: got %d, %v, want %d", c.count, c.bytes, n, err, c.want)
		}
	}
	if _, err := batchLength([]record.Message{{Record: &record.NoOpRecord{}, Version: 99}}); err == nil {
		t.Error("got no error for a record with an unknown version")
	}
}

// TestOnlyInLog checks that the report does not depend on dual write, which may have stopped, and that it has a limit.
func TestOnlyInLog(t *testing.T) {
	r, c := start(t, "127.0.0.1:1"), preMigrationLog(t)
	defer r.Close()
	commit := func(added record.Record) []string {
		im, err := image.Fold(c.Image, c.Offset+1, 1, 0, []record.Message{{Record: added}})
		if err != nil {
			t.Fatal(err)
		}
		c = Committed{Image: im, Offset: im.At().Offset}
		r.Committed(c)
		return r.OnlyInLog()
	}
	commit(&record.ZkMigrationStateRecord{ZkMigrationState: int8(driver.Migration)})
	if got := commit(&record.ConfigRecord{ResourceType: 4, ResourceName: "1", Name: "ssl.key.password", Value: new("a")}); got == nil || len(got) > 0 {
		t.Errorf("got %#v for a password, want an empty list", got)
	}
	for i := range maxOnlyInLog + 5 {
		got := commit(&record.ConfigRecord{ResourceType: 32, ResourceName: fmt.Sprint("group-", i), Name: "consumer.session.timeout.ms", Value: new("1")})
		if len(got) != min(i, maxOnlyInLog)+1 || !strings.Contains(got[0], "group-0") {
			t.Fatalf("after group %d: %q", i, got)
		}
	}
}
