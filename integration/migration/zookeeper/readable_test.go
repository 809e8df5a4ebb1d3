//go:build processes

package zookeeper

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"kvorum/config"
	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/loopback"
	"kvorum/integration/kit/peer"
	"kvorum/internal/testkit/testseeds"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/metadatalog/zkmode"
	"kvorum/migration/mirror"
	"kvorum/migration/zk"
	"kvorum/migration/znode"
	"kvorum/quorum/controller"
)

// TestBrokerReadsWhatDualWriteStores sends generated requests of every kind to the controller's decisions, and writes the results to ZooKeeper. An
// Apache Kafka broker must then start in ZooKeeper mode and describe exactly what the controller has accepted.
func TestBrokerReadsWhatDualWriteStores(t *testing.T) {
	t.Parallel()
	peer.Require(t, peer.V39)
	first, n := testseeds.Range(t, 1)
	for seed := first; seed < first+n; seed++ {
		t.Run(fmt.Sprint("seed-", seed), func(t *testing.T) {
			r := newReadableRun(t, seed)
			r.write()
			r.check()
		})
	}
}

const (
	// A dynamic password config defines the user that describes the cluster, so its authentication proves that the broker has decrypted the config.
	describerPassword = "größe,:=名前"
	// escapedUser has a name that both SCRAM and ZooKeeper escape.
	escapedUser = "CN=a+b,O=c/d"
	tokenSecret = "a-key-of-tokens"
)

// readableRun is one seed of TestBrokerReadsWhatDualWriteStores.
type readableRun struct {
	generator
	z         *bareZooKeeper
	md        *metadata
	in        controller.Input
	cipher    string
	mechanism int8 // of escapedUser
}

func newReadableRun(t *testing.T, seed uint64) *readableRun {
	r := &readableRun{
		z: startZooKeeper(t.Context(), t), md: &metadata{t: t, im: image.Empty()}, cipher: []string{"AES/GCM/NoPadding", "AES/CBC/PKCS5Padding"}[seed%2],
	}
	r.generator = generator{t: t, random: rand.New(rand.NewPCG(seed, 1)), send: r.decide, want: description{}}
	r.in = controller.Input{
		NowMs: time.Now().UnixMilli(), Rand: r.random, Memo: new(controller.Memo), Caller: controller.Caller{Principal: "User:" + escapedUser, MayUseTokens: true},
		Settings: &controller.Settings{
			NodeID: firstController, ZooKeeperMigration: true, AuthorizerConfigured: true, Static: map[string]string{"password.encoder.secret": Secret},
			DelegationTokenSecret: []byte(tokenSecret), DelegationTokenMaxMs: math.MaxInt64, DelegationTokenExpiryMs: math.MaxInt64,
		},
	}
	r.md.add(&record.FeatureLevelRecord{Name: image.FeatureMetadataVersion, FeatureLevel: int16(image.MV39IV0)},
		&record.ZkMigrationStateRecord{ZkMigrationState: image.ZkMigration}, &record.RegisterBrokerRecord{BrokerID: 1, IsMigratingZkBroker: true})
	return r
}

// decide handles a request as the active controller does.
func (r *readableRun) decide(req kmsg.Request) (res kmsg.Response) {
	var d controller.Decision
	r.in.Image = r.md.im
	switch req := req.(type) {
	case *kmsg.CreateTopicsRequest:
		d, res = controller.CreateTopics(r.in, req)
	case *kmsg.IncrementalAlterConfigsRequest:
		d, res = controller.IncrementalAlterConfigs(r.in, req)
	case *kmsg.AlterClientQuotasRequest:
		d, res = controller.AlterClientQuotas(r.in, req)
	case *kmsg.CreateACLsRequest:
		d, res = controller.CreateAcls(r.in, req)
	case *kmsg.AlterUserSCRAMCredentialsRequest:
		d, res = controller.AlterUserScramCredentials(r.in, req)
	case *kmsg.CreateDelegationTokenRequest:
		d, res = controller.CreateDelegationToken(r.in, req)
	default:
		r.t.Fatalf("unexpected %T", req)
	}
	for _, m := range d.Records {
		r.md.add(m.Record)
	}
	return res
}

