package main

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/mirrors/cutover"
	"kvorum/broker/kvorumtest"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/protocol"
)

// site runs commands against one cluster.
type site struct {
	t       *testing.T
	address string
}

// startSite starts a cluster with an authorizer. Its clients are not super users.
func startSite(t *testing.T, topics ...kvorumtest.Topic) site {
	s := site{t, kvorumtest.Start(t, kvorumtest.Topics(topics...),
		withAuthorizer,
		kvorumtest.Property("allow.everyone.if.no.acl.found", "true"))}
	s.expect(exit.OK, "acl create --allow User:* --operation all topic:*")
	return s
}

func (s site) run(line string) cmdResult {
	s.t.Helper()
	return kvorum(s.t, append(words(line), "-b", s.address)...)
}

func (r cmdResult) matches(code int, texts []string) bool {
	for _, text := range texts {
		if !strings.Contains(strings.Join(strings.Fields(r.stdout+r.stderr), " "), text) {
			return false
		}
	}
	return r.code == code
}

// expect runs a command, checks its exit status and output, and returns its standard output.
func (s site) expect(code int, line string, texts ...string) string {
	s.t.Helper()
	r := s.run(line)
	if !r.matches(code, texts) {
		s.t.Fatalf("kvorum %s: got status %d, want %d and %q:\n%s%s", line, r.code, code, texts, r.stdout, r.stderr)
	}
	return r.stdout
}

// await repeats a command until it has the exit status and the output.
func (s site) await(code int, line string, texts ...string) {
	s.t.Helper()
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(20 * time.Millisecond) {
		if s.run(line).matches(code, texts) {
			return
		}
	}
	s.expect(code, line, texts...)
}

// produce writes one record for each letter of values to partition 0.
func (s site) produce(topic, values string) cmdResult {
	s.t.Helper()
	return kvorumReads(s.t, strings.Join(strings.Split(values, ""), "\n")+"\n", "topic", "produce", topic, "-p", "0", "-b", s.address)
}

func (s site) mustProduce(topic, values string) {
	s.t.Helper()
	if r := s.produce(topic, values); r.code != exit.OK {
		s.t.Fatalf("produce to %s: %+v", topic, r)
	}
}

// openTransaction writes a record to partition 0 in a transaction that stays open.
func (s site) openTransaction(topic string) *kgo.Client {
	s.t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(s.address), kgo.TransactionalID("open"), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.TransactionTimeout(10*time.Minute))
	if err == nil {
		s.t.Cleanup(client.Close)
		err = client.BeginTransaction()
	}
	if err == nil {
		err = client.ProduceSync(s.t.Context(), &kgo.Record{Topic: topic, Value: []byte("T")}).FirstErr()
	}
	if err != nil {
		s.t.Fatal(err)
	}
	return client
}

// joinGroup adds a member that commits nothing to a group, and returns the function that removes the member.
func (s site) joinGroup(group, topic string) (leave func()) {
	s.t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(s.address), kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic), kgo.DisableAutoCommit())
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(client.Close)
	s.await(exit.OK, "group describe "+group, "Stable")
	return client.Close
}

func shareStart(group, topic string, offset int64) kmsg.Request {
	return &kmsg.AlterShareGroupOffsetsRequest{GroupID: group, Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{{
		Topic: topic, Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: offset}},
	}}}
}

// startShareGroup creates a share group with a start offset in partition 0.
func (s site) startShareGroup(group, topic string, offset int64) {
	s.t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(s.address))
	if err == nil {
		defer client.Close()
		_, err = client.Request(s.t.Context(), shareStart(group, topic, offset))
	}
	if err != nil {
		s.t.Fatal(err)
	}
	s.await(exit.OK, "group describe "+group, fmt.Sprint(topic, " 0 ", offset))
}

