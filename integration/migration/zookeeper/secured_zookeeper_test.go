//go:build processes

package zookeeper

import (
	"context"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	client "github.com/go-zookeeper/zk"

	"kvorum/config"
	"kvorum/integration/kit/loopback"
	"kvorum/integration/kit/peer"
	"kvorum/internal/testkit/testcert"
	"kvorum/metadatalog/image"
	"kvorum/migration/export"
	"kvorum/migration/zk"
	"kvorum/migration/znode"
)

// zooKeeperPassword is the password of the user kafka, which brokers and controllers use to authenticate to ZooKeeper.
const zooKeeperPassword = `of "brokers" alone`

// securedZooKeeper is a ZooKeeper server that accepts SASL authentication on a plaintext port and a TLS port.
type securedZooKeeper struct {
	*peer.ZooKeeper
	// jaas is the path of the JAAS file for the user kafka.
	jaas string
	// properties holds the configs with which brokers and controllers connect over TLS, except zookeeper.connect.
	properties map[string]string
	encrypted  string // address of the TLS port
}

func startSecuredZooKeeper(ctx context.Context, t *testing.T, authority *testcert.Authority) *securedZooKeeper {
	t.Helper()
	dir := t.TempDir()
	file := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	const login = "%s {\n  org.apache.zookeeper.server.auth.DigestLoginModule required %s;\n};\n"
	quoted := strings.ReplaceAll(zooKeeperPassword, `"`, `\"`)
	ca := file("ca.pem", string(authority.PEM()))
	keys := file("zookeeper.pem", string(testcert.PEM(t, authority.Issue(t, pkix.Name{CommonName: "zookeeper"}, time.Hour))))
	z := &securedZooKeeper{encrypted: loopback.Address(t), jaas: file("client.conf", fmt.Sprintf(login, "Client", `username="kafka" password="`+quoted+`"`))}
	host, port, err := net.SplitHostPort(z.encrypted)
	if err != nil {
		t.Fatal(err)
	}
	z.properties = map[string]string{
		"zookeeper.set.acl": "true", "zookeeper.ssl.client.enable": "true", "zookeeper.clientCnxnSocket": "org.apache.zookeeper.ClientCnxnSocketNetty",
		"zookeeper.ssl.truststore.location": ca, "zookeeper.ssl.truststore.type": "PEM",
	}
	z.ZooKeeper = &peer.ZooKeeper{
		Kit: peer.Require(t, peer.V39), Dir: filepath.Join(dir, "zookeeper"), Address: loopback.Address(t),
		Options: []string{"-Djava.security.auth.login.config=" + file("server.conf", fmt.Sprintf(login, "Server", `user_kafka="`+quoted+`"`))},
		Lines: fmt.Sprintf("authProvider.sasl=org.apache.zookeeper.server.auth.SASLAuthenticationProvider\n"+
			"serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory\nsecureClientPort=%s\nsecureClientPortAddress=%s\n"+
			"ssl.clientAuth=none\nssl.keyStore.location=%s\nssl.keyStore.type=PEM\nssl.trustStore.location=%s\nssl.trustStore.type=PEM\n", port, host, keys, ca),
	}
	z.Start(ctx, t)
	return z
}

