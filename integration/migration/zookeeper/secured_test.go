//go:build processes

package zookeeper

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509/pkix"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/loopback"
	"kvorum/integration/kit/peer"
	"kvorum/internal/testkit/testcert"
	"kvorum/internal/testkit/testtier"
	"kvorum/migration"
	"kvorum/migration/settings"
	"kvorum/migration/znode"
	"kvorum/security"
)

// nodePassword is the password of the user admin, which nodes use to authenticate to each other.
const nodePassword = "between-the-nodes"

// securedCluster is a fully secured cluster. Brokers and clients authenticate with SCRAM over TLS. Brokers authenticate to ZooKeeper with SASL, and
// ACLs restrict the znodes to the brokers.
type securedCluster struct {
	*Cluster
	zooKeeper *securedZooKeeper
	authority *testcert.Authority
	// node holds the configs with which a node authenticates to other nodes and accepts their connections.
	node map[string]string
}

// as returns the client options to authenticate as a user.
func (c *securedCluster) as(user, password string) []kgo.Opt {
	return []kgo.Opt{kgo.DialTLSConfig(&tls.Config{RootCAs: c.authority.Pool()}), kgo.SASL(scram.Auth{User: user, Pass: password}.AsSha512Mechanism())}
}

// user returns a client that authenticates as one of the test users.
func (c *securedCluster) user(t *testing.T, name string, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	other := *c.Cluster
	other.ClientOpts = c.as(name, passwordOf(name))
	return other.Client(t, opts...)
}

