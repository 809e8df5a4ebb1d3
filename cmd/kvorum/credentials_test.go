package main

import (
	"net"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"kvorum/broker/kvorumtest"
	"kvorum/cmd/kvorum/internal/clitest"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/internal/testkit/testkdc"
	"kvorum/internal/testkit/testoauth"
)

func TestCredentialFailuresDoNotBlameTheBrokers(t *testing.T) {
	provider, kdc, dir := testoauth.New(t, time.Hour), testkdc.New(t, time.Hour), t.TempDir()
	t.Setenv("KAFKA_OPTS", "")
	t.Setenv("KRB5_CONFIG", kdc.Config)
	keytab := func(principal string) string {
		return `com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true keyTab="` + kdc.Keytab(principal) + `" principal="` + principal + `";`
	}
	broker := kvorumtest.Start(t, saslClients(t, "PLAIN,OAUTHBEARER,GSSAPI", nil,
		kvorumtest.Property("sasl.oauthbearer.jwks.endpoint.url", provider.Keys), kvorumtest.Property("sasl.oauthbearer.expected.issuer", testoauth.Issuer),
		kvorumtest.Property("sasl.oauthbearer.expected.audience", testoauth.Audience), kvorumtest.Property("sasl.kerberos.service.name", "kafka"),
		kvorumtest.Property("listener.name.clients.gssapi.sasl.jaas.config", keytab("kafka/127.0.0.1")))...)
	hung, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer hung.Close()
	file := filepath.Join(dir, "client.properties")
	fails := func(command, properties string, texts ...string) {
		t.Helper()
		clitest.WriteFile(t, file, "security.protocol=SASL_PLAINTEXT\n"+properties)
		r := kvorum(t, append(words(command), broker, "--command-config", file)...)
		if r.code == exit.OK || strings.Contains(r.stderr, "is reachable at") || strings.Contains(r.stderr, "wrong-secret") {
			t.Errorf("%s: got %+v", command, r)
		}
		want(t, r.stdout+r.stderr, texts...)
	}
	const oauth = "sasl.mechanism=OAUTHBEARER\nsasl.jaas.config=OAuthBearerLoginModule required clientId=\"orders\" clientSecret=\"wrong-secret\";\n" +
		"sasl.oauthbearer.token.endpoint.url="
	kerberos := "sasl.jaas.config=" + keytab("orders")
	for _, command := range []string{"topic list -b", "cluster health -b", "quorum status -b", "quorum status --bootstrap-controller"} {
		fails(command, oauth+provider.Tokens, "OAUTHBEARER authentication failed on the client", "HTTP status 401", "client secret")
		fails(command, oauth+"file://"+dir+"/missing", "/missing", "token file")
		fails(command, kerberos+"\nsasl.kerberos.service.name=kafak", "get a ticket for kafak/127.0.0.1", "sasl.kerberos.service.name")
	}
	fails("topic list --timeout 2s -b", oauth+"http://"+hung.Addr().String(), "timed out", "check that the OAuth provider")

	for _, password := range []string{"\ufeffsecret\r\n", "\xff\xfes\x00e\x00c\x00r\x00e\x00t\x00\r\x00\n\x00"} { // as Notepad and PowerShell write it
		clitest.WriteFile(t, file, password)
		done(t, "topic", "list", "-b", broker, "-X", "user=ops", "-X", "sasl.mechanism=plain", "-X", "pass=file:"+file)
	}
}
