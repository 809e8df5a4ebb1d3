package main

import (
	"crypto/tls"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	saslplain "github.com/twmb/franz-go/pkg/sasl/plain"
	"software.sslmate.com/src/go-pkcs12"

	"kvorum/admin/metadata"
	"kvorum/cmd/kvorum/internal/clitest"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/internal/testkit/testcert"
)

// leakCheck holds the secrets that the test gives to a cluster, and all output that could leak them.
type leakCheck struct {
	t       *testing.T
	sh      shell
	mu      sync.Mutex
	secrets map[string]string // maps each secret to its description
	read    strings.Builder
}

// secret generates a unique secret.
func (p *leakCheck) secret(what string) string {
	text := fmt.Sprintf("Planted%dSecret", len(p.secrets))
	p.secrets[text] = what
	return text
}

// Write collects log output.
func (p *leakCheck) Write(text []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.read.Write(text)
}

// runCommand runs a command and collects its output.
func (p *leakCheck) runCommand(code int, words ...string) {
	p.t.Helper()
	r := p.sh.kvorum(p.t, words...)
	fmt.Fprintln(p, r.stdout, r.stderr)
	if r.code != code {
		p.t.Errorf("%s: got exit status %d, want %d: %s%s", strings.Join(words[:min(2, len(words))], " "), r.code, code, r.stdout, r.stderr)
	}
}

// check searches all collected output for every secret.
func (p *leakCheck) check() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, sign := range []string{
		"level=DEBUG", "msg=audit", "kafka_socket_server_connection_count", "ssl.keystore.password=null", "USER_SCRAM_CREDENTIAL_RECORD", `"auth_protocol":"PLAIN"`,
	} {
		if !strings.Contains(p.read.String(), sign) {
			p.t.Errorf("the collected output does not contain %q", sign)
		}
	}
	for secret, what := range p.secrets {
		for line := range strings.Lines(p.read.String()) {
			if strings.Contains(line, secret) {
				p.t.Errorf("%s is leaked: %.500s", what, line)
				break
			}
		}
	}
}

// TestSecretsAreNotLeaked checks that passwords, keys and stored credentials appear in no log, audit file, metric, response, dump or error of a secured
// node or of the commands that connect to it.
func TestSecretsAreNotLeaked(t *testing.T) {
	p := &leakCheck{t: t, sh: bareShell, secrets: map[string]string{}}
	dir := t.TempDir()
	at := func(name string) string { return filepath.ToSlash(filepath.Join(dir, name)) }
	authority := testcert.New(t, "authority")
	pair := authority.Issue(t, pkix.Name{CommonName: "broker"}, time.Hour)
	store := p.secret("the keystore password")
	keys, err := pkcs12.Modern2023.Encode(pair.PrivateKey, pair.Leaf, nil, store)
	if err != nil {
		t.Fatal(err)
	}
	clitest.WriteFile(t, at("broker.p12"), string(keys))
	clitest.WriteFile(t, at("ca.pem"), string(authority.PEM()))
	ops := p.secret("the PLAIN password")
	clitest.WriteFile(t, at("server.properties"), strings.Join([]string{
		"process.roles=broker,controller", "node.id=1", "controller.quorum.bootstrap.servers=127.0.0.1:0",
		"listeners=CLIENTS://127.0.0.1:0,PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0", "controller.listener.names=CONTROLLER",
		"listener.security.protocol.map=CLIENTS:SASL_SSL,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT",
		"sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512", "connection.failed.authentication.delay.ms=1",
		"ssl.keystore.location=" + at("broker.p12"), "ssl.keystore.password=" + store, "ssl.truststore.password=" + p.secret("the truststore password"),
		`listener.name.clients.plain.sasl.jaas.config=PlainLoginModule required username="inside" password="` +
			p.secret("the broker's own password") + `" user_ops="` + ops + `";`,
		"delegation.token.secret.key=" + p.secret("the delegation token secret key"), "kvorum.metrics.listener=127.0.0.1:0",
		"kvorum.audit.file=" + at("audit.jsonl"), "kvorum.audit.events=management,authentication,produce,consume", "log.dirs=" + at("data"),
		"offsets.topic.replication.factor=1", "offsets.topic.num.partitions=1",
	}, "\n"))
	clitest.WriteFile(t, at("client.properties"), "security.protocol=SASL_SSL\nssl.truststore.location="+at("ca.pem")+
		"\nsasl.mechanism=PLAIN\nsasl.jaas.config=PlainLoginModule required username=ops password="+ops+";\n")
	p.runCommand(exit.OK, "storage", "format", "-t", clitest.ClusterID, "-c", at("server.properties"), "--standalone",
		"--add-scram", "SCRAM-SHA-256=[name=first,password="+p.secret("the initial user's password")+"]")

	p.withRunningNode(at("server.properties"), func(broker string) {
		as := func(words ...string) []string {
			return append(words, "--bootstrap-server", broker, "--command-config", at("client.properties"))
		}
		alter := func(code int, kind, name, config string) {
			p.runCommand(code, as("compat", "kafka-configs", "--alter", "--entity-type", kind, "--entity-name", name, "--add-config", config)...)
		}
		alter(exit.OK, "users", "orders", "SCRAM-SHA-512=[iterations=4096,password="+p.secret("a user's password")+"]")
		alter(exit.Failure, "users", "orders", "SCRAM-SHA-512=[iterations=1,password="+p.secret("a rejected password")+"]")
		const users = "listener.name.clients.plain.sasl.jaas.config="
		alter(exit.Failure, "brokers", "1", users+"[PlainLoginModule required user_x="+p.secret("a rejected JAAS credential")+"]")
		alter(exit.OK, "brokers", "1", users+"[PlainLoginModule required user_ops="+ops+" user_x="+p.secret("an accepted JAAS credential")+";]")
		alter(exit.OK, "brokers", "1", "listener.name.clients.ssl.keystore.password="+store)
		alter(exit.Failure, "brokers", "1", "ssl.keystore.password="+p.secret("a rejected keystore password"))
		p.runCommand(exit.OK, as("compat", "kafka-configs", "--describe", "--all", "--entity-type", "brokers", "--entity-name", "1")...)
		p.runCommand(exit.OK, as("compat", "kafka-configs", "--describe", "--entity-type", "users")...)
		p.runCommand(exit.OK, as("compat", "kafka-topics", "--create", "--topic", "orders")...)
		p.token(broker, kgo.DialTLSConfig(&tls.Config{RootCAs: authority.Pool()}), kgo.SASL(saslplain.Auth{User: "ops", Pass: ops}.AsMechanism()))
		p.sh = p.sh.with("KVORUM_TEST_PASSWORD=" + p.secret("a wrong password"))
		p.runCommand(exit.Failure, "topic", "list", "-b", broker, "-X", "tls.ca="+at("ca.pem"), "-X", "sasl.mechanism=PLAIN",
			"-X", "user=ops", "-X", "pass=env:KVORUM_TEST_PASSWORD")
	})

	p.addStoredCredentials(at("data"))
	p.runCommand(exit.OK, "metadata", "dump", at("data"))
	p.runCommand(exit.OK, "metadata", "dump", at("data"), "-o", "json")
	p.runCommand(exit.OK, "metadata", "cat", at("data"))
	p.runCommand(exit.OK, "metadata", "tree", at("data"))
	p.runCommand(exit.OK, "metadata", "export", at("data"), "--to", at("exported"), "--node-id", "1")
	p.dumpAll(at("exported"))
	for _, line := range []string{
		"ssl.keystore.pasword=%s", "sasl.jaas.config=PlainLoginModule required user_a=%s;", "delegation.token.secret.key %s\nnode.id=x",
		"listener.name.clients.plain.sasl.jaas.config=PlainLoginModule required user_a=a%s b;",
	} {
		clitest.WriteFile(t, at("wrong.properties"), "process.roles=broker\nnode.id=2\n"+fmt.Sprintf(line, p.secret("a secret in an invalid line")))
		p.runCommand(exit.Failure, "server", "--config", at("wrong.properties"))
	}
	audit, err := os.ReadFile(at("audit.jsonl"))
	if err != nil || !strings.Contains(string(audit), `"status_code":"failed"`) {
		t.Errorf("the audit file has no failed authentication: %s, %v", audit, err)
	}
	fmt.Fprintln(p, string(audit))
	p.check()
}

