//go:build processes

package clients

import (
	"context"
	"crypto/tls"
	"crypto/x509/pkix"
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"kvorum/config"
	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/loopback"
	"kvorum/internal/testkit/testcert"
	"kvorum/internal/testkit/testoauth"
)

// authCase is one combination of an authentication method and a TLS version for a client. The client produces to the topic Name, consumes in the
// group Name, and then tries to produce to the topic Forbidden, which it may only describe.
type authCase struct {
	Name        string `json:"name"`
	Address     string `json:"address"`
	CA          string `json:"ca"`          // path of a PEM file
	Certificate string `json:"certificate"` // path of a PEM file with the private key; empty if the client uses SASL
	Mechanism   string `json:"mechanism"`
	User        string `json:"user"`
	Password    string `json:"password"`
	Token       string `json:"token"` // for OAUTHBEARER
	Forbidden   string `json:"forbidden"`
	Records     int    `json:"records"`
	Pause       int64  `json:"pause"` // pause after each record, in milliseconds

	tls       *tls.Config
	delegated bool   // whether User and Password belong to a delegation token
	provider  string // token endpoint from which Java clients get OAUTHBEARER tokens
}

const (
	forbidden = "forbidden"
	ownTopics = "login-" // prefix of the case names, and so of their topics and groups
	// There is a single user, which has the same name with every authentication method.
	loginUser, loginPassword = testoauth.Client, "a password"
)

// versions lists the SASL listeners. Each accepts one TLS version.
var versions = []struct{ listener, tls string }{{"tls12", "TLSv1.2"}, {"tls13", "TLSv1.3"}}

// Each SASL listener has two companions, whose names have these suffixes. One requires client certificates, and the other has sessions that never
// expire.
const (
	withCertificate = "cert"
	noExpiry        = "lasting"
)

// securedNode is a node that requires authentication on all listeners except the listener that the test itself uses.
type securedNode struct {
	*testing.T
	provider      *testoauth.Provider
	at            map[string]string // listener addresses by name
	ca, own, keys string            // PEM files: the CA, the user's key pair and the node's key pair
	clientTLS     *tls.Config       // client TLS config
	certificate   tls.Certificate   // the user's certificate
	token         kadm.DelegationToken
}

// setUpAuthCases starts a node and returns the cases to run, by client name.
func setUpAuthCases(ctx context.Context, t *testing.T, provider *testoauth.Provider, all []authClient) map[string][]authCase {
	t.Helper()
	c := &securedNode{T: t, provider: provider, at: map[string]string{}}
	c.issueCertificates()
	node := formatted(ctx, t)
	c.configure(node.Server.(interface{ PropertiesFile() string }).PropertiesFile(),
		fmt.Sprintf("PLAINTEXT://%s,CONTROLLER://%s", node.Bootstrap, node.ControllerListener))
	node.StartReady(ctx, t)
	super := cluster.Connect(t, []string{node.Bootstrap}).Admin()
	c.grant(ctx, super)
	cases, topics := map[string][]authCase{}, []string{forbidden}
	for _, client := range all {
		for _, login := range client.logins {
			for _, v := range versions {
				e := c.authCase(ownTopics+client.name+"-"+login+"-"+v.tls, v.listener, login)
				if client.name == "kcat" && login != byCertificate { // kcat exits when its only broker closes a connection
					e.Address = c.at[v.listener+noExpiry]
				}
				cases[client.name], topics = append(cases[client.name], e), append(topics, e.Name)
			}
		}
	}
	c.create(ctx, super, topics)
	return cases
}

// issueCertificates creates key pairs for the node and the user.
func (c *securedNode) issueCertificates() {
	c.Helper()
	authority, dir := testcert.New(c, "authority"), c.TempDir()
	file := func(name string, content []byte) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, content, 0o600); err != nil {
			c.Fatal(err)
		}
		return path
	}
	c.certificate = authority.Issue(c, pkix.Name{CommonName: loginUser}, time.Hour)
	c.ca, c.own = file("ca.pem", authority.PEM()), file("user.pem", testcert.PEM(c, c.certificate))
	c.keys = file("node.pem", testcert.PEM(c, authority.Issue(c, pkix.Name{CommonName: "node"}, time.Hour)))
	c.clientTLS = &tls.Config{RootCAs: authority.Pool()}
}

// configure appends the secured listeners to the server.properties of a kvorum or Apache Kafka node.
func (c *securedNode) configure(path, listeners string) {
	c.Helper()
	protocols := "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT"
	lines := []string{
		"ssl.keystore.type=PEM", "ssl.keystore.location=" + c.keys, "ssl.truststore.type=PEM", "ssl.truststore.location=" + c.ca,
		"ssl.principal.mapping.rules=RULE:^CN=(.*)$/$1/", "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER",
		fmt.Sprintf("connections.max.reauth.ms=%d", session.Milliseconds()), "delegation.token.secret.key=a secret",
		"sasl.oauthbearer.jwks.endpoint.url=" + c.provider.Keys, "sasl.oauthbearer.expected.issuer=" + testoauth.Issuer,
		"sasl.oauthbearer.expected.audience=" + testoauth.Audience,
		"authorizer.class.name=" + config.StandardAuthorizer, "super.users=User:ANONYMOUS",
	}
	for _, v := range versions {
		for kind, own := range map[string][]string{
			"": loginLines, noExpiry: append([]string{"connections.max.reauth.ms=0"}, loginLines...), withCertificate: {"ssl.client.auth=required"},
		} {
			name, protocol := v.listener+kind, "SASL_SSL"
			if kind == withCertificate {
				protocol = "SSL"
			}
			c.at[name] = loopback.Address(c)
			listeners += fmt.Sprintf(",%s://%s", strings.ToUpper(name), c.at[name])
			protocols += fmt.Sprintf(",%s:%s", strings.ToUpper(name), protocol)
			for _, line := range append([]string{"ssl.enabled.protocols=" + v.tls}, own...) {
				lines = append(lines, "listener.name."+name+"."+line)
			}
		}
	}
	lines = append(lines, "listeners="+listeners, "advertised.listeners="+listeners, "listener.security.protocol.map="+protocols)
	file, err := os.OpenFile(path, os.O_APPEND|os.O_WRONLY, 0)
	if err == nil {
		_, err = file.WriteString("\n" + strings.Join(lines, "\n") + "\n")
		file.Close()
	}
	if err != nil {
		c.Fatal(err)
	}
}

