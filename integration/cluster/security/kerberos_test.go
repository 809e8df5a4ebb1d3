//go:build processes

package security

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"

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

const (
	topic = "tickets"
	// testTimeout limits the whole test, and allows for a slow machine.
	testTimeout = 10 * time.Minute
)

// jaasConfig returns the JAAS entry with which a principal authenticates using a keytab.
func jaasConfig(principal, keytab string) string {
	return jaas.Login{Module: config.KerberosModule, Options: map[string]string{
		"useKeyTab": "true", "storeKey": "true", "keyTab": keytab, "principal": principal + "@" + kdc.Realm,
	}}.Line()
}

// realm is a cluster of a kvorum controller, a kvorum broker and an Apache Kafka broker. Nodes and clients authenticate with GSSAPI, Kafka's default
// SASL mechanism.
type realm struct {
	*testing.T
	*kdc.KDC
	java    *peer.Driver
	brokers []string
	keytab  string // keytab of the super user orders
	client  []kgo.Opt
}

func start(ctx context.Context, t *testing.T) *realm {
	t.Helper()
	kit := peer.Require(t, peer.V43)
	r := &realm{T: t, KDC: kdc.Start(t)}
	r.java, r.keytab = kit.StartDriver(t), r.Keytab("orders")
	service := jaasConfig("kafka/127.0.0.1", r.Keytab("kafka/127.0.0.1", "kafka/localhost")) // Java resolves the address to a host name.
	properties := map[string]string{
		"listener.security.protocol.map":                   "PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT",
		"listener.name.plaintext.gssapi.sasl.jaas.config":  service,
		"listener.name.controller.gssapi.sasl.jaas.config": service,
		"sasl.kerberos.service.name":                       "kafka",
		"sasl.mechanism.inter.broker.protocol":             "GSSAPI", // Controllers do not use SASL unless this is set.
		"authorizer.class.name":                            config.StandardAuthorizer, "super.users": "User:kafka;User:orders",
	}
	r.client = []kgo.Opt{kgo.SASL(r.login("orders", r.keytab, "kafka"))}
	ctx = peer.WithClientOptions(ctx, r.client...)
	quorum := cluster.StartKvorum(ctx, t, cluster.Options{Size: 1, Properties: properties})
	for _, b := range quorum.Brokers(ctx, t, r.java, properties, kit) {
		r.brokers = append(r.brokers, b.Listener)
	}
	for _, b := range quorum.StartKvorumBrokers(ctx, t, 1, properties) {
		r.brokers = append(r.brokers, b.Client)
	}
	return r
}

// login returns the SASL mechanism with which kvorum's commands and nodes authenticate to a service.
func (r *realm) login(principal, keytab, service string) sasl.Mechanism {
	r.Helper()
	as, err := login.FromProperties(map[string]string{
		"security.protocol": "SASL_PLAINTEXT", "sasl.jaas.config": jaasConfig(principal, keytab), "sasl.kerberos.service.name": service,
	})
	if err != nil {
		r.Fatal(err)
	}
	return as.SASL()
}

// file writes a client properties file for Apache Kafka's tools and returns its path.
func (r *realm) file(principal, keytab string) string {
	r.Helper()
	path := filepath.Join(r.TempDir(), "client.properties")
	text := "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=GSSAPI\nsasl.kerberos.service.name=kafka\nsasl.jaas.config=" + jaasConfig(principal, keytab) + "\n"
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		r.Fatal(err)
	}
	return path
}

// TestKerberos produces with several client libraries, using Kerberos, to a kvorum and an Apache Kafka broker, and consumes all the records. It also
// checks that a principal without ACLs is denied, and that clients with tickets keep working after the KDC has stopped.
//
//kvorum:gate
func TestKerberos(t *testing.T) {
	testtier.Peers(t)
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	r := start(ctx, t)
	own := r.franz()
	if _, err := kadm.NewClient(own).CreateTopic(ctx, 2, 2, nil, topic); err != nil { // Each broker replicates from the other.
		t.Fatal(err)
	}
	var want []string
	for name, write := range map[string]func(context.Context, string) error{
		"kvorum's": func(ctx context.Context, name string) error {
			return own.ProduceSync(ctx, kgo.StringRecord(name)).FirstErr()
		},
		"sarama": r.sarama, "kcat": r.kcat, "java": r.console,
	} {
		if err := write(ctx, name); err != nil {
			t.Errorf("%s failed to produce: %v", name, err)
		}
		want = append(want, name)
	}
	out, err := r.java.Tool(ctx, peer.ConsoleConsumer, "--bootstrap-server", r.brokers[1], "--topic", topic, "--command-config", r.file("orders", r.keytab),
		"--from-beginning", "--max-messages", fmt.Sprint(len(want)), "--timeout-ms", "60000")
	got := strings.Fields(out.Stdout)
	slices.Sort(got)
	slices.Sort(want)
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("the console consumer read %q (%v), want %q; stderr: %s", got, err, want, out.Stderr)
	}
	out, err = r.java.Tool(ctx, peer.Topics, "--bootstrap-server", r.brokers[1], "--command-config", r.file("stranger", r.Keytab("stranger")),
		"--describe", "--topic", topic)
	if err != nil || out.Exit == 0 || strings.Contains(out.Stdout, topic+"\tTopicId") {
		t.Errorf("a principal without ACLs can describe the topic: %v, %s", err, out)
	}
	r.commands(ctx)
	r.checkMisconfigurations(ctx)
	r.Kill()
	if err := r.franz().ProduceSync(ctx, kgo.StringRecord("without a KDC")).FirstErr(); err != nil {
		t.Errorf("without a KDC: %v", err)
	}
	r.fails(ctx, "orders", r.keytab, "kafka", "no KDC for realm "+kdc.Realm+" is reachable: ")
}

