// Package kdc runs an MIT Kerberos KDC as a process on loopback, with its own realm.
package kdc

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"kvorum/integration/kit/loopback"
	"kvorum/integration/kit/process"
	"kvorum/internal/testkit/testtier"
)

// Realm is the realm of the KDC.
const Realm = "KVORUM.TEST"

// KDC is a running key distribution center.
type KDC struct {
	*process.Process
	// Config is the path of the krb5.conf that points clients to the KDC.
	Config string

	t   testing.TB
	dir string
}

// configs holds the templates of krb5.conf and kdc.conf. Clients may name the same service by IP address or by host name. Keys are salted with the
// realm only, so that both principals have the same keys.
const configs = `[libdefaults]
 default_realm = %[1]s
 dns_lookup_realm = false
 dns_lookup_kdc = false
 dns_canonicalize_hostname = false
 rdns = false
 udp_preference_limit = 1
[realms]
 %[1]s = {
  kdc = %[2]s
 }
---
[kdcdefaults]
 kdc_listen = %[2]s
 kdc_tcp_listen = %[2]s
[realms]
 %[1]s = {
  database_name = %[3]s/principal
  key_stash_file = %[3]s/stash
  acl_file = %[3]s/acl
  supported_enctypes = aes256-cts-hmac-sha1-96:onlyrealm aes128-cts-hmac-sha1-96:onlyrealm
 }
`

// Start starts a KDC. It sets the environment variables that point this process and its children to the KDC and to kinit's ticket cache.
func Start(t *testing.T) *KDC {
	t.Helper()
	k := &KDC{t: t, dir: t.TempDir()}
	address := loopback.Address(t)
	client, server, _ := strings.Cut(fmt.Sprintf(configs, Realm, address, k.dir), "---\n")
	k.Config = filepath.Join(k.dir, "krb5.conf")
	profile := filepath.Join(k.dir, "kdc.conf")
	for path, text := range map[string]string{k.Config: client, profile: server} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for name, value := range map[string]string{
		"KRB5_CONFIG": k.Config, "KRB5_KDC_PROFILE": profile, "KRB5CCNAME": "FILE:" + filepath.Join(k.dir, "tickets"), "KAFKA_OPTS": "",
		"JDK_JAVA_OPTIONS": "-Djava.security.krb5.conf=" + k.Config,
	} {
		t.Setenv(name, value)
	}
	k.run("kdb5_util", "create", "-s", "-r", Realm, "-P", "master")
	k.Process = process.Start(t, process.Spec{Name: "krb5kdc", Path: k.program("krb5kdc"), Args: []string{"-n"}, Log: filepath.Join(k.dir, "kdc.log")})
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(20 * time.Millisecond) {
		conn, err := net.Dial("tcp", address)
		if err == nil {
			conn.Close()
			return k
		}
		if !k.Running() || time.Now().After(deadline) {
			t.Fatalf("the KDC is not listening on %s: %v\n%s", address, err, k.Tail())
		}
	}
}

// program returns the path of an MIT Kerberos program. It also looks in /usr/sbin, which is not in every user's PATH.
func (k *KDC) program(name string) string {
	k.t.Helper()
	path, err := exec.LookPath(name)
	if err != nil {
		path, err = exec.LookPath("/usr/sbin/" + name)
	}
	testtier.Needs(k.t, name+" from MIT Kerberos (krb5-admin-server)", err)
	return path
}

func (k *KDC) run(name string, args ...string) {
	k.t.Helper()
	if out, err := exec.Command(k.program(name), args...).CombinedOutput(); err != nil {
		k.t.Fatalf("%s %s: %v\n%s", name, args, err, out)
	}
}

// Keytab creates principals that share the same keys, and returns the path of a keytab that contains them.
func (k *KDC) Keytab(principals ...string) string {
	k.t.Helper()
	file := filepath.Join(k.dir, strings.ReplaceAll(principals[0], "/", "-")+".keytab")
	for _, p := range principals {
		k.Admin(fmt.Sprintf("addprinc -pw %q %s", "secret of "+principals[0], p))
		k.Admin(fmt.Sprintf("ktadd -norandkey -k %s %s", file, p))
	}
	return file
}

// Admin runs a kadmin query.
func (k *KDC) Admin(query string) {
	k.t.Helper()
	k.run("kadmin.local", "-r", Realm, "-q", query)
}

// Kinit obtains tickets for a principal and stores them in the ticket cache, as an interactive user would.
func (k *KDC) Kinit(principal, keytab string) {
	k.t.Helper()
	k.run("kinit", "-k", "-t", keytab, principal)
}
