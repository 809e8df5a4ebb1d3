//go:build processes

package tools

import (
	"context"
	"crypto/x509/pkix"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/loopback"
	"kvorum/integration/kit/peer"
	"kvorum/integration/kit/printed"
	"kvorum/internal/testkit/testcert"
	"kvorum/internal/testkit/testtier"
)

// securedNode is a kvorum or Apache Kafka node with an authorizer and a SASL_SSL listener. The super user admin has the password "secret".
type securedNode struct {
	*cluster.Single
	address string
	config  string // client properties file for the user admin
	orders  string // client properties file for the user orders, which has no permissions
}

// startSecured adds the SASL_SSL listener to a formatted node and starts the node.
func startSecured(ctx context.Context, t *testing.T, node *cluster.Single) *securedNode {
	t.Helper()
	authority, dir := testcert.New(t, "authority"), t.TempDir()
	file := func(name string, content []byte) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	trusted := file("ca.pem", authority.PEM())
	keys := file("broker.pem", testcert.PEM(t, authority.Issue(t, pkix.Name{CommonName: "broker"}, time.Hour)))
	c := &securedNode{Single: node, address: loopback.Address(t)}
	client := func(user string) string {
		return file(user+".properties", fmt.Appendf(nil, "security.protocol=SASL_SSL\nssl.truststore.type=PEM\nssl.truststore.location=%s\n"+
			"sasl.mechanism=PLAIN\nsasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username=\"%s\" password=\"secret\";\n",
			trusted, user))
	}
	c.config, c.orders = client("admin"), client("orders")
	listeners := fmt.Sprintf("PLAINTEXT://%s,CONTROLLER://%s,CLOSED://%s", node.Bootstrap, node.ControllerListener, c.address)
	const scram = "org.apache.kafka.common.security.scram.ScramLoginModule required;"
	more := fmt.Sprintf("\nlisteners=%s\nadvertised.listeners=%s\nlistener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,CLOSED:SASL_SSL\n"+
		"ssl.keystore.type=PEM\nssl.keystore.location=%s\nsasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512\n"+
		"listener.name.closed.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required "+
		"user_admin=\"secret\" user_orders=\"secret\";\n"+
		"listener.name.closed.scram-sha-256.sasl.jaas.config="+scram+"\nlistener.name.closed.scram-sha-512.sasl.jaas.config="+scram+"\n"+
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\nsuper.users=User:ANONYMOUS;User:admin\n"+
		"delegation.token.secret.key=a secret of all nodes\n", listeners, listeners, keys)
	properties, err := os.OpenFile(node.Server.(interface{ PropertiesFile() string }).PropertiesFile(), os.O_APPEND|os.O_WRONLY, 0)
	if err == nil {
		_, err = properties.WriteString(more)
		properties.Close()
	}
	if err != nil {
		t.Fatal(err)
	}
	node.StartReady(ctx, t)
	return c
}

// section is a part of the scenario that has its own golden file.
type section struct {
	golden string
	steps  []step
	denied bool // whether it runs as the user orders
}

var sections = []section{
	{"testdata/apache-4.3.1-acls.txt", []step{{"acls", (*scenario).acls}, {"quotas", (*scenario).quotas}}, false},
	{"testdata/apache-4.3.1-tokens.txt", []step{{"tokens", (*scenario).tokens}}, false},
	{"testdata/apache-4.3.1-allowed.txt", []step{{"allowed", (*scenario).allowed}}, false},
	{"testdata/apache-4.3.1-denied.txt", []step{{"denied", (*scenario).denied}}, true},
}

