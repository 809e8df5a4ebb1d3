package mirroring_test

import (
	"crypto/x509/pkix"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"kvorum/broker/kvorumtest"
	"kvorum/broker/mirroring/source"
	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/internal/testkit/testcert"
	"kvorum/internal/testkit/testkdc"
	"kvorum/internal/testkit/testoauth"
	"kvorum/protocol/mirror"
	"kvorum/security/login"
)

const password = "top-secret"

var quiet = kvorumtest.Logger(slog.New(slog.DiscardHandler))

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func write(t *testing.T, path string, content []byte) string {
	t.Helper()
	check(t, os.WriteFile(path, content, 0o600))
	return path
}

func open(t *testing.T, cfg source.Config) *source.Cluster {
	c := source.New(cfg)
	t.Cleanup(c.Close)
	return c
}

// connect reads the metadata, and then opens another connection to the first broker.
func connect(t *testing.T, c *source.Cluster) error {
	resp, err := c.Metadata(t.Context(), nil)
	if err != nil {
		return err
	}
	conn, err := c.Dial(t.Context(), kafka.Endpoint{Host: resp.Brokers[0].Host, Port: uint16(resp.Brokers[0].Port)})
	if err == nil {
		conn.Close()
	}
	return err
}

func checkFailure(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), password) {
		t.Errorf("got error %v, want %q and no secret", err, want)
	}
}

// secured is a source that requires a client certificate and offers all SASL mechanisms.
type secured struct {
	address  string
	tls      mirror.Credentials
	kdc      *testkdc.KDC
	provider *testoauth.Provider
}

func startSecured(t *testing.T) *secured {
	s := &secured{kdc: testkdc.New(t, time.Hour), provider: testoauth.New(t, time.Hour)}
	t.Setenv("KAFKA_OPTS", "")
	t.Setenv("KRB5_CONFIG", s.kdc.Config)
	ca, dir := testcert.New(t, "ca"), t.TempDir()
	pair := func(name string) []byte { return testcert.PEM(t, ca.Issue(t, pkix.Name{CommonName: name}, time.Hour)) }
	options := []kvorumtest.Option{quiet}
	for key, value := range map[string]string{
		"listeners":                             "CLIENTS://127.0.0.1:0,PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0",
		"listener.security.protocol.map":        "CLIENTS:SASL_SSL,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT",
		"ssl.keystore.location":                 write(t, filepath.Join(dir, "broker.pem"), pair("broker")),
		"ssl.truststore.location":               write(t, filepath.Join(dir, "ca.pem"), ca.PEM()),
		"listener.name.clients.ssl.client.auth": "required",
		"sasl.enabled.mechanisms":               strings.Join(config.SASLMechanisms(), ","),
		"sasl.oauthbearer.jwks.endpoint.url":    s.provider.Keys,
		"sasl.oauthbearer.expected.issuer":      testoauth.Issuer,
		"sasl.oauthbearer.expected.audience":    testoauth.Audience,

		"listener.name.clients.plain.sasl.jaas.config":  `PlainLoginModule required user_app="` + password + `";`,
		"listener.name.clients.gssapi.sasl.jaas.config": s.keytabEntry("kafka/127.0.0.1"),
	} {
		options = append(options, kvorumtest.Property(key, value))
	}
	s.address = kvorumtest.Start(t, options...)
	own := string(pair("mirror"))
	s.tls = mirror.Credentials{
		"security.protocol": "SASL_SSL", "ssl.truststore.certificates": string(ca.PEM()), "ssl.keystore.key": own, "ssl.keystore.certificate.chain": own,
	}
	settings, err := login.FromProperties(s.with("sasl.mechanism", config.Plain, "sasl.jaas.config", passwordEntry(password)))
	check(t, err)
	client, err := kgo.NewClient(kgo.SeedBrokers(s.address), kgo.DialTLSConfig(settings.TLS("127.0.0.1")),
		kgo.SASL(plain.Auth{User: "app", Pass: password}.AsMechanism()))
	check(t, err)
	defer client.Close()
	for _, m := range []kadm.ScramMechanism{kadm.ScramSha256, kadm.ScramSha512} {
		user := kadm.UpsertSCRAM{User: "app", Mechanism: m, Iterations: 4096, Password: password}
		altered, err := kadm.NewClient(client).AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{user})
		check(t, err)
		check(t, altered.Error())
	}
	return s
}

func (s *secured) keytabEntry(principal string) string {
	return fmt.Sprintf(`%s required useKeyTab=true keyTab=%q principal="%s@%s";`, config.KerberosModule, s.kdc.Keytab(principal), principal, testkdc.Realm)
}

func passwordEntry(password string) string {
	return `LoginModule required username="app" password="` + password + `";`
}

// with returns the TLS properties and the given pairs of names and values.
func (s *secured) with(pairs ...string) mirror.Credentials {
	credentials := maps.Clone(s.tls)
	for i := 0; i < len(pairs); i += 2 {
		credentials[pairs[i]] = pairs[i+1]
	}
	return credentials
}