func TestMirrorMigration(t *testing.T) {
	t.Parallel()
	old, next := startSite(t, kvorumtest.Topic{Name: "orders", Partitions: 2}, kvorumtest.Topic{Name: "clicks"}), startSite(t)
	old.mustProduce("orders", "abc")
	old.mustProduce("clicks", "xy")
	old.expect(exit.OK, "group reset-offsets billing --topic orders:0 --to-offset 2 --execute")
	create := "mirror create legacy --topics orders|clicks --acls --source " + old.address

	const denyConfigs = "--deny User:* --operation describe-configs topic:clicks"
	old.expect(exit.OK, "acl create "+denyConfigs)
	next.expect(exit.Unhealthy, create, "missing-permission", "--force")
	old.expect(exit.OK, "acl delete "+denyConfigs)
	next.expect(exit.OK, create+" --dry-run --bandwidth 1MB", "orders 2 3", "2 topics, 3 partitions, 1 group", "--replicas sets", "would create")
	next.expect(exit.OK, create+" --dry-run --groups billing,shipping --follow-log-start tmp", "instead of commas", "no mirrored topic", "NOT COPIED")
	next.expect(exit.OK, "mirror list", "no mirrors found")
	next.expect(exit.OK, create, "legacy: created")
	next.expect(exit.Failure, create, "already exists")
	next.await(exit.OK, "mirror status legacy", "orders mirroring 2 0", "clicks mirroring 1 0", "billing inactive orders copied")
	next.await(exit.OK, "mirror verify legacy", "5 records are identical in 3 partitions")
	next.expect(exit.Failure, "mirror verify legacy --source "+next.address, "but the source of mirror legacy is cluster")
	next.expect(exit.Failure, "mirror delete legacy", "still being mirrored")
	next.expect(exit.Failure, "mirror failover legacy --topics payments", `"payments" does not exist`)
	next.expect(exit.Failure, "topic delete orders --yes", "Promote or fail over the topic first", "`kvorum mirror list`")

	// A selected topic whose name is in use here makes the mirror incomplete.
	next.expect(exit.OK, "topic create taken")
	old.expect(exit.OK, "topic create taken")
	next.expect(exit.OK, "mirror update legacy --topics orders|clicks|taken", "do not delete them")
	next.await(exit.Unhealthy, "mirror status legacy", "State: incomplete", "topic-exists")
	next.expect(exit.Unhealthy, "mirror verify legacy", "lacks source topics that its pattern selects: taken")
	next.expect(exit.OK, "group reset-offsets local --topic taken:0 --to-offset 0 --execute")
	old.expect(exit.OK, "group reset-offsets local --topic orders:0 --to-offset 0 --execute")
	old.expect(exit.OK, "acl create --allow User:* --operation all group:local")
	next.expect(exit.OK, "mirror update legacy --exclude-topics taken", `its own groups with those names: "local"`)
	next.expect(exit.Unhealthy, "mirror verify legacy", `The ACLs of these groups are not copied: "local"`)
	next.expect(exit.OK, "mirror update legacy --exclude-groups local")
	next.expect(exit.OK, "mirror update legacy --bandwidth 8MiB", "legacy: updated")

	// An ACL that the operator has created too remains if its group starts to consume a local topic.
	const grant = "acl create --allow User:* --operation all group:billing"
	old.expect(exit.OK, grant)
	next.await(exit.OK, "mirror verify legacy")
	next.await(exit.OK, "acl list group:billing", "ALLOW")
	next.expect(exit.OK, grant, "already exists")
	next.commit("billing", "taken", 0)
	next.expect(exit.OK, "mirror verify legacy")
	next.expect(exit.OK, "acl list group:billing", "ALLOW")

	// The source's retention overtakes a paused topic.
	next.expect(exit.OK, "mirror pause legacy --topics clicks", "clicks: paused")
	next.await(exit.OK, "mirror status legacy", "clicks paused 1 >=0", "8.0 MiB/s")
	next.expect(exit.Unhealthy, "mirror promote legacy", "clicks: is paused; run `kvorum mirror resume legacy`")
	old.mustProduce("clicks", "123")
	old.mustProduce("clicks", "4")
	old.expect(exit.OK, "topic trim clicks --offset 5 --yes")
	next.expect(exit.Failure, "mirror verify legacy --topics clicks", "no record of mirror legacy could be compared")
	next.expect(exit.OK, "mirror resume legacy --topics clicks")
	next.await(exit.Unhealthy, "mirror status legacy", "clicks gap", "kvorum mirror resume legacy --topics clicks --accept-gap")
	next.expect(exit.Unhealthy, "mirror list", "gap 2 3")
	next.expect(exit.OK, "mirror status legacy --topics orders")
	next.expect(exit.Unhealthy, "mirror verify legacy", "no longer copies, such as in clicks-0 from offset 2")
	next.expect(exit.OK, "mirror resume legacy --accept-gap", "clicks-0 2-4 3")
	next.await(exit.OK, "mirror verify legacy --topics clicks", "clicks-0 5-5 1 0 0 5 0")

	// A promotion that does not start leaves the source writable.
	old.expect(exit.OK, "topic config set clicks retention.ms=3600000")
	transaction := old.openTransaction("orders")
	next.await(exit.Unhealthy, "mirror promote legacy --deny-writes --timeout 1s", "a transaction is open at the source since offset 3")
	if err := transaction.EndTransaction(t.Context(), kgo.TryCommit); err != nil {
		t.Fatal(err)
	}
	old.mustProduce("orders", "d")
	next.await(exit.OK, "mirror status legacy", "config-pending", "--accept-configs")
	if out := next.expect(exit.OK, "mirror resume legacy --accept-configs", "retention.ms"); strings.Contains(out, "--accept-configs") {
		t.Errorf("the command recommends itself:\n%s", out)
	}
	next.expect(exit.OK, "topic describe clicks", "3600000")

	old.expect(exit.OK, "group reset-offsets billing --topic orders:0 --to-offset 6 --execute")
	next.expect(exit.OK, "mirror promote legacy --topics orders --deny-writes", "orders-0 6", "1 topic is writable", "super users", "kvorum acl delete")
	next.expect(exit.OK, "group describe billing", "orders 0 6")
	next.mustProduce("orders", "e")
	if r := old.produce("orders", "f"); r.code == exit.OK {
		t.Error("the source accepts writes after --deny-writes")
	}
	if r := next.produce("clicks", "5"); r.code == exit.OK {
		t.Error("a topic that was not promoted accepts writes")
	}
	next.expect(exit.OK, "mirror verify legacy --topics orders", "orders-0 0-5 5 0 0 0 0")

	// A repeated promotion reports a write that has reached the source since.
	old.expect(exit.OK, "acl delete --deny User:* --operation write topic:orders")
	old.mustProduce("orders", "f")
	next.expect(exit.Unhealthy, "mirror promote legacy --source "+old.address, "2 topics are writable", "in orders-0 from offset 6")
	next.expect(exit.Unhealthy, "mirror verify legacy", "in orders-0 from offset 6")
	old.expect(exit.OK, "topic delete clicks --yes")
	next.expect(exit.Unhealthy, "mirror promote legacy --source "+old.address, "in orders-0 from offset 6")
	next.expect(exit.OK, "mirror status legacy --partitions", "State: promoted")
	next.expect(exit.OK, "mirror delete legacy", "legacy: deleted", "the copied ACLs remain")
	next.expect(exit.Failure, "mirror status legacy", "mirror legacy does not exist")
}

