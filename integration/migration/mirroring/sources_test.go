//go:build processes

package mirroring

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"kvorum/config"
	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/loopback"
	"kvorum/integration/kit/peer"
	"kvorum/integration/kit/tiering"
)

// The SCRAM user with which a mirror connects to a secured source.
const (
	mirrorUser     = "mirror"
	mirrorPassword = "only-reads-the-source"
)

// sourceProperties makes a source compact and tier its topics within a fraction of a second.
func sourceProperties(t *testing.T, brokers int) map[string]string {
	return tiering.NewDirectory(t).Properties(tiering.Prompt, tiering.CatalogOn(brokers), map[string]string{"log.cleaner.backoff.ms": "100"})
}

// apacheProperties adds the tiered storage plugin to sourceProperties. The internal topics remain writable while one of several brokers is down.
func apacheProperties(t *testing.T, kit *peer.Kit, brokers int) map[string]string {
	p := sourceProperties(t, brokers)
	maps.Copy(p, tiering.PluginAt(kit.TieredStoragePlugin(t)))
	for _, name := range []string{"default.replication.factor", "offsets.topic.replication.factor", "transaction.state.log.replication.factor"} {
		p[name] = fmt.Sprint(brokers)
	}
	p["transaction.state.log.min.isr"] = "1"
	p["share.coordinator.state.topic.replication.factor"] = fmt.Sprint(brokers)
	p["share.coordinator.state.topic.min.isr"], p["share.coordinator.state.topic.num.partitions"] = "1", "1"
	return p
}

// startApache starts configured Apache Kafka brokers.
func startApache(t *testing.T, nodes []*peer.Node) *site {
	t.Helper()
	s := &site{owner: t, name: "source"}
	for _, n := range nodes {
		s.brokers, s.ids, s.bootstrap = append(s.brokers, n), append(s.ids, n.ID), append(s.bootstrap, n.Listener)
	}
	s.endpoints = s.bootstrap
	s = s.in(t)
	s.start(s.brokers...)
	return s
}

// startZooKeeperSource starts ZooKeeper and two brokers of Apache Kafka 3.9.2.
func startZooKeeperSource(t *testing.T) *site {
	t.Helper()
	const brokers = 2
	kit, dir := peer.Require(t, peer.V39), t.TempDir()
	zooKeeper := &peer.ZooKeeper{Kit: kit, Dir: filepath.Join(dir, "zookeeper"), Address: loopback.Address(t)}
	zooKeeper.Start(t.Context(), t)
	properties := apacheProperties(t, kit, brokers)
	properties["zookeeper.session.timeout.ms"] = "6000"
	var nodes []*peer.Node
	for id := range int32(brokers) {
		n := &peer.Node{Kit: kit, ID: id, Dir: filepath.Join(dir, fmt.Sprint(id)), Listener: loopback.Address(t), ZooKeeper: zooKeeper.Address,
			Properties: properties}
		n.Configure(t)
		nodes = append(nodes, n)
	}
	s := startApache(t, nodes)
	s.zooKeeper = zooKeeper
	return s
}

