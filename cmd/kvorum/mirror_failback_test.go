package main

import (
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/broker/kvorumtest"
	"kvorum/cmd/kvorum/internal/exit"
)

const eagerCompaction = " -c cleanup.policy=compact -c segment.ms=20 -c min.cleanable.dirty.ratio=0"

// startCleaningSite starts a cluster whose retention and compaction act within moments.
func startCleaningSite(t *testing.T) (site, *kvorumtest.Cluster) {
	c := kvorumtest.StartCluster(t, 1, kvorumtest.Property("log.cleaner.backoff.ms", "20"), kvorumtest.Property("log.initial.task.delay.ms", "20"),
		kvorumtest.Property("log.retention.check.interval.ms", "20"))
	return site{t, c.Bootstrap}, c
}

// put writes records of the form KEY=VALUE. An empty value is a tombstone.
func (s site) put(topic string, records ...string) {
	s.t.Helper()
	if r := kvorumReads(s.t, strings.Join(records, "\n")+"\n", "topic", "produce", topic, "-Z", "-f", `%k=%v\n`, "-b", s.address); r.code != exit.OK {
		s.t.Fatalf("produce to %s: %+v", topic, r)
	}
}

func (s site) records(topic string) string {
	s.t.Helper()
	return s.expect(exit.OK, "topic consume "+topic+" -o :end -f %k=%v;")
}

// tickUntilGone writes to a topic until retention or compaction has removed the records with a text.
func (s site) tickUntilGone(topic, text string) {
	s.t.Helper()
	for deadline := time.Now().Add(time.Minute); strings.Contains(s.records(topic), text); time.Sleep(30 * time.Millisecond) {
		if s.put(topic, "tick=1"); time.Now().After(deadline) {
			s.t.Fatalf("%s still has %s", topic, text)
		}
	}
}

// awaitValues waits until the keys of a topic, other than the ticks, have the given latest values.
func (s site) awaitValues(topic string, want map[string]string) {
	s.t.Helper()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(20 * time.Millisecond) {
		got := map[string]string{}
		for record := range strings.SplitSeq(s.records(topic), ";") {
			key, value, _ := strings.Cut(record, "=")
			if got[key] = value; value == "" || key == "tick" {
				delete(got, key)
			}
		}
		if maps.Equal(got, want) {
			return
		} else if time.Now().After(deadline) {
			s.t.Fatalf("%s has %v, want %v", topic, got, want)
		}
	}
}

func TestMirrorFailbackRoundsRetainEveryKey(t *testing.T) {
	t.Parallel()
	primary, _ := startCleaningSite(t)
	standby, _ := startCleaningSite(t)
	primary.expect(exit.OK, "topic create balances"+eagerCompaction)
	primary.expect(exit.OK, "topic create events -c segment.ms=20 -c retention.bytes=2000 -c compression.type=uncompressed")
	standby.expect(exit.OK, "mirror create dr --topics .* --source "+primary.address)
	standby.await(exit.OK, "topic config set balances segment.ms=20")
	standby.await(exit.OK, "topic config set events segment.ms=20")
	want := map[string]string{}
	write := func(s site, key string) {
		want[key] = "kept"
		s.put("balances", key+"=kept")
		s.put("events", key+"=kept")
	}
	for round := range 4 {
		key := fmt.Sprint("before", round)
		write(primary, key)
		standby.awaitValues("balances", want)
		standby.awaitValues("events", want)
		standby.expect(exit.OK, "mirror failover dr")
		write(standby, fmt.Sprint("after", round))

		// The old primary continues. In all rounds but one, its diverged records displace mirrored ones.
		intact := round == 2
		if primary.put("balances", "diverged=lost"); !intact {
			primary.put("balances", key+"=lost")
			primary.tickUntilGone("balances", key+"=kept")
			primary.put("events", "large="+strings.Repeat("x", 3000))
			primary.tickUntilGone("events", key+"=kept")
			standby.expect(exit.OK, "mirror reverse dr --dry-run", "copy again 2 partitions")
			standby.expect(exit.Failure, "mirror reverse dr", "COPIED AGAIN", "not confirmed")
		}
		if out := standby.expect(exit.OK, "mirror reverse dr --yes", "dr: reversed"); strings.Contains(out, "COPIED AGAIN") == intact {
			t.Errorf("round %d:\n%s", round, out)
		}
		primary.awaitValues("balances", want)
		primary.awaitValues("events", want)
		primary.expect(exit.OK, "mirror verify dr")
		primary, standby = standby, primary
	}
	standby.expect(exit.OK, "topic trim events --offset 1 --yes")
	standby.expect(exit.OK, "mirror reverse dr", "promote: balances events", "RETAINED ON THE OLD SOURCE COUNT events-0 0-0")
	standby.awaitValues("balances", want)
}

