package kvorumtest_test

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"kvorum/admin"
	"kvorum/admin/mirrors"
	"kvorum/broker/kvorumtest"
	"kvorum/config"
	"kvorum/protocol/mirror"
)

const waitLimit = time.Minute

// side is a cluster with the clients of a super user.
type side struct {
	*kvorumtest.Cluster
	client *kgo.Client
	adm    *kadm.Client
	admin  *admin.Cluster
}

// must returns the value of a call that cannot fail in a working test.
func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func equal(t testing.TB, what string, got any, want string) {
	t.Helper()
	if text := fmt.Sprint(got); text != want {
		t.Errorf("%s: got %s, want %s", what, text, want)
	}
}

func eventually(t testing.TB, what string, done func() bool) {
	t.Helper()
	for deadline := time.Now().Add(waitLimit); !done(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting for %s", what)
		}
	}
}

func start(t testing.TB, brokers int, client []kgo.Opt, options ...kvorumtest.Option) *side {
	s := &side{Cluster: kvorumtest.StartCluster(t, brokers, append(options, kvorumtest.Logger(slog.New(slog.DiscardHandler)),
		kvorumtest.Property("authorizer.class.name", config.StandardAuthorizer), kvorumtest.Property("super.users", "User:ops;User:ANONYMOUS"))...)}
	s.client = must(kgo.NewClient(append(client, kgo.SeedBrokers(s.Bootstrap), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.MetadataMinAge(10*time.Millisecond), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerLinger(0))...))
	t.Cleanup(s.client.Close)
	s.adm = kadm.NewClient(s.client)
	return s
}

func startDestination(t testing.TB, brokers int, options ...kvorumtest.Option) *side {
	s := start(t, brokers, nil, options...)
	s.admin = must(admin.Connect(t.Context(), admin.Access{Brokers: []string{s.Bootstrap}, Timeout: waitLimit}))
	t.Cleanup(func() { s.admin.Close() })
	return s
}

// startSource starts a broker that requires SASL. The user ops is a super user, and the user reader has no permission.
func startSource(t testing.TB, options ...kvorumtest.Option) *side {
	return start(t, 1, []kgo.Opt{kgo.SASL(plain.Auth{User: "ops", Pass: "top-secret"}.AsMechanism())}, append(options,
		kvorumtest.Property("listeners", "CLIENTS://127.0.0.1:0,PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0"),
		kvorumtest.Property("listener.security.protocol.map", "CLIENTS:SASL_PLAINTEXT,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT"),
		kvorumtest.Property("sasl.enabled.mechanisms", "PLAIN"), kvorumtest.Property("log.retention.hours", "720"),
		kvorumtest.Property("listener.name.clients.plain.sasl.jaas.config", `PlainLoginModule required user_ops="top-secret" user_reader="top-secret";`))...)
}

func as(user string) mirror.Credentials {
	return mirror.Credentials{
		"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN",
		"sasl.jaas.config": `PlainLoginModule required username="` + user + `" password="top-secret";`,
	}
}

func (s *side) createTopic(t testing.TB, name string, partitions int32, configs ...string) {
	t.Helper()
	values := map[string]*string{}
	for _, c := range configs {
		key, value, _ := strings.Cut(c, "=")
		values[key] = &value
	}
	_, err := s.adm.CreateTopic(t.Context(), partitions, 1, values, name)
	check(t, err)
}

func (s *side) deleteTopic(t testing.TB, name string) {
	t.Helper()
	_, err := s.adm.DeleteTopic(t.Context(), name)
	check(t, err)
	s.client.PurgeTopicsFromClient(name)
}

// produce appends records of the given size to partition 0.
func (s *side) produce(t testing.TB, topic string, count, size int) {
	t.Helper()
	records := make([]*kgo.Record, count)
	for i := range records {
		records[i] = &kgo.Record{Topic: topic, Key: []byte("k"), Value: make([]byte, size)}
	}
	check(t, s.client.ProduceSync(t.Context(), records...).FirstErr())
}

func (s *side) awaitEnd(t testing.TB, topic string, end int64) {
	t.Helper()
	eventually(t, "the records of "+topic, func() bool {
		ends, _ := s.adm.ListEndOffsets(t.Context(), topic)
		return ends[topic][0].Offset == end
	})
}

