//go:build processes

package zookeeper

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/kit/cluster"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/migration"
	"kvorum/migration/convert"
	"kvorum/migration/export"
	"kvorum/migration/zk"
	"kvorum/migration/znode"
)

// TestPlanMatchesCluster runs plan and preflight against a real cluster with 60 topics, ACLs, users, quotas, a group and configs. The counts and the
// converted metadata must match what an admin client sees, and the commands must not change ZooKeeper.
func TestPlanMatchesCluster(t *testing.T) {
	ctx := t.Context()
	c := Start(ctx, t, 3)
	filled := c.Fill(ctx, t, 60)
	before := read(ctx, t, c)

	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte(Secret+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	joinAsOldClient(ctx, t, c.Client(t, kgo.ClientID("billing")))
	var plan migration.Plan
	kvorum(ctx, t, 0, &plan, "migrate", "plan", "--zookeeper", c.Connect, "--password-encoder-secret-file", secret, "-o", "json")
	checkPlan(t, &plan, filled)
	var exported export.Export
	kvorum(ctx, t, 0, &exported, "migrate", "export", "-b", c.Brokers[0].Listener, "--out", filepath.Join(t.TempDir(), "export"), "-o", "json")
	if exported.Nodes < 60 {
		t.Errorf("the export through a broker has %d znodes, want at least one for each topic", exported.Nodes)
	}
	if !slices.ContainsFunc(plan.Findings, func(f migration.Finding) bool {
		t.Logf("%s: %s: %s", f.Check, f.Text, f.Do)
		return f.Check == "old-clients" && strings.Contains(f.Text, "billing at /127.0.0.1 (group old)")
	}) {
		t.Errorf("no finding reports the old client: %+v", plan.Findings)
	}

	preflight := []string{"migrate", "preflight", "--zookeeper", c.Connect, "-o", "json"}
	var result struct {
		Passed bool
		Stops  []migration.Finding
	}
	kvorum(ctx, t, 0, &result, append(preflight, "--password-encoder-secret-file", secret)...)
	if !result.Passed || len(result.Stops) > 0 {
		t.Errorf("unexpected preflight blockers %+v", result.Stops)
	}
	kvorum(ctx, t, 2, &result, preflight...)
	if result.Passed || len(result.Stops) != 1 || result.Stops[0].Check != "password-secret" {
		t.Errorf("preflight without the secret: unexpected blockers %+v", result.Stops)
	}

	after := read(ctx, t, c)
	// The brokers themselves write to ZooKeeper after one of them pauses, so retry. If the commands wrote to ZooKeeper, they would do so on every
	// attempt.
	for tries := 1; ; tries++ {
		equal, why := sameTree(before, after)
		if equal {
			break
		}
		if t.Logf("ZooKeeper has changed: %s", why); tries == 3 {
			t.Fatal("kvorum migrate plan or preflight writes to ZooKeeper")
		}
		before = after
		kvorum(ctx, t, 0, &plan, "migrate", "plan", "--zookeeper", c.Connect, "--password-encoder-secret-file", secret, "-o", "json")
		kvorum(ctx, t, 0, &result, append(preflight, "--password-encoder-secret-file", secret)...)
		after = read(ctx, t, c)
	}
	checkConversion(ctx, t, c, znode.Decode(after), filled)

	checkOldFormatBlocks(ctx, t, c, append(preflight, "--password-encoder-secret-file", secret, "--to-kvorum-brokers"))

	c.Brokers[2].Kill()
	awaitBrokers(ctx, t, c, 2)
	kvorum(ctx, t, 2, &result, append(preflight, "--password-encoder-secret-file", secret)...)
	if !slices.ContainsFunc(result.Stops, func(f migration.Finding) bool { return f.Check == "broker-missing" }) {
		t.Errorf("preflight with a dead broker: unexpected blockers %+v", result.Stops)
	}
}

// joinAsOldClient adds a member to the group "old" that subscribes like a client from before Kafka 2.4. The member sends no heartbeats. Its session
// lasts ten minutes, because the kvorum binary may have to be built first.
func joinAsOldClient(ctx context.Context, t *testing.T, client *kgo.Client) {
	t.Helper()
	join := kmsg.NewPtrJoinGroupRequest()
	join.Group, join.ProtocolType, join.SessionTimeoutMillis, join.RebalanceTimeoutMillis = "old", "consumer", 600_000, 60_000
	protocol := kmsg.NewJoinGroupRequestProtocol()
	protocol.Name, protocol.Metadata = "range", (&kmsg.ConsumerMemberMetadata{Version: 0, Topics: []string{topicName(1)}}).AppendTo(nil)
	join.Protocols = []kmsg.JoinGroupRequestProtocol{protocol}
	joined, err := join.RequestWith(ctx, client)
	if err == nil && joined.ErrorCode != 0 { // the first response only assigns a member ID
		join.MemberID = joined.MemberID
		joined, err = join.RequestWith(ctx, client)
	}
	if err != nil || joined.ErrorCode != 0 {
		t.Fatalf("JoinGroup: %+v, %v", joined, err)
	}
	sync := kmsg.NewPtrSyncGroupRequest()
	sync.Group, sync.MemberID, sync.Generation, sync.ProtocolType, sync.Protocol = "old", joined.MemberID, joined.Generation,
		joined.ProtocolType, joined.Protocol
	own := kmsg.NewSyncGroupRequestGroupAssignment()
	own.MemberID, own.MemberAssignment = joined.MemberID, (&kmsg.ConsumerMemberAssignment{}).AppendTo(nil)
	sync.GroupAssignment = []kmsg.SyncGroupRequestGroupAssignment{own}
	if synced, err := sync.RequestWith(ctx, client); err != nil || synced.ErrorCode != 0 {
		t.Fatalf("SyncGroup: %+v, %v", synced, err)
	}
}

// checkOldFormatBlocks checks that records in an old message format block the move to kvorum's brokers.
func checkOldFormatBlocks(ctx context.Context, t *testing.T, c *Cluster, preflight []string) {
	t.Helper()
	adm := kadm.NewClient(c.Client(t))
	if _, err := adm.CreateTopic(ctx, 1, 1, nil, "old"); err != nil {
		t.Fatal(err)
	}
	leader := int32(-1)
	var names []string
	waitUntil(t, "the old-format topic to have a leader and a log", func() bool {
		topics, err := adm.ListTopics(ctx, "old")
		if p, ok := topics["old"].Partitions[0]; err == nil && ok && p.Leader > 0 {
			leader = p.Leader
			names, err = filepath.Glob(filepath.Join(c.Brokers[leader-1].DataDir(), "old-0", "0*"))
		}
		return err == nil && len(names) > 0
	})
	b := c.Brokers[leader-1]
	b.Stop(t)
	old := filepath.Join(b.DataDir(), "old-0")
	for _, name := range names {
		if err := os.Remove(name); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.WriteFile(filepath.Join(old, "00000000000000000000.log"), messageV1("k", "v", time.Now().UnixMilli()), 0o644); err != nil {
		t.Fatal(err)
	}
	cluster.StartReady(ctx, t, b)
	c.awaitInSync(ctx, t)
	stops := func(exit int, args ...string) []string {
		t.Helper()
		var result struct{ Stops []migration.Finding }
		kvorum(ctx, t, exit, &result, append(slices.Clone(preflight), args...)...)
		var out []string
		for _, f := range result.Stops {
			out = append(out, f.Check)
			t.Logf("%s: %s", f.Check, f.Text)
		}
		slices.Sort(out)
		return out
	}
	want := []string{"message-format"}
	if got := stops(2); !slices.Equal(got, want) {
		t.Errorf("got blockers %v, want %v", got, want)
	}
	if got := stops(0, "--allow", strings.Join(want, ",")); len(got) > 0 {
		t.Errorf("got blockers %v, although all are allowed", got)
	}
	if _, err := adm.DeleteTopics(ctx, "old"); err != nil {
		t.Fatal(err)
	}
}

// messageV1 encodes a message at offset 0 in format 1 (KIP-32), which Kafka 0.10 introduced.
func messageV1(key, value string, ms int64) []byte {
	body := binary.BigEndian.AppendUint64([]byte{1, 0}, uint64(ms)) // magic, attributes, timestamp
	for _, field := range []string{key, value} {
		body = append(binary.BigEndian.AppendUint32(body, uint32(len(field))), field...)
	}
	out := binary.BigEndian.AppendUint32(make([]byte, 8), uint32(4+len(body)))
	return append(binary.BigEndian.AppendUint32(out, crc32.ChecksumIEEE(body)), body...)
}

// kvorum runs the binary, checks its exit status, and decodes its JSON output.
func kvorum(ctx context.Context, t *testing.T, exit int, into any, args ...string) {
	t.Helper()
	cmd := exec.CommandContext(ctx, cluster.Binary(t), args...)
	var stdout, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	err := cmd.Run()
	var code *exec.ExitError
	if err != nil && !errors.As(err, &code) {
		t.Fatal(err)
	}
	if got := cmd.ProcessState.ExitCode(); got != exit {
		t.Fatalf("kvorum %s: exit status %d, want %d\n%s%s", strings.Join(args, " "), got, exit, &stdout, &stderr)
	}
	if err := json.Unmarshal(stdout.Bytes(), into); err != nil {
		t.Fatalf("kvorum %s printed %s: %v", strings.Join(args, " "), &stdout, err)
	}
}

// kvorumFails runs the binary, which must fail with a message that contains why.
func kvorumFails(ctx context.Context, t *testing.T, why string, args ...string) {
	t.Helper()
	if out, err := exec.CommandContext(ctx, cluster.Binary(t), args...).CombinedOutput(); err == nil || !strings.Contains(string(out), why) {
		t.Errorf("kvorum %s: %v: %s", strings.Join(args, " "), err, out)
	}
}

// read returns the cluster's znode tree.
func read(ctx context.Context, t *testing.T, c *Cluster) *znode.Tree {
	t.Helper()
	z, err := zk.Open(ctx, zk.Config{Connect: c.Connect})
	if err != nil {
		t.Fatal(err)
	}
	defer z.Close()
	tree, err := z.Read(ctx, nil)
	if err != nil {
		t.Fatal(err)
	}
	return tree
}

// awaitBrokers waits until n brokers are registered in ZooKeeper. The registration of a dead broker disappears when its session expires.
func awaitBrokers(ctx context.Context, t *testing.T, c *Cluster, n int) {
	t.Helper()
	z, err := zk.Open(ctx, zk.Config{Connect: c.Connect})
	if err != nil {
		t.Fatal(err)
	}
	defer z.Close()
	waitUntil(t, fmt.Sprintf("%d brokers in ZooKeeper", n), func() bool {
		tree, err := z.Read(ctx, nil)
		return err == nil && len(tree.Children(znode.BrokerIDsPath)) == n
	})
}

func checkPlan(t *testing.T, p *migration.Plan, filled Filled) {
	t.Helper()
	for _, f := range p.Findings {
		if f.Severity == migration.Blocker {
			t.Errorf("blocker: %+v", f)
		}
	}
	// The brokers also created __consumer_offsets, with 4 partitions and 3 configs.
	want := migration.Counts{
		Topics: filled.Topics + 1, Partitions: filled.Partitions + 4, TopicConfigs: filled.TopicConfigs + 3, BrokerConfigs: filled.BrokerConfigs,
		Passwords: filled.Passwords, Users: filled.Users, Quotas: filled.Quotas, ACLs: filled.ACLs,
	}
	got := p.Counts
	got.Records, got.ZNodes = 0, 0
	if got != want {
		t.Errorf("the plan counts %+v, the cluster has %+v", got, want)
	}
	if sum := got.Topics + got.Partitions + got.TopicConfigs + got.BrokerConfigs + got.Users + got.Quotas + got.ACLs +
		1; p.Counts.Records != sum {
		t.Errorf("got %d records, want %d", p.Counts.Records, sum) // the extra record is for the producer IDs
	}
	if p.Phase != migration.PhaseZooKeeper || p.MetadataVersion != "3.9-IV0" || len(p.Brokers) != 3 {
		t.Errorf("phase %s, metadata.version %s, brokers %+v", p.Phase, p.MetadataVersion, p.Brokers)
	}
	for _, b := range p.Brokers {
		if !strings.Contains(b.Version, "3.9") || !strings.HasPrefix(b.Protocol, "3.9") || b.LogDirs != 1 || b.Migrating {
			t.Errorf("broker %+v", b)
		}
	}
	var lines []string
	for _, s := range p.Steps {
		for _, n := range s.Nodes {
			lines = append(lines, n.Add...)
			lines = append(lines, n.Remove...)
		}
	}
	for _, line := range []string{"zookeeper.metadata.migration.enable=true",
		"listener.security.protocol.map=SASL_SSL:SASL_SSL,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
		"node.id=3", "password.encoder.secret",
		"zookeeper.connect", "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer"} {
		if !slices.ContainsFunc(lines, func(l string) bool { return strings.HasPrefix(l, line) }) {
			t.Errorf("line %s not found in %q", line, lines)
		}
	}
}

// sameTree reports whether two trees have the same paths, data and versions. If not, it describes the first difference.
func sameTree(a, b *znode.Tree) (bool, string) {
	if !reflect.DeepEqual(a.Paths(), b.Paths()) {
		return false, "the sets of znodes differ"
	}
	for _, path := range a.Paths() {
		x, _ := a.Get(path)
		y, _ := b.Get(path)
		if x.Version != y.Version || !bytes.Equal(x.Data, y.Data) {
			return false, path
		}
	}
	return true, ""
}

// checkConversion folds the converted records into an image and compares the image with the metadata that the brokers report.
func checkConversion(ctx context.Context, t *testing.T, c *Cluster, s *znode.Snapshot, filled Filled) {
	t.Helper()
	if err := s.Blocking(); err != nil {
		t.Fatal(err)
	}
	messages, problems := convert.Records(s, convert.Options{MetadataVersion: image.MV39IV0, Secret: Secret, NewID: func() kafka.UUID {
		id, err := kafka.RandomUUID(rand.Reader)
		if err != nil {
			t.Fatal(err)
		}
		return id
	}})
	if len(problems) > 0 {
		t.Fatal(problems)
	}
	im, err := image.Fold(image.Empty(), 0, 1, 0, messages)
	if err != nil {
		t.Fatal(err)
	}
	adm := kadm.NewClient(c.Client(t))
	topics, err := adm.ListTopicsWithInternal(ctx)
	if err != nil {
		t.Fatal(err)
	}
	if im.TopicCount() != len(topics) {
		t.Errorf("%d topics were converted, the brokers have %d", im.TopicCount(), len(topics))
	}
	for name, d := range topics {
		topic := im.TopicByName(name)
		if topic == nil || [16]byte(topic.ID) != [16]byte(d.ID) || topic.PartitionCount() != len(d.Partitions) {
			t.Errorf("topic %s with ID %v and %d partitions was converted to %+v", name, d.ID, len(d.Partitions), topic)
			continue
		}
		for _, p := range d.Partitions {
			q := topic.Partition(kafka.PartitionID(p.Partition))
			if int32(q.Leader) != p.Leader || int32(q.LeaderEpoch) != p.LeaderEpoch || len(q.Replicas) != len(p.Replicas) {
				t.Errorf("%s-%d: %+v was converted to %+v", name, p.Partition, p, q)
			}
		}
	}
	users, err := adm.DescribeUserSCRAMs(ctx)
	if err != nil {
		t.Fatal(err)
	}
	for _, u := range users {
		for _, info := range u.CredInfos {
			if im.ScramCredential(u.User, image.ScramMechanism(info.Mechanism)) == nil {
				t.Errorf("the credential %v of %s was not converted", info.Mechanism, u.User)
			}
		}
	}
	if im.ACLCount() != filled.ACLs || im.ProducerIDs().Next < 1000 {
		t.Errorf("got %d ACLs, want %d; next producer ID %d", im.ACLCount(), filled.ACLs, im.ProducerIDs().Next)
	}
	password, _ := im.ConfigValue(image.Resource{Type: image.ResourceBroker, Name: "1"},
		"listener.name.plaintext.scram-sha-256.sasl.jaas.config")
	if password != "org.apache.kafka.common.security.scram.ScramLoginModule required;" {
		t.Errorf("the password was converted to %q", password)
	}
}