// startSecured starts ZooKeeper and three brokers. Requests made with the returned context authenticate as the user admin.
func startSecured(ctx context.Context, t *testing.T) (context.Context, *securedCluster) {
	t.Helper()
	c := &securedCluster{Cluster: &Cluster{}, authority: testcert.New(t, "authority")}
	c.zooKeeper = startSecuredZooKeeper(ctx, t, c.authority)
	c.ZooKeeper, c.Connect = c.zooKeeper.ZooKeeper, c.zooKeeper.encrypted+"/kafka"
	c.firstUser(ctx, t)
	dir := t.TempDir()
	keys, ca := filepath.Join(dir, "node.pem"), filepath.Join(dir, "ca.pem")
	pair := testcert.PEM(t, c.authority.Issue(t, pkix.Name{CommonName: "node"}, time.Hour))
	for path, content := range map[string][]byte{keys: pair, ca: c.authority.PEM()} {
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	const login = `org.apache.kafka.common.security.scram.ScramLoginModule required username="admin" password="` + nodePassword + `";`
	c.node = map[string]string{
		"ssl.keystore.type": "PEM", "ssl.keystore.location": keys, "ssl.truststore.type": "PEM", "ssl.truststore.location": ca,
		"sasl.enabled.mechanisms": "SCRAM-SHA-512", "sasl.mechanism.inter.broker.protocol": "SCRAM-SHA-512",
		"listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config": login,
		"inter.broker.listener.name":                            "SASL_SSL", "super.users": "User:admin",
	}
	maps.Copy(c.node, c.zooKeeper.properties)
	c.ClientOpts = c.as("admin", nodePassword)
	ctx = peer.WithClientOptions(ctx, c.ClientOpts...)
	for i := range 3 {
		b := &peer.Node{
			Kit: c.ZooKeeper.Kit, ID: int32(i + 1), Dir: filepath.Join(dir, fmt.Sprint("broker-", i+1)), Listener: loopback.Address(t), ZooKeeper: c.Connect,
			Options: []string{"-Djava.security.auth.login.config=" + c.zooKeeper.jaas},
		}
		b.Properties = map[string]string{
			"listeners": "SASL_SSL://" + b.Listener, "advertised.listeners": "SASL_SSL://" + b.Listener,
			"inter.broker.protocol.version": "3.9", "password.encoder.secret": Secret, "zookeeper.session.timeout.ms": "6000",
			"zookeeper.connection.timeout.ms": "60000",
			"authorizer.class.name":           "kafka.security.authorizer.AclAuthorizer", "min.insync.replicas": "2", tokenSecretKey: tokenSecret,
		}
		maps.Copy(b.Properties, c.node)
		b.Configure(t)
		b.Start(t)
		c.Brokers = append(c.Brokers, b)
	}
	for _, b := range c.Brokers {
		b.WaitReady(ctx, t)
	}
	return ctx, c
}

// firstUser stores the SCRAM credential of the inter-broker user in ZooKeeper, which must happen before the brokers start.
func (c *securedCluster) firstUser(ctx context.Context, t *testing.T) {
	t.Helper()
	credential, err := security.ParseAddScram("SCRAM-SHA-512=[name=admin,password="+nodePassword+"]", rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	value := znode.Scram{Salt: credential.Salt, StoredKey: credential.StoredKey, ServerKey: credential.ServerKey, Iterations: credential.Iterations}
	tree := znode.NewTree()
	tree.Add(znode.UserConfigsPath+"/admin", znode.Node{Data: znode.EncodeConfig(map[string]string{znode.ScramSHA512: value.Encode()})})
	if _, err := c.zooKeeper.open(ctx, t, "").Fill(ctx, tree); err != nil {
		t.Fatal(err)
	}
}

// controllers starts three controllers with the same security configs as the brokers, and the inherited configs from the plan.
func (c *securedCluster) controllers(ctx context.Context, t *testing.T) *cluster.Quorum {
	t.Helper()
	c.Scram = "SCRAM-SHA-512=[name=admin,password=" + nodePassword + "]" // the users in ZooKeeper are copied only after the brokers have registered
	p := maps.Clone(c.node)
	maps.Copy(p, map[string]string{
		"listener.security.protocol.map": "CONTROLLER:SASL_SSL,SASL_SSL:SASL_SSL", "sasl.mechanism.controller.protocol": "SCRAM-SHA-512",
		"listener.name.controller.scram-sha-512.sasl.jaas.config": p["listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config"],
		"kvorum.zookeeper.jaas.file":                              c.zooKeeper.jaas,
		"authorizer.class.name":                                   "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
	})
	var plan struct{ Steps []migration.Step }
	kvorum(ctx, t, 0, &plan, append([]string{"migrate", "plan", "-o", "json"}, c.commandFlags(t)...)...)
	for _, line := range plan.Steps[1].Nodes[0].Add {
		if name, value, _ := strings.Cut(line, "="); settings.FromZooKeeper.Setting(name) != "" || name == "kvorum.migration.start" {
			if p[name] = value; strings.HasPrefix(value, "(") { // The brokers do not report secrets.
				p[name] = c.Brokers[0].Properties[name]
			}
		}
	}
	if removed := plan.Steps[2].Nodes[0].Remove; len(removed) > 0 {
		t.Errorf("the plan removes %q from a broker in migration mode", removed)
	}
	return c.Controllers(ctx, t, 3, p)
}

// TestMigrateSecuredCluster migrates a secured cluster from ZooKeeper under load. No record may be lost, and every authorization decision must match the ACLs
// throughout. The test takes several minutes and runs in .ci/soak.
func TestMigrateSecuredCluster(t *testing.T) {
	testtier.Soak(t, "KVORUM_SECURED_ROUNDS")
	ctx, c := startSecured(t.Context(), t)
	adm := kadm.NewClient(c.Client(t, kgo.MetadataMinAge(50*time.Millisecond)))
	for _, topic := range []string{"load", "orders"} {
		if _, err := adm.CreateTopic(ctx, 3, 3, nil, topic); err != nil {
			t.Fatal(err)
		}
	}
	aclProbe := c.aclProbe(ctx, t, adm)
	w := startWriter(t, c.Cluster, "load")
	phase := func(name string, start time.Time) {
		t.Logf("%-40s %8v, longest producer gap %v, %d authorization checks", name, time.Since(start).Round(time.Millisecond),
			w.gap().Round(time.Millisecond), aclProbe.checkCount())
	}

	start := time.Now()
	q := c.controllers(ctx, t)
	m := commands{ctx, t, q}
	token := c.checkTokenSecret(m, adm)
	for i := range c.Brokers {
		c.Migrate(ctx, t, q, i)
	}
	awaitState(t, q, "WAIT_FOR_START", 1)
	m.must(append([]string{"start", "--execute", "--allow", "setting-withheld"}, c.commandFlags(t)...)...)
	phase("dual write", start)
	c.newUser(ctx, t, adm)

	for i := range c.Brokers {
		start = time.Now()
		c.takeOver(ctx, t, adm, i)
		phase("a broker taken over", start)
	}
	start = time.Now()
	c.finalize(ctx, t, q)
	last := q.Active(ctx, t)
	for _, i := range slices.Concat(slices.DeleteFunc([]int{0, 1, 2}, func(i int) bool { return i == last }), []int{last}) {
		restartWithoutMigration(ctx, t, q, i)
	}
	c.ZooKeeper.Stop(t)
	createTopic(ctx, t, adm, "without-java")
	phase("controllers without ZooKeeper", start)
	checkOneUpgrade(ctx, t, "-b "+c.Brokers[0].Listener+" --command-config "+c.login(t), "")
	token.check(ctx, t, c.Cluster, adm)
	aclProbe.check(ctx, t)
	w.check(ctx, t, c.Cluster, "load")
}

// login returns a client properties file for the user admin.
func (c *securedCluster) login(t *testing.T) string {
	t.Helper()
	return write(t, "security.protocol=SASL_SSL\nssl.truststore.location="+c.node["ssl.truststore.location"]+"\nsasl.mechanism=SCRAM-SHA-512\n"+
		"sasl.jaas.config="+c.node["listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config"]+"\n")
}

// commandFlags returns the flags with which a migration command connects to ZooKeeper and to the nodes.
func (c *securedCluster) commandFlags(t *testing.T) []string {
	t.Helper()
	return append(c.zooKeeper.commandFlags(t), "--command-config", c.login(t))
}

// finalize runs `kvorum migrate finalize`, which also backs up ZooKeeper.
func (c *securedCluster) finalize(ctx context.Context, t *testing.T, q *cluster.Quorum) {
	t.Helper()
	backup := filepath.Join(t.TempDir(), "kept.jsonl")
	commands{ctx, t, q}.must(append([]string{"finalize", "--execute", "--export", backup}, c.commandFlags(t)...)...)
	if text, err := os.ReadFile(backup); err != nil || !strings.Contains(string(text), znode.TopicPath("orders")) {
		t.Errorf("the ZooKeeper backup of %d bytes does not include topic orders: %v", len(text), err)
	}
}

// newUser creates a user during dual write. The user must be able to authenticate, and unauthenticated ZooKeeper clients must not be able to read the
// credential.
func (c *securedCluster) newUser(ctx context.Context, t *testing.T, adm *kadm.Client) {
	t.Helper()
	users(ctx, t, adm, "erin")
	client := c.user(t, "erin")
	waitUntil(t, "erin to authenticate", func() bool { return client.Ping(ctx) == nil })
	path := znode.UserConfigsPath + "/erin"
	z := c.zooKeeper.open(ctx, t, "")
	waitUntil(t, path+" in ZooKeeper", func() bool {
		_, ok, err := z.Get(ctx, path)
		return ok && err == nil
	})
	c.zooKeeper.checkUnreadable(t, path)
}