func TestMirrorFailoverAndReversal(t *testing.T) {
	t.Parallel()
	east, west := startSite(t, kvorumtest.Topic{Name: "orders", Partitions: 2}), startSite(t)
	east.mustProduce("orders", "abc")
	east.openTransaction("orders")
	west.expect(exit.OK, "mirror create dr --topics .* --source "+east.address)
	west.await(exit.OK, "mirror verify dr", "4 records are identical")
	west.expect(exit.OK, "mirror failover dr --dry-run", "orders-0 mirroring 4", "would fail over 1 topic")
	var result cutover.Result
	if err := json.Unmarshal([]byte(west.expect(exit.OK, "mirror failover dr -o json")), &result); err != nil {
		t.Fatal(err)
	}
	if stop := result.Partitions[0].Stop; stop.EndOffset != 4 || len(stop.Aborted) != 1 || stop.Aborted[0].FirstOffset != 3 {
		t.Errorf("got the recovery point %+v", stop)
	}
	west.expect(exit.OK, "mirror failover dr", "ABORTED IN", "1 topic is writable")
	west.mustProduce("orders", "w")

	// The old source continues on its own, and has a group that has consumed those records.
	east.mustProduce("orders", "12345")
	east.expect(exit.OK, "group reset-offsets billing --topic orders:0 --to-offset 8 --execute")
	east.startShareGroup("workers", "orders", 7)
	east.expect(exit.OK, "acl create --deny User:* --operation write topic:orders")
	west.expect(exit.OK, "mirror reverse dr --dry-run", "orders-0 4-8 5", "create mirror dr", "delete the ACL")
	east.expect(exit.OK, "mirror list", "no mirrors found")
	west.expect(exit.Failure, "mirror reverse dr", "orders-0 4-8 5", "not confirmed")
	east.expect(exit.OK, "mirror status dr", "unfinished reversal")

	// If the operator resumes the reverse mirror instead, its leaders find the divergence.
	east.expect(exit.OK, "mirror resume dr")
	east.await(exit.Unhealthy, "mirror status dr", "orders diverged", "--truncate")
	east.expect(exit.OK, "mirror resume dr --truncate --dry-run", "orders-0 4-8 5", "billing orders-0 8 4")
	east.expect(exit.Failure, "mirror resume dr --truncate", "--yes")
	stop := east.joinGroup("billing", "orders")
	west.expect(exit.Failure, "mirror reverse dr --yes", "nothing was truncated, because group billing would skip records")
	stop()
	west.expect(exit.OK, "mirror reverse dr --yes", "orders-0 4-8 5", "billing orders-0 8 4", "dr: reversed")
	east.expect(exit.OK, "partitions set-aside list", "orders-0 4-8")
	east.expect(exit.OK, "group describe billing", "orders 0 4")
	east.expect(exit.OK, "group describe workers", "orders 0 4")
	west.expect(exit.OK, "mirror reverse dr", "dr: reversed")

	// A planned swap returns the applications to the first cluster.
	west.mustProduce("orders", "x")
	west.expect(exit.OK, "group reset-offsets billing --topic orders:0 --to-offset 7 --execute")
	east.expect(exit.OK, "mirror reverse dr", "delete the finished mirror dr", "promote: orders")
	east.expect(exit.OK, "group describe billing", "orders 0 7")
	east.mustProduce("orders", "y")
	if r := west.produce("orders", "z"); r.code == exit.OK {
		t.Error("the old source accepts writes after a swap")
	}
	west.await(exit.OK, "mirror verify dr", "7 records are identical")
	west.expect(exit.OK, "topic consume orders -o :end --read-committed -f %v", "abcwxy")

	// After a second failover, only the cluster that failed over last can become the primary.
	west.expect(exit.OK, "mirror failover dr")
	east.expect(exit.Failure, "mirror reverse dr --reverse-name back --yes", "the old source may have the later records")
	west.expect(exit.OK, "mirror list", "promoted (failover)")

	// The leaders cannot compare the records that the primary has deleted, or a partition that has no stop point.
	east.mustProduce("orders", "EE")
	west.mustProduce("orders", "WWW")
	west.expect(exit.OK, "topic trim orders --offset end --yes")
	for _, s := range []site{east, west} {
		s.expect(exit.OK, "topic add-partitions orders --total 3")
		s.expect(exit.OK, "topic create both")
	}
	east.expect(exit.OK, "topic create eastonly")
	if r := kvorumReads(t, "E\n", words("topic produce orders -p 2 -b "+east.address)...); r.code != exit.OK {
		t.Fatalf("%+v", r)
	}
	shown := []string{"delete the finished mirror dr", "orders-0 8-9 2", "orders-2 0-0 1", "eastonly this cluster does not have", "both both clusters"}
	west.expect(exit.OK, "mirror reverse dr --dry-run", shown...)
	west.expect(exit.Unhealthy, "mirror reverse dr --yes", append(shown, "in state gap")...)
	east.await(exit.OK, "partitions set-aside list", "orders-0 8-9", "orders-2 0")
	east.expect(exit.OK, "mirror resume dr --accept-gap", "orders-0 8-10")
	west.mustProduce("orders", "z")
	east.await(exit.OK, "topic consume orders -o :end --read-committed -f %v", "abcwxyz")
	west.expect(exit.Unhealthy, "mirror reverse dr", "in state incomplete") // It asks for no confirmation, because nothing has diverged.
}