func TestSecuredSource(t *testing.T) {
	s, secrets := startSecured(t), t.TempDir()
	static := map[string]string{
		"config.providers": "dir, mirror", "config.providers.dir.class": config.DirectoryProvider,
		"config.providers.mirror.class": config.DirectoryProvider, "config.providers.mirror.param.allowed.paths": secrets,
	}
	cluster := func(t *testing.T, mechanism, entry string, more ...string) *source.Cluster {
		credentials := s.with(append(more, "sasl.mechanism", mechanism, "sasl.jaas.config", entry)...)
		return open(t, source.Config{Bootstrap: []string{s.address}, Credentials: credentials, Static: static})
	}
	const endpoint = "sasl.oauthbearer.token.endpoint.url"
	oauthEntry := fmt.Sprintf(`OAuthBearerLoginModule required clientId=%q clientSecret=%q;`, testoauth.Client, testoauth.Secret)

	t.Run("passwords and tokens", func(t *testing.T) {
		for _, mechanism := range login.Passwords {
			check(t, connect(t, cluster(t, mechanism, passwordEntry(password))))
		}
		check(t, connect(t, cluster(t, config.OAuthBearer, oauthEntry, endpoint, s.provider.Tokens)))
	})
	t.Run("connections share Kerberos tickets", func(t *testing.T) {
		c := cluster(t, config.GSSAPI, s.keytabEntry("mirror"))
		check(t, connect(t, c))
		issued := s.kdc.Issued()
		check(t, connect(t, c))
		if got := s.kdc.Issued(); got != issued {
			t.Errorf("the KDC issued %d more tickets", got-issued)
		}
	})
	t.Run("a new connection uses a rotated secret", func(t *testing.T) {
		c := cluster(t, config.Plain, passwordEntry("${mirror:"+secrets+":password}"))
		checkFailure(t, connect(t, c), "${mirror:")
		write(t, filepath.Join(secrets, "password"), []byte(password+"-expired"))
		checkFailure(t, connect(t, c), "authenticate")
		write(t, filepath.Join(secrets, "password"), []byte(password))
		check(t, connect(t, c))
	})
	t.Run("credentials cannot read other files", func(t *testing.T) {
		elsewhere := t.TempDir()
		token := write(t, filepath.Join(elsewhere, "token"), []byte(password))
		write(t, filepath.Join(secrets, "url"), []byte("file://"+token))
		write(t, filepath.Join(secrets, "broken"), []byte(`"`+password+` x`))
		for want, c := range map[string]*source.Cluster{
			"https or http URL":       cluster(t, config.OAuthBearer, oauthEntry, endpoint, "${mirror:"+secrets+":url}"),
			"do not read stores":      cluster(t, config.OAuthBearer, `M required ssl.truststore.location="`+token+`";`, endpoint, s.provider.Tokens),
			"allowed.paths":           cluster(t, config.Plain, passwordEntry("${mirror:"+elsewhere+":token}")),
			"unknown config provider": cluster(t, config.Plain, passwordEntry("${dir:"+elsewhere+":token}")),
			"not a valid JAAS entry":  cluster(t, config.Plain, passwordEntry("${mirror:"+secrets+":broken}")),
			"set principal and":       cluster(t, config.GSSAPI, ""),
			"must be a regular file":  cluster(t, config.GSSAPI, `Krb5LoginModule required principal="p" keyTab="`+elsewhere+`";`),
		} {
			checkFailure(t, connect(t, c), want)
		}
	})
	t.Run("the protocol does not match", func(t *testing.T) {
		checkFailure(t, connect(t, open(t, source.Config{Bootstrap: []string{s.address}})), "security.protocol")
	})
}

func TestMetadata(t *testing.T) {
	brokers := kvorumtest.StartCluster(t, 2, quiet, kvorumtest.Topics(kvorumtest.Topic{Name: "orders"}))
	c := open(t, source.Config{Bootstrap: []string{brokers.Bootstrap}})
	resp, err := c.Metadata(t.Context(), nil)
	check(t, err)

	connections := brokers.Inject(kvorumtest.Fault{Requests: []kmsg.Key{kmsg.ApiVersions}, Delay: time.Nanosecond})
	for want, topics := range map[int][]string{0: {}, 1: nil, 2: {"orders", "missing"}} {
		if resp, err := c.Metadata(t.Context(), topics); err != nil || len(resp.Topics) != want {
			t.Errorf("topics %q: got %+v and error %v, want %d topics", topics, resp, err, want)
		}
	}
	if resp, err := c.Metadata(t.Context(), nil); err != nil || len(resp.Topics) != 1 || connections.Count() != 0 {
		t.Errorf("got %+v, error %v and %d new connections, want one topic and no new connection", resp, err, connections.Count())
	}

	other := open(t, source.Config{Bootstrap: []string{brokers.Bootstrap}, ClusterID: "another"})
	checkFailure(t, connect(t, other), "not to the mirror's source cluster")
	var second kafka.Endpoint
	for _, b := range resp.Brokers {
		if b.NodeID == 2 {
			second = kafka.Endpoint{Host: b.Host, Port: uint16(b.Port)}
		}
	}
	_, err = other.Dial(t.Context(), second)
	checkFailure(t, err, "not to the mirror's source cluster")

	c = open(t, source.Config{Bootstrap: []string{second.String()}, ClusterID: *resp.ClusterID})
	check(t, connect(t, c))
	brokers.Stop(2)
	if _, err := c.Metadata(t.Context(), nil); err != nil {
		t.Errorf("without the bootstrap server: %v", err)
	}
}