const loginModules = "org.apache.kafka.common.security."

// loginLines holds the configs that a SASL listener needs, without the listener prefix.
var loginLines = []string{
	fmt.Sprintf(`plain.sasl.jaas.config=%splain.PlainLoginModule required user_%s="%s";`, loginModules, loginUser, loginPassword),
	"scram-sha-256.sasl.jaas.config=" + loginModules + "scram.ScramLoginModule required;",
	"scram-sha-512.sasl.jaas.config=" + loginModules + "scram.ScramLoginModule required;",
	"oauthbearer.sasl.jaas.config=" + loginModules + "oauthbearer.OAuthBearerLoginModule required;",
	"oauthbearer.sasl.server.callback.handler.class=" + loginModules + "oauthbearer.OAuthBearerValidatorCallbackHandler",
}

// authCase returns the case for an authentication method on a listener.
func (c *securedNode) authCase(name, listener, login string) authCase {
	e := authCase{
		Name: name, Address: c.at[listener], CA: c.ca, Mechanism: login, User: loginUser, Password: loginPassword,
		Forbidden: forbidden, Records: loginRecords, Pause: loginPause.Milliseconds(), tls: c.clientTLS,
	}
	switch login {
	case config.OAuthBearer:
		e.Token, e.provider = c.provider.Sign(loginUser, nil), c.provider.Tokens
	case byDelegation:
		e.Mechanism, e.delegated, e.User, e.Password = config.ScramSHA512, true, c.token.TokenID, base64.StdEncoding.EncodeToString(c.token.HMAC)
	case byCertificate:
		e.Mechanism, e.Certificate, e.Address, e.tls = "", c.own, c.at[listener+withCertificate], c.clientTLS.Clone()
		e.tls.Certificates = []tls.Certificate{c.certificate}
	}
	return e
}

// user returns an admin client that authenticates as the user with a password.
func (c *securedNode) user() *kadm.Client {
	c.Helper()
	login := scram.Auth{User: loginUser, Pass: loginPassword}.AsSha512Mechanism()
	return cluster.Connect(c.T, []string{c.at[versions[1].listener]}, kgo.DialTLSConfig(c.clientTLS), kgo.SASL(login)).Admin()
}

// grant creates the user, its ACLs and a delegation token.
func (c *securedNode) grant(ctx context.Context, super *kadm.Client) {
	c.Helper()
	for _, mechanism := range []kadm.ScramMechanism{kadm.ScramSha256, kadm.ScramSha512} {
		own := kadm.UpsertSCRAM{User: loginUser, Mechanism: mechanism, Iterations: 4096, Password: loginPassword}
		results, err := super.AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{own})
		if err != nil || results.Error() != nil {
			c.Fatal(err, results.Error())
		}
	}
	for _, acl := range []*kadm.ACLBuilder{
		kadm.NewACLs().Topics(ownTopics).ResourcePatternType(kadm.ACLPatternPrefixed).Operations(kadm.OpRead, kadm.OpWrite),
		kadm.NewACLs().Groups(ownTopics).ResourcePatternType(kadm.ACLPatternPrefixed).Operations(kadm.OpRead),
		kadm.NewACLs().Topics(forbidden).ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpDescribe),
	} {
		results, err := super.CreateACLs(ctx, acl.Allow("User:"+loginUser).AllowHosts())
		if err != nil {
			c.Fatal(err)
		}
		for _, one := range results {
			if one.Err != nil {
				c.Fatal(one.Err)
			}
		}
	}
	user := c.user()
	// An Apache Kafka node can reject a request until it has applied the latest metadata changes.
	cluster.Eventually(ctx, c.T, "a delegation token", func(ctx context.Context) (err error) {
		c.token, err = user.CreateDelegationToken(ctx, kadm.CreateDelegationToken{MaxLifetime: -time.Millisecond}) // the maximum lifetime that the broker allows
		return err
	})
}

// create creates the topics and waits until the user can list them.
func (c *securedNode) create(ctx context.Context, super *kadm.Client, topics []string) {
	c.Helper()
	results, err := super.CreateTopics(ctx, 1, 1, nil, topics...)
	if err == nil {
		err = results.Error()
	}
	if err != nil {
		c.Fatal(err)
	}
	user := c.user()
	cluster.Eventually(ctx, c.T, "the user sees the topics", func(ctx context.Context) error {
		listed, err := user.ListTopics(ctx, topics...)
		if err == nil {
			err = listed.Error()
		}
		return err
	})
}