// write generates the metadata, writes it to ZooKeeper in many steps, and releases ZooKeeper as a rollback does.
func (r *readableRun) write() {
	t, ctx := r.t, r.t.Context()
	client := r.z.open(ctx, t)
	fence, err := client.Claim(ctx, zk.Claim{ID: firstController, Epoch: 5, NowMs: 1})
	if err != nil {
		t.Fatal(err)
	}
	m := mirror.New(mirror.Config{Client: client, Fence: fence, Secret: Secret, Cipher: r.cipher})
	r.in.Caller.Forwarded = true
	r.mustConfigure(kmsg.ConfigResourceTypeBroker, "1", "listener.name.sasl_plaintext.plain.sasl.jaas.config",
		`org.apache.kafka.common.security.plain.PlainLoginModule required user_describer="`+describerPassword+`";`)
	r.in.Caller.Forwarded = false
	r.mechanism = r.credential(escapedUser, 32)
	for i := range 30 {
		topic := fmt.Sprint(pick(&r.generator, "t", "...", "-", "__", strings.Repeat("x", 247)), i)
		r.topic(topic, []int32{1})
		r.topicConfigs(topic)
		r.entities(10)
		r.token()
		r.otherConfigs()
		apply(ctx, t, m, r.md.im)
	}
	tree := readTree(ctx, t, r.z)
	if c := mirror.Compare(tree, r.md.im, Secret); !c.Equal() || len(c.OnlyInLog) > 0 {
		t.Errorf("verify would fail: %+v", c)
	}
	if problems := znode.Decode(tree).Problems; len(problems) > 0 {
		t.Errorf("a second migration would fail: %v", problems)
	}
	if err := client.Release(ctx, fence, 5); err != nil {
		t.Fatal(err)
	}
}

// otherConfigs tries configs of brokers, groups and client metrics. It avoids the large numbers with which any broker runs out of memory or threads.
func (r *readableRun) otherConfigs() {
	g := &r.generator
	try := func(kind kmsg.ConfigResourceType, resource string, scope config.Scope) {
		k := pick(g, config.Keys(scope)...)
		value := g.value(k, k.Default.Text)
		if !k.Default.Set() {
			value = g.value(k, "3600000")
		}
		g.configure(kind, resource, k.Name, &value)
	}
	for range 30 {
		try(kmsg.ConfigResourceTypeBroker, pick(g, "", "", "1", "1", "01", "+1"), config.ScopeBroker|config.ScopeCluster)
	}
	try(kmsg.ConfigResourceTypeBroker, "1", config.ScopeNode)
	try(kmsg.ConfigResourceType(image.ResourceGroup), g.name(), config.ScopeGroup)
	try(kmsg.ConfigResourceType(image.ResourceClientMetrics), g.name(), config.ScopeClientMetrics)
}

// check starts a broker on the znodes and compares what it describes.
func (r *readableRun) check() {
	t, ctx := r.t, r.t.Context()
	b := &peer.Node{Kit: peer.Require(t, peer.V39), ID: 1, Dir: t.TempDir(), Listener: loopback.Address(t), ZooKeeper: r.z.connect}
	secured := loopback.Address(t)
	listeners := "PLAINTEXT://" + b.Listener + ",SASL_PLAINTEXT://" + secured
	b.Properties = map[string]string{
		"listeners": listeners, "advertised.listeners": listeners, "sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512",
		"password.encoder.secret": Secret, "password.encoder.cipher.algorithm": r.cipher, "delegation.token.secret.key": tokenSecret,
		"authorizer.class.name": "kafka.security.authorizer.AclAuthorizer", "super.users": "User:ANONYMOUS;User:describer",
	}
	for _, bits := range []string{"256", "512"} {
		b.Properties["listener.name.sasl_plaintext.scram-sha-"+bits+".sasl.jaas.config"] = "org.apache.kafka.common.security.scram.ScramLoginModule required;"
	}
	b.Configure(t)
	cluster.StartReady(ctx, t, b)
	connect := func(m sasl.Mechanism) func(kmsg.Request) kmsg.Response {
		return sender(t, cluster.NewClient(t, kgo.SeedBrokers(secured), kgo.SASL(m)))
	}
	send := connect(plain.Auth{User: "describer", Pass: describerPassword}.AsMechanism())
	awaitDescription(t, r.want, func() description { return describeEntities(send) })

	user := scram.Auth{User: escapedUser, Pass: generatedPassword}
	connect([]sasl.Mechanism{1: user.AsSha256Mechanism(), 2: user.AsSha512Mechanism()}[r.mechanism])(kmsg.NewPtrMetadataRequest())
	r.checkNotTooStrict(send)
}

// checkNotTooStrict checks that the controller has accepted entities of every kind, and that it allows every config that the broker calls dynamic.
func (r *readableRun) checkNotTooStrict(send func(kmsg.Request) kmsg.Response) {
	for _, kind := range []string{"config TOPIC", "config BROKER", "quota", "ACL", "credential", "token"} {
		accepted := 0
		for item := range r.want {
			if strings.HasPrefix(item, kind) {
				accepted++
			}
		}
		if accepted < 10 {
			r.t.Errorf("only %d items of kind %q were accepted", accepted, kind)
		}
	}
	req := &kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: "1"}}}
	for topic := range r.md.im.Topics() {
		req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic.Name})
	}
	for _, resource := range send(req).(*kmsg.DescribeConfigsResponse).Resources {
		for _, c := range resource.Configs {
			value := ""
			if c.Value != nil {
				value = *c.Value
			}
			if err := zkmode.CheckConfig(image.Resource{Type: image.ResourceType(resource.ResourceType)}, c.Name, value); err != nil && !c.ReadOnly {
				r.t.Errorf("%s=%s would be rejected: %v", c.Name, value, err)
			}
		}
	}
}