func TestMirrorPromotionSurvivesFaults(t *testing.T) {
	t.Parallel()
	orders := kvorumtest.Topic{Name: "orders", Partitions: 2, Records: []*kgo.Record{{}, {Partition: 1}}}
	old := startSite(t, orders, kvorumtest.Topic{Name: "clicks", Partitions: 2})
	cluster := kvorumtest.StartCluster(t, 2)
	next := site{t, cluster.Bootstrap}
	next.expect(exit.OK, "mirror create legacy --topics .* --replicas 1 --source "+old.address)

	sync := cluster.Inject(kvorumtest.Fault{Requests: []kmsg.Key{kmsg.Key(protocol.KeySyncMirror)}, Times: 1, DropRequest: true})
	alter := cluster.Inject(kvorumtest.Fault{Requests: []kmsg.Key{kmsg.Key(protocol.KeyAlterMirror)}, Times: 1, DropAnswer: true})
	next.expect(exit.OK, "mirror promote legacy --topics orders --deny-writes", "1 topic is writable")
	if sync.Count()+alter.Count() != 2 {
		t.Errorf("the faults applied to %d and %d requests", sync.Count(), alter.Count())
	}
	old.expect(exit.OK, "acl list topic:orders", "DENY")

	old.expect(exit.OK, "acl create --allow User:* --operation describe cluster") // The first ACL on the cluster denies everything else.
	next.await(exit.Failure, "mirror promote legacy --deny-writes --dry-run", "needs ALTER on the cluster")

	cluster.Stop(2)
	next.await(exit.Unhealthy, "mirror status legacy", "clicks unknown 2 - -")
	next.await(exit.Unhealthy, "mirror failover legacy --timeout 1s", "NOT SEALED", "has no leader", "only 1 of 2 topics")
	if err := cluster.Start(t.Context(), 2); err != nil {
		t.Fatal(err)
	}
	next.expect(exit.OK, "mirror failover legacy", "2 topics are writable")
}

func TestMirrorUsageErrors(t *testing.T) {
	t.Parallel()
	for line, text := range map[string]string{
		"create m --topics a":                                 "--source or --source-profile",
		"create m --source h:1":                               "--topics '.*'",
		"create m --source h:1 --topics (":                    "missing closing )",
		"create m --source h:1 --topics a{1,2},b":             "separate names with |",
		"create m --source h --topics a":                      "HOST:PORT",
		"create m --source h:1 --topics a --source-config=":   "--source-config must not be empty",
		"create m --source h:1 --topics a --bandwidth plenty": "--bandwidth",
		"update m --source h:1":                               "requires --source-config",
		"promote m --topics=":                                 "--topics must not be empty",
		"failover m --timeout 0s":                             "at least 1s",
		"failover ''":                                         `unexpected argument ""`,
	} {
		prints(t, exit.Failure, text, words(fmt.Sprintf("mirror %s -b no-port", line))...)
	}
}