func TestMirrorReportsMissedTombstones(t *testing.T) {
	t.Parallel()
	east, _ := startCleaningSite(t)
	west, cluster := startCleaningSite(t)
	for _, topic := range []string{"users", "prices", "stock"} {
		east.expect(exit.OK, "topic create "+topic+eagerCompaction)
		east.put(topic, "alice=1", "bob=1")
	}
	west.expect(exit.OK, "mirror create m --topics .* --source "+east.address)
	west.await(exit.OK, "mirror verify m", "6 records are identical")
	// These replicas do not repair themselves, because they are to retain more history than the source.
	west.expect(exit.OK, "topic config set users min.compaction.lag.ms=1")
	west.expect(exit.OK, "topic config set prices cleanup.policy=delete retention.ms=-1 --yes")
	restart := func(whileDown func()) {
		cluster.Stop(1)
		whileDown()
		if err := cluster.Start(t.Context(), 1); err != nil {
			t.Fatal(err)
		}
	}
	restart(func() {
		east.expect(exit.OK, "topic config set users delete.retention.ms=1")
		east.expect(exit.OK, "topic config set prices delete.retention.ms=1")
		east.put("users", "alice=")
		east.tickUntilGone("users", "alice=")
		for _, topic := range []string{"prices", "stock"} {
			east.put(topic, "bob=2", "bob=3")
			east.tickUntilGone(topic, "bob=2")
		}
		east.expect(exit.OK, "topic config set prices min.compaction.lag.ms=3600000")
	})
	suspect := []string{"users suspect 1 0", "prices suspect 1 0", "stock mirroring 1 0", "--recopy"}
	west.await(exit.Unhealthy, "mirror status m", suspect...)
	restart(func() {})
	west.await(exit.Unhealthy, "mirror status m", suspect...)
	west.await(exit.Unhealthy, "cluster health", "topic users of mirror m may have other keys")
	west.expect(exit.OK, "mirror failover m --dry-run", "users-0 may have other keys")
	west.expect(exit.Unhealthy, "mirror promote m", "may have other keys")
	west.expect(exit.Unhealthy, "mirror verify m --topics users", "offset 0: the record's key is deleted at the source")
	west.expect(exit.OK, "mirror verify m --topics prices,stock")
	west.expect(exit.OK, "mirror resume m --topics prices --accept-keys", "prices-0")

	// A group of the destination retains its offset, but not the leader epoch of the old log.
	client, err := kgo.NewClient(kgo.SeedBrokers(west.address))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	if err := admin.CommitAllOffsets(t.Context(), "local", kadm.Offsets{"users": {0: {Topic: "users", At: 2, LeaderEpoch: 0}}}); err != nil {
		t.Fatal(err)
	}
	east.expect(exit.OK, "topic config set users delete.retention.ms=86400000")
	restart(func() {}) // The leader reads the source's configs again.
	west.await(exit.Unhealthy, "mirror status m", "users suspect", "prices mirroring")
	leave := west.joinGroup("local", "users")
	west.expect(exit.Failure, "mirror resume m --recopy --yes", "nothing was truncated", "group local")
	leave()
	west.expect(exit.Failure, "mirror resume m --recopy", "--yes")
	west.expect(exit.Failure, "mirror resume m --recopy --topics users --partitions 1", "has no partition 1")
	west.expect(exit.OK, "mirror resume m --recopy --yes", "COPIED AGAIN", "users-0")
	west.await(exit.OK, "mirror status m", "users mirroring 1 0")
	west.awaitValues("users", map[string]string{"bob": "1"})
	west.expect(exit.OK, "partitions set-aside list", "users-0 0-")
	if got, err := admin.FetchOffsets(t.Context(), "local"); err != nil || got["users"][0].At != 2 || got["users"][0].LeaderEpoch != -1 {
		t.Errorf("got the offsets %+v and error %v, want offset 2 without a leader epoch", got, err)
	}
	west.expect(exit.OK, "mirror promote m")
	west.expect(exit.OK, "mirror verify m")
}

func TestMirrorReversesSingleTopics(t *testing.T) {
	t.Parallel()
	east, west := startSite(t, kvorumtest.Topic{Name: "a"}, kvorumtest.Topic{Name: "b"}), startSite(t)
	west.expect(exit.OK, "mirror create dr --topics .* --source "+east.address)
	written := map[string]string{}
	flows := func(topic string, from, to site) {
		t.Helper()
		value := fmt.Sprint(len(written[topic]))
		from.mustProduce(topic, value)
		written[topic] += value
		to.await(exit.OK, "topic consume "+topic+" -o :end -f %v", written[topic])
		to.expect(exit.OK, "mirror verify dr --topics "+topic)
		to.await(exit.OK, "mirror status dr")
	}
	flows("a", east, west)
	west.expect(exit.OK, "mirror reverse dr --topics a", "promote: a")
	flows("a", west, east)
	flows("b", east, west)

	// The topic returns to a mirror that is still running.
	east.expect(exit.OK, "mirror failover dr --topics a")
	west.mustProduce("a", "X")
	west.expect(exit.Failure, "mirror reverse dr --topics a --yes", "the old source may have the later records")
	east.expect(exit.Failure, "mirror reverse dr --topics a", "a-0 2-2", "not confirmed")
	west.expect(exit.OK, "mirror resume dr")
	west.expect(exit.OK, "mirror status dr", "a paused")
	east.expect(exit.OK, "mirror reverse dr --topics a --yes", "a-0 2-2")
	flows("a", east, west)

	// After a failover of the whole mirror, one topic fails back while the other retains its recovery point.
	west.expect(exit.OK, "mirror failover dr")
	east.mustProduce("b", "X")
	west.expect(exit.OK, "mirror reverse dr --topics a")
	flows("a", west, east)
	east.expect(exit.OK, "mirror reverse dr --topics a", "reopen the finished mirror dr")
	flows("a", east, west)
	west.expect(exit.OK, "mirror reverse dr --topics b --yes", "b-0 1-1")
	flows("b", west, east)

	// Without --topics, the reverse mirror follows the whole pattern again.
	east.expect(exit.OK, "mirror reverse dr")
	east.expect(exit.OK, "topic create c")
	for _, topic := range []string{"a", "b", "c"} {
		flows(topic, east, west)
	}
}
