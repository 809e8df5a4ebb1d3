package main

import (
	"encoding/json"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"kvorum/broker/kvorumtest"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/internal/testkit/testwait"
)

// divergedCluster has the topic orders with the offsets 0 to 9 on brokers 2 and 3. Broker 2 has set aside other records with the offsets 1 to 5.
type divergedCluster struct {
	*testing.T
	*kvorumtest.Cluster
	sh  shell
	dir string
}

func startDiverged(t *testing.T) divergedCluster {
	t.Helper()
	c := divergedCluster{T: t, dir: t.TempDir()}
	c.Cluster, c.sh = startWithOrders(t, [][]int32{{2, 3}}, 1, kvorumtest.PropertyOf(2, "log.dirs", c.dir))
	c.Stop(3)
	c.produce("lost", 3)
	c.produce("lost", 2)
	c.Stop(2)
	c.start(3)
	c.sh.done(t, "topic", "config", "set", "orders", "unclean.leader.election.enable=true")
	c.produce("kept", 9)
	c.start(2)
	testwait.Until(t, "the records are set aside", func() bool { return c.exported() != "" })
	return c
}

func (c divergedCluster) start(id int) {
	c.Helper()
	if err := c.Start(c.Context(), id); err != nil {
		c.Fatal(err)
	}
}

func (c divergedCluster) produce(value string, count int) {
	c.Helper()
	if r := c.sh.kvorumReads(c.T, strings.Repeat(value+"\n", count), "topic", "produce", "orders", "--acks", "leader"); r.code != exit.OK {
		c.Fatalf("%+v", r)
	}
}

// exported returns the offsets of all set-aside records.
func (c divergedCluster) exported() (offsets string) {
	c.Helper()
	var copies []struct{ ID string }
	if r := c.sh.kvorum(c.T, "partitions", "set-aside", "list", "-o", "json"); json.Unmarshal([]byte(r.stdout), &copies) != nil {
		c.Fatalf("%+v", r)
	}
	for _, a := range copies {
		offsets += c.sh.done(c.T, "partitions", "set-aside", "export", a.ID, "-f", "%o")
	}
	return offsets
}

func (c divergedCluster) awaitNoFiles() {
	c.Helper()
	testwait.Until(c.T, "the files are removed", func() bool {
		files, _ := filepath.Glob(filepath.Join(c.dir, "*", "kvorum-set-aside-*.records"))
		return len(files) == 0
	})
}

func TestTrimErasesSetAsideRecords(t *testing.T) {
	t.Parallel()
	c := startDiverged(t)
	c.sh.awaitOutput(t, "partitions list orders", "3,2")
	for offset, want := range []string{"12345", "12345", "2345", "345", "45", "5", ""} {
		if c.sh.done(t, "topic", "trim", "orders", "--yes", "--offset", strconv.Itoa(offset)); c.exported() != want {
			t.Errorf("after a trim to offset %d, the export has the offsets %q, want %q", offset, c.exported(), want)
		}
	}
	c.awaitNoFiles()
}

func TestPurgeErasesSetAsideRecordsOnABrokerThatReturns(t *testing.T) {
	t.Parallel()
	c := startDiverged(t)
	if c.sh.done(t, "topic", "delete", "orders", "--yes"); c.exported() == "" {
		t.Fatal("a deletion that can be undone has removed the records")
	}
	var deleted []struct{ ID string }
	if err := json.Unmarshal([]byte(c.sh.done(t, "topic", "deleted", "-o", "json")), &deleted); err != nil {
		t.Fatal(err)
	}
	c.Stop(2)
	c.sh.wantFailure(t, "topic purge orders --yes", "specify the topic ID", "broker 2")
	c.sh.done(t, "topic", "purge", "--yes", "--", deleted[0].ID)
	c.start(2)
	c.awaitNoFiles()
}
