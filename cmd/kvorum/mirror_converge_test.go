package main

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/broker/kvorumtest"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/internal/testkit/testwait"
)

func TestMirrorFollowsARevocation(t *testing.T) {
	t.Parallel()
	east, west := startSite(t, kvorumtest.Topic{Name: "orders"}, kvorumtest.Topic{Name: "abandoned"}), startSite(t)
	east.mustProduce("orders", "ab")
	east.commit("billing", "orders", 1)
	revoked := []string{"--allow User:app --operation read topic:orders", "--allow User:app --operation read group:billing",
		"--deny User:bob --operation read topic:orders", "--allow User:adopted --operation write topic:orders"}
	for _, acl := range append([]string{"--allow User:* --operation all group:*", "--allow User:old --operation read topic:abandoned"}, revoked...) {
		east.expect(exit.OK, "acl create "+acl)
	}
	west.expect(exit.OK, "acl create --allow User:* --operation all group:*")
	west.expect(exit.OK, "mirror create dr --topics .* --acls --source "+east.address)
	acls := func(text string) int { return strings.Count(west.expect(exit.OK, "acl list"), text) }
	testwait.Until(t, "the ACLs are copied", func() bool {
		return acls("User:app") == 2 && acls("User:bob")+acls("User:adopted")+acls("User:old") == 3
	})

	west.expect(exit.OK, "acl create "+revoked[3])
	for _, acl := range revoked {
		east.expect(exit.OK, "acl delete --yes "+acl)
	}
	testwait.Until(t, "the copies are deleted", func() bool { return acls("User:app") == 0 })
	if acls("User:adopted") != 1 || acls("User:old") != 1 {
		t.Errorf("the operator's ACL and the ACL that is still valid must remain:\n%s", west.expect(exit.OK, "acl list"))
	}
	testwait.Until(t, "the DENY is deleted", func() bool { return acls("User:bob") == 0 })

	west.expect(exit.OK, "mirror failover dr --yes")
	if west.expect(exit.OK, "topic delete abandoned --yes"); acls("User:old") != 0 {
		t.Error("the copied ACL would open the next topic with that name")
	}
}

func TestMirrorTopicsIgnoreTheDefaultsOfTheDestination(t *testing.T) {
	t.Parallel()
	east, west := startSite(t, kvorumtest.Topic{Name: "orders"}), startSite(t)
	west.expect(exit.OK, "mirror create dr --topics orders --source "+east.address)
	west.await(exit.OK, "topic config get orders retention.ms", "604800000")
	west.expect(exit.OK, "cluster config set log.retention.ms=1 log.retention.bytes=1 --yes")
	west.expect(exit.OK, "topic config get orders retention.ms", "604800000")
	west.expect(exit.OK, "topic config get orders retention.bytes", "-1")
}

func TestMirrorRepairsMissedTombstonesOnEveryReplica(t *testing.T) {
	t.Parallel()
	east, _ := startCleaningSite(t)
	cluster := kvorumtest.StartCluster(t, 3)
	west := site{t, cluster.Bootstrap}
	east.expect(exit.OK, "topic create users"+eagerCompaction+" -c delete.retention.ms=1")
	east.put("users", "alice=1", "bob=1")
	west.expect(exit.OK, "mirror create m --topics users --replicas 3 --source "+east.address)
	west.await(exit.OK, "mirror verify m", "2 records are identical")
	west.expect(exit.OK, "mirror pause m")
	west.await(exit.OK, "mirror status m", "users paused")
	east.put("users", "alice=")
	east.tickUntilGone("users", "alice=")
	west.expect(exit.OK, "mirror resume m")
	west.awaitValues("users", map[string]string{"bob": "1"})
	west.await(exit.OK, "mirror status m", "users mirroring 1 0")
	west.expect(exit.OK, "mirror promote m")
	for _, replicas := range []string{"1,2,3", "2,3,1", "3,1,2"} {
		west.expect(exit.OK, "partitions move users-0="+replicas)
		west.await(exit.OK, "partitions elect --topics users")
		if records := west.records("users"); strings.Contains(records, "alice") || !strings.Contains(records, "bob=1") {
			t.Errorf("the first replica of %s has %s", replicas, records)
		}
	}
}

func TestFailoverListsTheProducersThatMayBeAffected(t *testing.T) {
	t.Parallel()
	east, west := startSite(t, kvorumtest.Topic{Name: "orders"}), startSite(t)
	if err := east.openTransaction("orders").EndTransaction(t.Context(), kgo.TryCommit); err != nil {
		t.Fatal(err)
	}
	east.await(exit.OK, "topic consume orders -o :end -f %v", "T")
	west.expect(exit.OK, "mirror create dr --topics orders --source "+east.address)
	west.await(exit.OK, "mirror promote dr --dry-run")
	for range 2 { // A repeated command has the same list.
		_, list, _ := strings.Cut(west.expect(exit.OK, "mirror failover dr --yes"), "PRODUCER THAT MAY HAVE PARTIAL TRANSACTIONS")
		if !strings.Contains(list, "orders") {
			t.Errorf("the producer whose transaction is committed here is not listed: %q", list)
		}
	}
}