// withRunningNode runs a node with debug logging, calls do, and then collects the responses of the node's HTTP endpoints.
func (p *leakCheck) withRunningNode(config string, do func(broker string)) {
	p.t.Helper()
	at, stop := startNode(p.t, config, slog.NewTextHandler(p, &slog.HandlerOptions{Level: slog.LevelDebug}))
	defer stop()
	do(at.Client.String())
	for _, path := range []string{"/metrics", "/health", "/ready"} {
		_, text := fetched(p.t, "http://"+at.HTTP.String()+path)
		fmt.Fprintln(p, text)
	}
}

// token creates and renews a delegation token.
func (p *leakCheck) token(broker string, o ...kgo.Opt) {
	p.t.Helper()
	c, err := kgo.NewClient(append(o, kgo.SeedBrokers(broker))...)
	if err != nil {
		p.t.Fatal(err)
	}
	defer c.Close()
	created, err := kadm.NewClient(c).CreateDelegationToken(p.t.Context(), kadm.CreateDelegationToken{MaxLifetime: time.Hour})
	if err != nil {
		p.t.Fatal(err)
	}
	if _, err := kadm.NewClient(c).RenewDelegationToken(p.t.Context(), created.HMAC, time.Minute); err != nil {
		p.t.Error(err)
	}
	p.secrets[created.TokenID] = "a token ID"
	p.secrets[base64.StdEncoding.EncodeToString(created.HMAC)] = "a token HMAC"
	p.secrets[hex.EncodeToString(created.HMAC)] = "a token HMAC"
}

// addStoredCredentials adds the stored SCRAM credentials to the secrets, because further credentials can be derived from them.
func (p *leakCheck) addStoredCredentials(data string) {
	p.t.Helper()
	m, err := metadata.Open(data)
	if err != nil {
		p.t.Fatal(err)
	}
	defer m.Close()
	state, err := m.StateAt(metadata.EndOfLog)
	if err != nil {
		p.t.Fatal(err)
	}
	credentials := slices.Collect(state.Image.ScramCredentials())
	if len(credentials) != 2 {
		p.t.Errorf("got %d credentials, want 2", len(credentials))
	}
	for _, c := range credentials {
		for _, stored := range [][]byte{c.StoredKey, c.ServerKey, c.Salt} {
			p.secrets[base64.StdEncoding.EncodeToString(stored)] = "a stored SCRAM credential"
			p.secrets[hex.EncodeToString(stored)] = "a stored SCRAM credential"
		}
	}
}

// dumpAll dumps every log and checkpoint under a directory.
func (p *leakCheck) dumpAll(dir string) {
	p.t.Helper()
	dumped := 0
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if ext := filepath.Ext(path); err == nil && (ext == ".log" || ext == ".checkpoint") {
			p.runCommand(exit.OK, "metadata", "dump", path)
			dumped++
		}
		return err
	})
	if err != nil || dumped == 0 {
		p.t.Errorf("dumped %d files: %v", dumped, err)
	}
}
