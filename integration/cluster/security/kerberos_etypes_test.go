//go:build processes

package security

import (
	"crypto/rand"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"kvorum/integration/kit/kdc"
	"kvorum/internal/testkit/testtier"
	"kvorum/security/kerberos"
	"kvorum/security/login"
)

// TestKerberosEncryptionTypes checks each encryption type against the MIT KDC, with pre-authentication. The unit tests use gokrb5 on both sides.
func TestKerberosEncryptionTypes(t *testing.T) {
	testtier.Peers(t)
	k := kdc.Start(t)
	for _, etype := range []kerberos.EType{17, 18, 19, 20} {
		t.Run(etype.String(), func(t *testing.T) {
			service, keytab := etype.String(), filepath.Join(t.TempDir(), "keytab")
			principal := service + "/localhost"
			k.Admin("addprinc -randkey +requires_preauth " + principal)
			k.Admin(fmt.Sprintf("ktadd -e %s:normal -k %s %s", etype, keytab, principal))
			for _, name := range []string{principal, "krbtgt/" + kdc.Realm} {
				k.Admin(fmt.Sprintf("set_string %s session_enctypes %s", name, etype))
			}
			keys, err := login.KeysOf(keytab, kerberos.Name{Parts: []string{service, "localhost"}, Realm: kdc.Realm})
			if err != nil || len(keys) != 1 || keys[0].EType != etype {
				t.Fatalf("got keys %s, %v", keys, err)
			}
			session, token, err := (&realm{T: t}).login(principal, keytab, service).Authenticate(t.Context(), "localhost:9092")
			if err != nil {
				t.Fatal(err)
			}
			response, _, err := (&kerberos.Acceptor{Keys: keys, Random: rand.Reader}).Accept(token, time.Now())
			if err == nil {
				_, _, err = session.Challenge(response)
			}
			if err != nil {
				t.Error(err)
			}
		})
	}
}
