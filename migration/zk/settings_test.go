package zk

import (
	"crypto/x509/pkix"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"kvorum/config"
	"kvorum/internal/testkit/testcert"
)

// TestReadSecurity checks that the configured files are read at startup, and that errors are reported then and contain no secrets.
func TestReadSecurity(t *testing.T) {
	dir := t.TempDir()
	file := func(name string, text []byte) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, text, 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	section := func(name, login string) string { return file(name+".conf", []byte(name+" {\n  "+login+";\n};\n")) }
	authority := testcert.New(t, "authority")
	keys := file("keys", testcert.PEM(t, authority.Issue(t, pkix.Name{CommonName: "kafka"}, time.Hour)))
	trusted, digest, other := file("trusted", authority.PEM()), file("digest", []byte("user:s3cret\n")), file("other", []byte("no s3cret here"))
	jaas := section("Client", `org.apache.zookeeper.server.auth.DigestLoginModule required username="kafka" password="s3cret"`)
	kerberos := section("Kerberos", "com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true")
	tickets := file("tickets", []byte("Client { com.sun.security.auth.module.Krb5LoginModule required useTicketCache=true; };"))
	option := "-Xmx1g -Djava.security.auth.login.config="
	withKeys := map[string]string{"ssl.truststore.location": trusted, "ssl.keystore.location": keys}
	for _, c := range []struct {
		z       config.ZooKeeper
		options string
		want    string // error substring, or "", "login", "kerberos", "tls" or "digest"
	}{
		{config.ZooKeeper{}, "", ""},
		{config.ZooKeeper{}, option + jaas, "login"},
		{config.ZooKeeper{}, option + jaas + " -Dzookeeper.sasl.client=false", ""},
		{config.ZooKeeper{}, option + kerberos, ""}, // the file has no ZooKeeper section
		{config.ZooKeeper{JAASFile: jaas, SetACL: true}, option + "/gone", "login"},
		{config.ZooKeeper{DigestFile: digest, SetACL: true}, "", "digest"},
		{config.ZooKeeper{TLS: withKeys, SetACL: true}, "", "tls"},
		{config.ZooKeeper{TLS: map[string]string{}}, "", "tls"},
		{config.ZooKeeper{SetACL: true}, "", "requires an identity to own the znodes"},
		{config.ZooKeeper{TLS: map[string]string{"ssl.truststore.location": trusted}, SetACL: true}, "", "requires an identity to own the znodes"},
		{config.ZooKeeper{}, option + "/gone", "read ZooKeeper credentials: read the JAAS file: open /gone"},
		{config.ZooKeeper{JAASFile: kerberos}, "", "has no section Client"},
		{config.ZooKeeper{JAASFile: other}, "", "expected { after no"},
		{config.ZooKeeper{}, option + kerberos + " -Dzookeeper.sasl.clientconfig=Kerberos", "set either useTicketCache=true"},
		{config.ZooKeeper{JAASFile: tickets, SetACL: true}, "", "kerberos"},
		{config.ZooKeeper{JAASFile: section("Client2", "a.Module required")}, "-Dzookeeper.sasl.clientconfig=Client2",
			"unsupported Java login module a.Module"},
		{config.ZooKeeper{DigestFile: filepath.Join(dir, "gone")}, "", "read kvorum.zookeeper.digest.file"},
		{config.ZooKeeper{DigestFile: other}, "", "does not contain USER:PASSWORD"},
		{config.ZooKeeper{TLS: map[string]string{"ssl.truststore.location": filepath.Join(dir, "gone")}}, "", "zookeeper.ssl.truststore.location: open"},
		{config.ZooKeeper{TLS: map[string]string{"ssl.truststore.location": other}}, "", "zookeeper.ssl.truststore.location=" + other},
		{config.ZooKeeper{TLS: map[string]string{"ssl.keystore.location": other}}, "", "zookeeper.ssl.keystore.location=" + other},
	} {
		s, err := ReadSecurity(&c.z, c.options)
		got := ""
		switch {
		case err != nil:
			got = err.Error()
		case s.Login == Login{"kafka", "s3cret"}:
			got = "login"
		case s.Kerberos != nil:
			got = "kerberos"
		case s.TLS != nil:
			got = "tls"
		case s.Digest == "user:s3cret":
			got = "digest"
		}
		if (c.want == "") != (got == "") || !strings.Contains(got, c.want) || strings.Contains(got, "s3cret") || s.SetACL != c.z.SetACL {
			t.Errorf("%+v with %s: got %q, want %q", c.z, c.options, got, c.want)
		}
	}
}
