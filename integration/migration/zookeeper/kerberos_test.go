//go:build processes

package zookeeper

import (
	"context"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/config"
	"kvorum/config/jaas"
	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/kdc"
	"kvorum/integration/kit/loopback"
	"kvorum/integration/kit/peer"
	"kvorum/internal/testkit/testtier"
	"kvorum/migration/zk"
	"kvorum/security/login"
)

// kerberosCluster is a single-broker cluster whose nodes use Kerberos to authenticate to each other and to ZooKeeper.
type kerberosCluster struct {
	*Cluster
	node map[string]string // security configs of a node
	jaas string            // JAAS file with which a node authenticates to ZooKeeper
}

// startKerberosCluster starts the cluster. Requests made with the returned context authenticate as a node.
func startKerberosCluster(t *testing.T) (context.Context, *kerberosCluster) {
	t.Helper()
	k, dir := kdc.Start(t), t.TempDir()
	line := func(service string) string { // Java resolves the address to a host name, so the keytab needs both
		return jaas.Login{Module: config.KerberosModule, Options: map[string]string{
			"useKeyTab": "true", "storeKey": "true", "keyTab": k.Keytab(service+"/127.0.0.1", service+"/localhost"), "principal": service + "/127.0.0.1@" + kdc.Realm,
		}}.Line()
	}
	file := func(section, line string) string {
		path := filepath.Join(dir, section+".conf")
		if err := os.WriteFile(path, []byte(section+" {\n"+line+"\n};\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	node := line("kafka")
	as, err := login.FromProperties(map[string]string{"security.protocol": "SASL_PLAINTEXT", "sasl.jaas.config": node})
	if err != nil {
		t.Fatal(err)
	}
	c := &kerberosCluster{Cluster: &Cluster{ClientOpts: []kgo.Opt{kgo.SASL(as.SASL())}}, jaas: file("Client", node), node: map[string]string{
		"inter.broker.listener.name": "SASL_PLAINTEXT", "sasl.kerberos.service.name": "kafka", "sasl.mechanism.inter.broker.protocol": "GSSAPI",
		"listener.name.sasl_plaintext.gssapi.sasl.jaas.config": node, "listener.name.controller.gssapi.sasl.jaas.config": node,
		"super.users": "User:kafka", "zookeeper.set.acl": "true",
	}}
	ctx := peer.WithClientOptions(t.Context(), c.ClientOpts...)
	c.ZooKeeper = &peer.ZooKeeper{
		Kit: peer.Require(t, peer.V39), Dir: filepath.Join(dir, "zookeeper"), Address: loopback.Address(t),
		Options: []string{"-Djava.security.auth.login.config=" + file("Server", line("zookeeper"))},
		Lines:   "authProvider.sasl=org.apache.zookeeper.server.auth.SASLAuthenticationProvider\nsessionRequireClientSASLAuth=true\n",
	}
	c.ZooKeeper.Start(ctx, t)
	c.Connect = c.ZooKeeper.Address + "/kafka"
	b := &peer.Node{
		Kit: c.ZooKeeper.Kit, ID: 1, Dir: filepath.Join(dir, "broker"), Listener: loopback.Address(t), ZooKeeper: c.Connect,
		Options: []string{"-Djava.security.auth.login.config=" + c.jaas},
	}
	b.Properties = map[string]string{
		"listeners": "SASL_PLAINTEXT://" + b.Listener, "advertised.listeners": "SASL_PLAINTEXT://" + b.Listener,
		"inter.broker.protocol.version": "3.9", "authorizer.class.name": "kafka.security.authorizer.AclAuthorizer",
		"offsets.topic.replication.factor": "1",
	}
	maps.Copy(b.Properties, c.node)
	b.Configure(t)
	cluster.StartReady(ctx, t, b)
	c.Brokers = append(c.Brokers, b)
	return ctx, c
}

// TestMigrateByKerberos migrates a cluster from a ZooKeeper server that requires Kerberos authentication. The test takes about a minute and runs in
// .ci/soak.
func TestMigrateByKerberos(t *testing.T) {
	testtier.Soak(t, "KVORUM_SECURED_ROUNDS")
	ctx, c := startKerberosCluster(t)
	adm := kadm.NewClient(c.Client(t))
	create := func(name string) {
		waitUntil(t, "topic "+name, func() bool {
			_, err := adm.CreateTopic(ctx, 1, 1, nil, name)
			return err == nil || errors.Is(err, kerr.TopicAlreadyExists)
		})
	}
	create("before")
	properties := maps.Clone(c.node)
	maps.Copy(properties, map[string]string{
		"listener.security.protocol.map": "CONTROLLER:SASL_PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT", "kvorum.zookeeper.jaas.file": c.jaas,
		"authorizer.class.name": config.StandardAuthorizer,
	})
	q := c.Controllers(ctx, t, 1, properties)
	c.Migrate(ctx, t, q, 0)
	awaitState(t, q, "DUAL_WRITE", 1)
	create("orders")
	security, err := zk.ReadSecurity(&config.ZooKeeper{JAASFile: c.jaas}, "")
	if err != nil {
		t.Fatal(err)
	}
	z, err := zk.Open(ctx, zk.Config{Connect: c.Connect, Security: security})
	if err != nil {
		t.Fatal(err)
	}
	defer z.Close()
	inZooKeeper(ctx, t, z, "orders")
	c.TakeOver(ctx, t, 0)
	restartWithoutMigration(ctx, t, q, 0)
	c.ZooKeeper.Stop(t)
	create("after")
}
