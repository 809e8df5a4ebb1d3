//go:build processes

package security

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/config"
	"kvorum/config/jaas"
	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/peer"
	"kvorum/internal/testkit/testkdc"
	"kvorum/internal/testkit/testoauth"
	"kvorum/security/login"
)

// TestJAASFileWithKerberosAndOAuth runs a controller, a broker and commands whose only credentials are in the JAAS file in KAFKA_OPTS.
func TestJAASFileWithKerberosAndOAuth(t *testing.T) {
	kdc, provider := testkdc.New(t, time.Hour), testoauth.New(t, time.Hour)
	write := func(text string) string {
		path := filepath.Join(t.TempDir(), "file")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	kerberos := func(principal string) string {
		return config.KerberosModule + " required\n useKeyTab=true storeKey=true serviceName=kafka\n" +
			` keyTab="` + kdc.Keytab(principal) + `" principal="` + principal + "@" + testkdc.Realm + "\";\n"
	}
	oauth := jaas.Module(config.OAuthBearer) + ` required clientId="` + testoauth.Client + `" clientSecret="${secret}";`
	client := kerberos("orders")
	file := write("KafkaServer {\n" + kerberos("kafka/127.0.0.1") + oauth + "};\nKafkaClient {\n" + client + oauth + "};")
	t.Setenv("KAFKA_OPTS", "-Djava.security.auth.login.config="+file+" -Djava.security.krb5.conf="+kdc.Config+" -Dsecret="+testoauth.Secret)
	as, err := login.FromProperties(map[string]string{"security.protocol": "SASL_PLAINTEXT", "sasl.jaas.config": client})
	if err != nil {
		t.Fatal(err)
	}
	properties := map[string]string{
		"listener.security.protocol.map":      "PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT",
		"sasl.enabled.mechanisms":             "GSSAPI,OAUTHBEARER",
		"sasl.oauthbearer.jwks.endpoint.url":  provider.Keys,
		"sasl.oauthbearer.token.endpoint.url": provider.Tokens,
		"sasl.oauthbearer.expected.issuer":    testoauth.Issuer,
		"sasl.oauthbearer.expected.audience":  testoauth.Audience,
	}
	ctx := peer.WithClientOptions(t.Context(), kgo.SASL(as.SASL()))
	quorum := cluster.StartKvorum(ctx, t, cluster.Options{Size: 1, Properties: properties})
	properties["sasl.mechanism.controller.protocol"] = config.OAuthBearer
	broker := quorum.StartKvorumBrokers(ctx, t, 1, properties)[0].Client
	for _, mechanism := range []string{config.GSSAPI, config.OAuthBearer} {
		settings := write("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=" + mechanism + "\nsasl.oauthbearer.token.endpoint.url=" + provider.Tokens)
		out, err := exec.CommandContext(ctx, cluster.Binary(t), "topic", "create", mechanism, "-b", broker, "--command-config", settings).CombinedOutput()
		if err != nil || !strings.Contains(string(out), mechanism) {
			t.Errorf("%s: %v, %s", mechanism, err, out)
		}
	}

	// A command opens a token file only when it connects, long after it has resolved the path.
	t.Setenv("TOKEN_URL", "file://"+t.TempDir()+"/hunter2")
	settings := write("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=OAUTHBEARER\nsasl.oauthbearer.token.endpoint.url=${env:TOKEN_URL}\n" +
		"config.providers=env\nconfig.providers.env.class=" + config.EnvironmentProvider)
	out, _ := exec.CommandContext(ctx, cluster.Binary(t), "topic", "list", "-b", broker, "--command-config", settings).CombinedOutput()
	if !strings.Contains(string(out), "open [hidden]") || strings.Contains(string(out), "hunter2") {
		t.Errorf("want an error without the resolved path, got %s", out)
	}
}