// open opens a session with the same configs as brokers and controllers, plus the lines in more.
func (z *securedZooKeeper) open(ctx context.Context, t *testing.T, more string) *zk.Client {
	t.Helper()
	text := "zookeeper.connect=" + z.encrypted + "/kafka\nkvorum.zookeeper.jaas.file=" + z.jaas + "\n"
	for key, value := range z.properties {
		text += key + "=" + value + "\n"
	}
	properties, err := config.Parse(text + more)
	if err != nil {
		t.Fatal(err)
	}
	settings, err := config.ParseZooKeeper(properties)
	if err != nil {
		t.Fatal(err)
	}
	security, err := zk.ReadSecurity(&settings, "")
	if err != nil {
		t.Fatal(err)
	}
	c, err := zk.Open(ctx, zk.Config{Connect: settings.Connect, Security: security})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// TestSecuredZooKeeper checks that, with SASL and zookeeper.set.acl=true, every new znode gets the ACLs that Apache Kafka's brokers would set. Znodes
// that were unrestricted before must stay unrestricted.
func TestSecuredZooKeeper(t *testing.T) {
	ctx := t.Context()
	server := startSecuredZooKeeper(ctx, t, testcert.New(t, "authority"))
	before, rest := znode.NewTree(), znode.NewTree()
	before.Add(znode.ControllerEpochPath, znode.Node{Data: []byte("3")})
	for _, path := range []string{znode.TopicsPath, znode.TopicConfigsPath, znode.ConfigChangesPath, znode.LiteralACLChangesPath} {
		rest.Add(path, znode.Node{})
	}
	if _, err := server.open(ctx, t, "zookeeper.set.acl=false\n").Fill(ctx, before); err != nil {
		t.Fatal(err)
	}
	z := server.open(ctx, t, "")
	if _, err := z.Fill(ctx, rest); err != nil {
		t.Fatal(err)
	}
	m, log := claimed(ctx, t, z, 3001, 5), &metadata{t, image.Empty()}
	for i := range 8 { // topics, users with passwords, ACLs, a broker's password
		apply(ctx, t, m, log.step(i))
	}
	checkMirrored(ctx, t, z, log.im)

	anonymous, _, err := client.Connect([]string{server.Address}, time.Minute, client.WithLogInfo(false))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(anonymous.Close)
	after, err := z.Read(ctx, nil)
	if err != nil {
		t.Fatal(err)
	}
	secrets := 0
	for _, path := range after.Paths() {
		_, _, err := anonymous.Get("/kafka" + path)
		if denied := errors.Is(err, client.ErrNoAuth); denied != znode.Sensitive(path) || !denied && err != nil {
			t.Errorf("unauthenticated read of %s: unexpected result %v", path, err)
		}
		if znode.Sensitive(path) {
			secrets++
		}
		if path == znode.ControllerEpochPath {
			continue
		}
		if _, err := anonymous.Set("/kafka"+path, nil, -1); !errors.Is(err, client.ErrNoAuth) {
			t.Errorf("unauthenticated write to %s: got %v, want ErrNoAuth", path, err)
		}
		if _, err := anonymous.Create("/kafka"+path+"/strange", nil, 0, client.WorldACL(client.PermAll)); !errors.Is(err, client.ErrNoAuth) {
			t.Errorf("unauthenticated create under %s: got %v, want ErrNoAuth", path, err)
		}
	}
	if secrets < 4 || after.Len() < 20 {
		t.Errorf("only %d of %d znodes are sensitive", secrets, after.Len())
	}
	if acl, _, err := anonymous.GetACL("/kafka" + znode.ControllerEpochPath); err != nil || fmt.Sprint(acl) != fmt.Sprint(client.WorldACL(client.PermAll)) {
		t.Errorf("%s was unrestricted, but now has ACL %v, error %v", znode.ControllerEpochPath, acl, err)
	}
	server.checkExport(ctx, t, after.Len())
}

// commandFlags returns the flags with which commands authenticate to ZooKeeper, using a broker's own config files.
func (z *securedZooKeeper) commandFlags(t *testing.T) []string {
	t.Helper()
	text := "broker.id=1\nlisteners=SASL_SSL://:9092\nzookeeper.connect=" + z.encrypted + "/kafka\n"
	for key, value := range z.properties {
		text += key + "=" + value + "\n"
	}
	return []string{"--zookeeper-config", write(t, text), "--zookeeper-jaas-file", z.jaas}
}

// checkExport checks that `kvorum migrate export` exports all znodes.
func (z *securedZooKeeper) checkExport(ctx context.Context, t *testing.T, nodes int) {
	t.Helper()
	var e export.Export
	kvorum(ctx, t, 0, &e, append([]string{"migrate", "export", "--out", filepath.Join(t.TempDir(), "export"), "-o", "json"}, z.commandFlags(t)...)...)
	if e.Nodes != nodes {
		t.Errorf("exported %d znodes, want %d", e.Nodes, nodes)
	}
}

// checkUnreadable checks that an unauthenticated client cannot read a znode.
func (z *securedZooKeeper) checkUnreadable(t *testing.T, path string) {
	t.Helper()
	anonymous, _, err := client.Connect([]string{z.Address}, time.Minute, client.WithLogInfo(false))
	if err != nil {
		t.Fatal(err)
	}
	defer anonymous.Close()
	if data, _, err := anonymous.Get("/kafka" + path); !errors.Is(err, client.ErrNoAuth) {
		t.Errorf("unauthenticated client read %d bytes from %s, error %v", len(data), path, err)
	}
}