// checkMisconfigurations checks that common Kerberos mistakes produce specific errors.
func (r *realm) checkMisconfigurations(ctx context.Context) {
	r.Helper()
	renewed, removed := r.Keytab("renewed"), r.Keytab("removed")
	r.Admin("change_password -randkey renewed")
	r.Admin("delete_principal -force removed")
	r.fails(ctx, "renewed", renewed, "kafka", "client key does not match the key in the KDC; export a new keytab")
	r.fails(ctx, "removed", removed, "kafka", "client not found in the Kerberos database; create the principal")
	r.fails(ctx, "orders", r.keytab, "kafak", "get a ticket for kafak/127.0.0.1: service not found in the Kerberos database")
}

// fails checks that getting a service ticket fails with an error that contains want.
func (r *realm) fails(ctx context.Context, principal, keytab, service, want string) {
	r.Helper()
	if _, _, err := r.login(principal, keytab, service).Authenticate(ctx, "127.0.0.1"); err == nil || !strings.Contains(err.Error(), want) {
		r.Errorf("%s gets a ticket for %s: got %v, want an error with %q", principal, service, err, want)
	}
}

// console produces a record with Apache Kafka's console producer.
func (r *realm) console(ctx context.Context, name string) error {
	out, err := r.java.ToolWithInput(ctx, name+"\n", peer.ConsoleProducer, "--bootstrap-server", r.brokers[1], "--topic", topic,
		"--command-config", r.file("orders", r.keytab))
	if err == nil && (out.Exit != 0 || strings.Contains(out.Stderr, "ERROR")) {
		err = fmt.Errorf("console producer failed: %s", out)
	}
	return err
}

// franz returns a new franz-go client that reuses the cached tickets.
func (r *realm) franz() *kgo.Client {
	r.Helper()
	return cluster.NewClient(r.T, append([]kgo.Opt{kgo.SeedBrokers(r.brokers...), kgo.DefaultProduceTopic(topic)}, r.client...)...)
}

func (r *realm) sarama(_ context.Context, name string) error {
	c := sarama.NewConfig()
	c.Producer.Return.Successes, c.Net.SASL.Enable, c.Net.SASL.Mechanism = true, true, sarama.SASLTypeGSSAPI
	c.Net.SASL.GSSAPI = sarama.GSSAPIConfig{
		AuthType: sarama.KRB5_KEYTAB_AUTH, KeyTabPath: r.keytab, KerberosConfigPath: r.Config, ServiceName: "kafka", Username: "orders", Realm: kdc.Realm,
		DisablePAFXFAST: true,
	}
	producer, err := sarama.NewSyncProducer(r.brokers, c)
	if err != nil {
		return err
	}
	defer producer.Close()
	_, _, err = producer.SendMessage(&sarama.ProducerMessage{Topic: topic, Value: sarama.StringEncoder(name)})
	return err
}

func (r *realm) kcat(ctx context.Context, name string) error {
	args := []string{"-P", "-b", r.brokers[0], "-t", topic}
	for _, option := range []string{
		"security.protocol=sasl_plaintext", "sasl.mechanisms=GSSAPI", "sasl.kerberos.service.name=kafka", "sasl.kerberos.principal=orders",
		"sasl.kerberos.keytab=" + r.keytab,
	} {
		args = append(args, "-X", option)
	}
	cmd := exec.CommandContext(ctx, "kcat", args...)
	cmd.Stdin = strings.NewReader(name + "\n")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return nil
}

// commands checks that kvorum's commands authenticate with the ticket cache of kinit.
func (r *realm) commands(ctx context.Context) {
	r.Helper()
	r.Kinit("orders", r.keytab)
	out, err := exec.CommandContext(ctx, cluster.Binary(r.T), "topic", "list", "-b", r.brokers[1], "-X", "sasl.mechanism=GSSAPI").CombinedOutput()
	if err != nil || !strings.Contains(string(out), topic) {
		r.Errorf("kvorum topic list: %v, %s", err, out)
	}
}

// TestZooKeeperWithKerberos checks authentication against a real ZooKeeper that requires a Kerberos ticket.
func TestZooKeeperWithKerberos(t *testing.T) {
	testtier.Peers(t)
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	k := kdc.Start(t)
	file := func(name, section, principal, keytab string) string {
		path := filepath.Join(t.TempDir(), name)
		if err := os.WriteFile(path, []byte(section+" {\n"+jaasConfig(principal, keytab)+"\n};\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	server := &peer.ZooKeeper{
		Kit: peer.Require(t, peer.V39), Dir: filepath.Join(t.TempDir(), "zookeeper"), Address: loopback.Address(t),
		Options: []string{"-Djava.security.auth.login.config=" + file("server.conf", "Server", "zookeeper/127.0.0.1", k.Keytab("zookeeper/127.0.0.1"))},
		Lines:   "authProvider.sasl=org.apache.zookeeper.server.auth.SASLAuthenticationProvider\nsessionRequireClientSASLAuth=true\n",
	}
	server.Start(ctx, t)
	settings := config.ZooKeeper{Connect: server.Address, JAASFile: file("client.conf", "Client", "kafka", k.Keytab("kafka")), SetACL: true}
	security, err := zk.ReadSecurity(&settings, "")
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		security zk.Security
		in       bool
	}{{security, true}, {zk.Security{}, false}} {
		short, cancel := context.WithTimeout(ctx, time.Minute)
		z, err := zk.Open(short, zk.Config{Connect: settings.Connect, Security: c.security})
		if err == nil {
			_, _, err = z.Get(short, "/")
			z.Close()
		}
		cancel()
		if (err == nil) != c.in {
			t.Errorf("with a ticket %t: %v", c.in, err)
		}
	}
}