func (s *side) setConfig(t testing.TB, topic, name, value string) {
	t.Helper()
	check(t, must(s.adm.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: name, Value: &value}}, topic))[0].Err)
}

// overrides returns the configs that are set on a topic.
// overrides returns the configs that a topic sets to other values than the built-in defaults.
func (s *side) overrides(t testing.TB, topic string) (all []string) {
	t.Helper()
	described := must(s.adm.DescribeTopicConfigs(t.Context(), topic))[0]
	check(t, described.Err)
	for _, c := range described.Configs {
		if c.Source.String() != "DYNAMIC_TOPIC_CONFIG" {
			continue
		}
		if builtIn, _ := (config.Layers{}).Topic(nil, c.Key); builtIn.String() != *c.Value {
			all = append(all, c.Key+"="+*c.Value)
		}
	}
	return slices.Sorted(slices.Values(all))
}

// commit commits an offset in partition 0 with a leader epoch, as a consumer does.
func (s *side) commit(t testing.TB, group, topic string, offset int64) {
	t.Helper()
	var offsets kadm.Offsets
	offsets.Add(kadm.Offset{Topic: topic, At: offset, LeaderEpoch: 7, Metadata: "note"})
	check(t, s.adm.CommitAllOffsets(t.Context(), group, offsets))
}

// committed returns a group's offset, leader epoch and metadata in partition 0.
func (s *side) committed(t testing.TB, group, topic string) string {
	o, ok := must(s.adm.FetchOffsets(t.Context(), group)).Lookup(topic, 0)
	if !ok {
		return "none"
	}
	return fmt.Sprint(o.At, " ", o.LeaderEpoch, " ", o.Metadata)
}

// join adds a member to a group until the test ends.
func (s *side) join(t testing.TB, group, topic string, options ...kgo.Opt) {
	joined, assigned := context.WithTimeout(t.Context(), waitLimit)
	defer assigned()
	member := must(kgo.NewClient(append(options, kgo.SeedBrokers(s.Bootstrap), kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic), kgo.DisableAutoCommit(),
		kgo.OnPartitionsAssigned(func(context.Context, *kgo.Client, map[string][]int32) { assigned() }))...))
	t.Cleanup(member.Close)
	<-joined.Done()
}

func (s *side) createACLs(t testing.TB, b *kadm.ACLBuilder) {
	t.Helper()
	for _, result := range must(s.adm.CreateACLs(t.Context(), b)) {
		check(t, result.Err)
	}
}

// mirrorUnderTest is a mirror in a destination cluster.
type mirrorUnderTest struct {
	testing.TB
	destination *side
	name        string
}

func (s *side) createMirror(t testing.TB, name string, settings mirror.Settings, credentials mirror.Credentials) *mirrorUnderTest {
	t.Helper()
	m := &mirrorUnderTest{t, s, name}
	m.alter(mirror.Change{Action: mirror.Create, Settings: &settings, Credentials: credentials})
	return m
}

func (m *mirrorUnderTest) alter(change mirror.Change) {
	m.Helper()
	change.Mirror = m.name
	check(m, mirrors.Alter(m.Context(), m.destination.admin, change))
}

func (m *mirrorUnderTest) describe() *mirrors.Mirror {
	return must(mirrors.Get(m.Context(), m.destination.admin, m.name))
}

func (m *mirrorUnderTest) request(req mirror.SyncRequest) *mirror.SyncResult {
	req.Mirror = m.name
	return must(mirrors.Sync(m.Context(), m.destination.admin, req))
}

// sync synchronizes the mirror, which must succeed.
func (m *mirrorUnderTest) sync() *mirror.SyncStatus {
	m.Helper()
	status := m.request(mirror.SyncRequest{}).Status
	if status.Error != "" {
		m.Fatal(status.Error)
	}
	return status
}

// kinds returns the kind and the topic of each finding.
func kinds(findings []mirror.Finding) (all []string) {
	for _, f := range findings {
		all = append(all, string(f.Kind)+":"+f.Topic)
	}
	return all
}
