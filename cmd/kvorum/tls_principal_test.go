package main

import (
	"crypto/x509/pkix"
	"encoding/asn1"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/internal/testkit/testcert"
)

func TestPrincipalOfEachStoreFormat(t *testing.T) {
	t.Parallel()
	for words, want := range map[string]string{
		"ca.pem":                                   "User:CN=test authority\n",
		"keys-ca-first.pem":                        "User:CN=broker,O=kvorum\n",
		"keys-encrypted.pem":                       "User:CN=broker,O=kvorum\n",
		"keys.jks --password env:PASSWORD":         "User:CN=broker,O=kvorum\n",
		"keys-keytool.p12 --password env:PASSWORD": "User:CN=broker,O=kvorum\n",
		"keys.pem --rules RULE:^CN=([^,]+).*$/$1/": "User:broker\n",
		"keys.pem --rules RULE:^OU=(.*)$/$1/":      "",
		"keys-keytool.p12":                         "",
	} {
		if r := passwordShell.kvorum(t, strings.Fields("tls principal ../../security/stores/testdata/"+words)...); r.stdout != want ||
			(r.code == exit.OK) != (want != "") {
			t.Errorf("%s: got %+v, want %q", words, r, want)
		}
	}
}

func TestPrincipalNamesThePasswordFlags(t *testing.T) {
	t.Parallel()
	if r := kvorum(t, "tls", "principal", "../../security/stores/testdata/keys.jks"); !strings.Contains(r.stderr, "--key-password") {
		t.Errorf("got %+v", r)
	}
}

func TestACLCreateSuggestsCertificatePrincipal(t *testing.T) {
	t.Parallel()
	const want = `User:1.2.840.113549.1.9.1=#1603614062,CN=Müller\, Jo`
	email := pkix.AttributeTypeAndValue{
		Type: asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 1}, Value: asn1.RawValue{Tag: asn1.TagIA5String, Bytes: []byte("a@b")},
	}
	pair := testcert.New(t, "ca").Issue(t, pkix.Name{CommonName: "Müller, Jo", ExtraNames: []pkix.AttributeTypeAndValue{email}}, time.Hour)
	file := filepath.Join(t.TempDir(), "client.der")
	if err := os.WriteFile(file, pair.Certificate[0], 0o600); err != nil {
		t.Fatal(err)
	}
	if r := kvorum(t, "tls", "principal", file); r.stdout != want+"\n" {
		t.Errorf("got %+v, want %s", r, want)
	}
	broker := sharedBroker(t)
	for given, warns := range map[string]bool{`User:emailAddress=a@b,CN=M\C3\BCller\, Jo`: true, want: false} {
		if r := kvorum(t, "acl", "create", "--deny", given, "--produce", "topic:a", "-b", broker); strings.Contains(r.stderr, want) != warns {
			t.Errorf("%s: got %+v, want a warning: %t", given, r, warns)
		}
	}
}