// startSecuredSource starts Apache Kafka 4.4.0, whose first broker is also its controller. The mirror connects to a listener with TLS and SCRAM as
// mirrorUser, which has no ACLs yet. The brokers and the test use a plaintext listener as a super user.
func startSecuredSource(t *testing.T, brokers int) *site {
	t.Helper()
	kit, dir, secured := peer.Require(t, peer.V44), t.TempDir(), cluster.NewSecured(t)
	controller, endpoints, driver := loopback.Address(t), loopback.Addresses(t, brokers), kit.StartDriver(t)
	common := apacheProperties(t, kit, brokers)
	maps.Copy(common, map[string]string{
		"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SECURED:SASL_SSL",
		"ssl.keystore.type":              "PEM", "ssl.keystore.location": secured.Keys, "sasl.enabled.mechanisms": "SCRAM-SHA-512",
		"listener.name.secured.scram-sha-512.sasl.jaas.config": "org.apache.kafka.common.security.scram.ScramLoginModule required;",
		"authorizer.class.name":                                config.StandardAuthorizer, "super.users": "User:ANONYMOUS",
	})
	var nodes []*peer.Node
	for i, endpoint := range endpoints {
		n := &peer.Node{Kit: kit, ID: int32(i + 1), ClusterID: "c2VjdXJlZC1zb3VyY2UtMQ", Dir: filepath.Join(dir, fmt.Sprint(i)),
			Listener: loopback.Address(t), Bootstrap: []string{controller}, Properties: maps.Clone(common)}
		listeners := fmt.Sprintf("PLAINTEXT://%s,SECURED://%s", n.Listener, endpoint)
		if i == 0 {
			n.Controller, listeners = controller, listeners+",CONTROLLER://"+controller
		}
		n.Properties["listeners"], n.Properties["advertised.listeners"] = listeners, listeners
		n.Format(t.Context(), t, driver)
		nodes = append(nodes, n)
	}
	s := startApache(t, nodes)
	s.endpoints, s.credentials = endpoints, s.issuePassword(mirrorPassword, string(secured.CA.PEM()))
	return s
}

// startKvorumSource starts the reference cluster with more configs. The mirror connects as mirrorUser, which has no ACLs yet.
func startKvorumSource(t *testing.T, properties map[string]string) *site {
	t.Helper()
	s := startReference(t, "source", properties)
	s.credentials = s.issuePassword(mirrorPassword, s.trustedCA())
	return s
}

// trustedCA returns the CA certificate of a reference cluster.
func (s *site) trustedCA() string {
	return s.shell.Properties("admin.properties")["ssl.truststore.certificates"]
}

// issuePassword sets the password of mirrorUser, and returns the path of a properties file with that password.
func (s *site) issuePassword(password, ca string) string {
	s.t.Helper()
	s.Eventually("the password of "+mirrorUser, func(ctx context.Context) error {
		user := kadm.UpsertSCRAM{User: mirrorUser, Mechanism: kadm.ScramSha512, Iterations: 4096, Password: password}
		altered, err := s.Admin().AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{user})
		return errors.Join(err, altered.Error())
	})
	text := fmt.Sprintf("security.protocol=SASL_SSL\nsasl.mechanism=SCRAM-SHA-512\n"+
		"sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username=%q password=%q;\n"+
		"ssl.truststore.type=PEM\nssl.truststore.certificates=%s\n", mirrorUser, password, strings.ReplaceAll(ca, "\n", `\n`))
	path := filepath.Join(s.t.TempDir(), "source.properties")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		s.t.Fatal(err)
	}
	return path
}

// allowConsuming gives mirrorUser the ACLs of `kafka-acls.sh --consumer` on all topics and groups.
func (s *site) allowConsuming() {
	s.t.Helper()
	s.allow(kadm.NewACLs().Topics("*").Operations(kadm.OpRead, kadm.OpDescribe))
	s.allow(kadm.NewACLs().Groups("*").Operations(kadm.OpRead))
}

// allowDescribingConfigs lets mirrorUser read the configs of all topics and groups.
func (s *site) allowDescribingConfigs() {
	s.t.Helper()
	s.allow(kadm.NewACLs().Topics("*").Groups("*").Operations(kadm.OpDescribeConfigs))
}

func (s *site) allow(acls *kadm.ACLBuilder) {
	s.t.Helper()
	s.Eventually("the ACLs of "+mirrorUser, func(ctx context.Context) error {
		results, err := s.Admin().CreateACLs(ctx, acls.ResourcePatternType(kadm.ACLPatternLiteral).Allow("User:"+mirrorUser))
		for _, result := range results {
			err = errors.Join(err, result.Err)
		}
		return err
	})
}