// TestToolOutputOnSecuredNode is like TestToolOutputMatchesApacheKafka, for tools that authenticate and for tools that manage authorization.
func TestToolOutputOnSecuredNode(t *testing.T) {
	kit := peer.Require(t, peer.V43)
	ctx := context.Background()
	driver := kit.StartDriver(t)
	runSteps := func(t *testing.T, node *cluster.Single) {
		c := startSecured(ctx, t, node)
		for _, part := range sections {
			s := &scenario{T: t, ctx: ctx, kit: kit, driver: driver, bootstrap: c.address, config: c.config}
			if part.denied {
				s.config = c.orders
			}
			s.runSteps(part.steps)
			if !*update {
				compare(t, part.golden, s.transcript.String(), nil)
			} else if err := os.WriteFile(part.golden, []byte(s.transcript.String()), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		c.Stop(t)
	}
	t.Run("apache", func(t *testing.T) {
		if !*update {
			testtier.Manual(t, "KVORUM_APACHE=all") // Other runs rely on the recording.
		}
		runSteps(t, cluster.FormatSingleApache(ctx, t, kit, driver, nil))
	})
	t.Run("kvorum", func(t *testing.T) {
		if *update {
			t.Skip("skipped: -update records only Apache Kafka's output")
		}
		runSteps(t, cluster.FormatSingleKvorum(ctx, t, nil))
	})
}

// aclOutput normalizes the output of kafka-acls. It removes the lines that the tool prints after the point where it would normally exit, which appear
// only because the test keeps the JVM running.
func aclOutput(text string) string {
	return printed.Resources(regexp.MustCompile(`(?m)^(Error while executing ACL command: $|\s+at .*)\n?`).ReplaceAllString(text, ""))
}

// acls adds, lists and removes ACLs.
func (s *scenario) acls() {
	run := func(until string, all ...string) {
		for _, args := range all {
			s.run(command{tool: peer.ACLs, args: args, arrange: aclOutput, brief: true, until: until})
		}
	}
	run("", "--list", "--add --allow-principal User:alice --operation Read --operation Describe --topic a")
	run("User:alice", "--list --topic a")
	run("", "--add --allow-principal User:alice --operation Read --operation Write --topic a")
	run("WRITE", "--list --topic a")
	run("",
		"--add --deny-principal User:mallory --deny-host 10.0.0.1 --operation All --topic pre --resource-pattern-type prefixed",
		"--add --allow-principal User:alice --producer --topic a --transactional-id tx --idempotent",
		"--add --allow-principal User:bob --allow-host 10.0.0.2 --allow-host 10.0.0.3 --consumer --topic a --group g",
		"--add --allow-principal User:ops --operation alter --cluster",
		"--add --allow-principal User:ops --operation CreateTokens --user-principal User:bob",
		"--add --allow-principal alice --operation Read --topic a",
		"--add --operation Read --topic a",
		"--add --allow-principal User:x --operation Read",
		"--add --allow-principal User:x --topic a --resource-pattern-type match",
		"--add --allow-principal User:x --consumer --topic a",
		"--list --topic a --producer",
		"--list --operation Read --principal alice",
	)
	run("CREATE_TOKENS", "--list")
	run("",
		"--list --topic a",
		"--list --topic prefer --resource-pattern-type match",
		"--list --topic pre --resource-pattern-type any --group g",
		"--list --principal User:alice --principal User:nobody",
		"--remove --force --allow-principal User:alice --operation Read --topic a",
		"--remove --force --topic pre --resource-pattern-type prefixed",
		"--remove --force --topic nothing",
		"--remove --force --cluster",
		"--remove --force --allow-principal User:ops --operation CreateTokens --user-principal User:bob",
		"--remove --force --allow-principal User:bob --consumer --topic a --group g",
	)
}

// quotas alters quotas and credentials of users, clients and IP addresses, mostly in ways that kafka-configs rejects.
func (s *scenario) quotas() {
	for _, args := range []string{
		"--alter --entity-type users --entity-name alice --add-config producer_byte_rate=1024",
		"--alter --entity-type users --entity-name alice --add-config no_such_quota=7",
		"--alter --entity-type users --entity-name alice --delete-config no_such_quota",
		"--alter --entity-type users --entity-name nobody --delete-config producer_byte_rate",
		"--alter --entity-type users --entity-name nobody --delete-config SCRAM-SHA-256",
		"--alter --entity-type users --entity-name alice --add-config producer_byte_rate=many",
		"--alter --entity-type users --entity-name alice --add-config SCRAM-SHA-256=[password=x],producer_byte_rate=1",
		"--alter --entity-type users --entity-default --add-config SCRAM-SHA-256=[password=x]",
		"--alter --entity-type users --entity-name alice --add-config SCRAM-SHA-256=[password=x],SCRAM-SHA-512=[password=x]",
		"--alter --entity-type users --entity-name alice --entity-type clients --entity-name c --add-config SCRAM-SHA-256=[password=x]",
		"--alter --entity-type clients --entity-name c --delete-config connection_creation_rate",
		"--alter --entity-type ips --entity-name 10.0.0.1 --add-config producer_byte_rate=1",
		"--alter --entity-type ips --entity-name 10.0.0.1 --delete-config connection_creation_rate",
	} {
		s.run(command{tool: peer.Configs, args: args})
	}
}

// tokens creates, describes, renews and expires delegation tokens.
func (s *scenario) tokens() {
	hmac := regexp.MustCompile(`[A-Za-z0-9+/]{86}==`)
	arrange := func(text string) string {
		if found := hmac.FindString(text); found != "" {
			s.hmac = found
		}
		text = hmac.ReplaceAllString(text, "<hmac>")
		text = regexp.MustCompile(`\d{4}-\d\d-\d\dT\d\d:\d\d`).ReplaceAllString(text, "<time>")
		return columns(printed.Normalize(text)) // columns also sorts the lines
	}
	for _, c := range []command{
		{args: "--describe"},
		{args: "--create"},
		{args: "--create --max-life-time-period -1 --renewer-principal User:bob --renewer-principal User:carol"},
		{args: "--describe --owner-principal User:admin", until: "User:carol"},
		{args: "--describe"},
		{args: "--describe --owner-principal User:nobody"},
		{args: "--renew --renew-time-period 3600000 --hmac HMAC"},
		{args: "--renew --renew-time-period -1 --hmac bm9uZQ=="},
		{args: "--renew --hmac HMAC"},
		{args: "--expire --expiry-time-period -1 --hmac HMAC"},
		{args: "--expire --expiry-time-period -1 --max-life-time-period 1 --hmac HMAC"},
		{args: "--create --max-life-time-period 1000 --owner-principal User:alice"},
		{args: "--expire --expiry-time-period -1 --hmac HMAC"},
		{args: "--create --describe"},
	} {
		c.tool, c.arrange, c.brief = peer.DelegationTokens, arrange, true
		s.run(c)
	}
}

// allowed manages topics as an authenticated user with permissions.
func (s *scenario) allowed() {
	for _, c := range []command{
		{tool: peer.Topics, args: "--create --topic orders --partitions 2"},
		{tool: peer.Topics, args: "--list", until: "orders"},
		{tool: peer.Topics, args: "--describe --topic orders"},
		{tool: peer.Topics, args: "--create --topic orders"},
		{tool: peer.Topics, args: "--alter --topic orders --partitions 3"},
		{tool: peer.Configs, args: "--alter --entity-type topics --entity-name orders --add-config retention.ms=3600000"},
		{tool: peer.Configs, args: "--describe --entity-type topics --entity-name orders", until: "3600000"},
		{tool: peer.Topics, args: "--describe --topic orders", until: "PartitionCount: 3"},
	} {
		c.brief = true
		s.run(c)
	}
}

// denied runs similar commands as a user without permissions.
func (s *scenario) denied() {
	for _, c := range []command{
		{tool: peer.Topics, args: "--list"},
		{tool: peer.Topics, args: "--describe"},
		{tool: peer.Topics, args: "--describe --topic orders"},
		{tool: peer.Topics, args: "--create --topic payments"},
		{tool: peer.Topics, args: "--alter --topic orders --partitions 4"},
		{tool: peer.Topics, args: "--delete --topic orders"},
		{tool: peer.Configs, args: "--describe --entity-type topics --entity-name orders"},
		{tool: peer.Configs, args: "--alter --entity-type topics --entity-name orders --add-config retention.ms=1"},
		{tool: peer.Configs, args: "--describe --entity-type brokers --entity-name 1"},
		{tool: peer.Configs, args: "--describe --entity-type users --entity-name alice"},
		{tool: peer.Configs, args: "--alter --entity-type users --entity-name alice --add-config SCRAM-SHA-256=[password=x]"},
		{tool: peer.Configs, args: "--alter --entity-type clients --entity-name c --add-config producer_byte_rate=1"},
		{tool: peer.ACLs, args: "--list", arrange: aclOutput},
		{tool: peer.ACLs, args: "--add --allow-principal User:orders --operation All --topic orders", arrange: aclOutput},
		{tool: peer.ACLs, args: "--remove --force --topic orders", arrange: aclOutput},
		{tool: peer.DelegationTokens, args: "--describe"},
		{tool: peer.DelegationTokens, args: "--create --max-life-time-period -1 --owner-principal User:alice"},
	} {
		c.brief = c.tool != peer.Configs // kafka-configs prints the error on the second line
		s.run(c)
	}
}
