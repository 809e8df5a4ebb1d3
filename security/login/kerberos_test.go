package login

import (
	"bytes"
	"context"
	"crypto/rand"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/sasl"

	"kvorum/config"
	"kvorum/config/jaas"
	"kvorum/internal/testkit/testkdc"
	"kvorum/security/kerberos"
)

// useKDC points this process at the krb5.conf of kdc.
func useKDC(t *testing.T, kdc *testkdc.KDC) {
	t.Helper()
	t.Setenv("KAFKA_OPTS", "")
	t.Setenv("KRB5_CONFIG", kdc.Config)
}

// orders returns a client that authenticates with a keytab.
func orders(t *testing.T, kdc *testkdc.KDC) sasl.Mechanism {
	t.Helper()
	options := map[string]string{"useKeyTab": "true", "keyTab": kdc.Keytab("orders"), "principal": "orders"}
	m, err := Kerberos(jaas.Login{Module: config.KerberosModule, Options: options}, "kafka")
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// service is a GSSAPI server that offers the security layers in offer.
type service struct {
	*testing.T
	keys  kerberos.Keytab
	offer byte
}

func newService(t *testing.T, file string) *service {
	t.Helper()
	keys, err := KeysOf(file, kerberos.Name{Parts: []string{"kafka", "broker1"}, Realm: testkdc.Realm})
	if err != nil {
		t.Fatal(err)
	}
	return &service{t, keys, 1}
}

// accept runs an exchange up to the client's choice of security layer.
func (s *service) accept(m sasl.Mechanism) (session sasl.Session, choice []byte, err error) {
	s.Helper()
	session, message, err := m.Authenticate(context.Background(), "Broker1:9092")
	if err != nil {
		return nil, nil, err
	}
	a := kerberos.Acceptor{Keys: s.keys, Random: rand.Reader}
	response, c, err := a.Accept(message, time.Now())
	if err != nil {
		s.Fatal(err)
	}
	if done, message, err := session.Challenge(response); err != nil || done || len(message) != 0 {
		s.Fatalf("client responded with %x, done %t, %v", message, done, err)
	}
	_, message, err = session.Challenge(c.Sign([]byte{s.offer, 1, 0, 0}))
	if err != nil {
		return nil, nil, err
	}
	choice, err = c.Check(message)
	return session, choice, err
}

// expireAttempts makes all pending attempts count as failed.
func expireAttempts(m sasl.Mechanism) {
	k := m.(*gssapiMechanism)
	k.mu.Lock()
	defer k.mu.Unlock()
	for host, t := range k.tickets {
		if !t.tried.IsZero() {
			t.tried = t.tried.Add(-2 * attemptTimeout)
			k.tickets[host] = t
		}
	}
}

// TestTicketsAreReused checks that a ticket is reused, also for concurrent attempts, unless an attempt with it has failed.
func TestTicketsAreReused(t *testing.T) {
	kdc := testkdc.New(t, time.Hour)
	useKDC(t, kdc)
	s, m := newService(t, kdc.Keytab("kafka/broker1")), orders(t, kdc)
	for i, c := range []struct {
		succeeds, fails bool // if both are false, the attempt stays pending
		given           int  // tickets issued so far: the TGT plus the service tickets
	}{{true, false, 2}, {false, false, 2}, {true, false, 2}, {false, true, 2}, {true, false, 3}, {true, false, 3}} {
		session, choice, err := s.accept(m)
		if err != nil || !bytes.Equal(choice, []byte{1, 0, 0, 0}) || kdc.Issued() != c.given {
			t.Fatalf("attempt %d: client chose %x (%v); KDC issued %d tickets, want %d", i, choice, err, kdc.Issued(), c.given)
		}
		if c.fails {
			expireAttempts(m)
		}
		if !c.succeeds {
			continue
		}
		if done, _, err := session.Challenge(nil); !done || err != nil {
			t.Fatalf("attempt %d did not complete: %v", i, err)
		}
	}
	s.offer = 6
	if _, _, err := s.accept(m); err == nil || !strings.Contains(err.Error(), "not supported: use TLS") {
		t.Errorf("server that requires a security layer: got %v", err)
	}
}

// TestHungKDCDoesNotBlockOthers checks that while the KDC hangs, a connection with a ticket still authenticates, and connections without one send
// their requests concurrently.
func TestHungKDCDoesNotBlockOthers(t *testing.T) {
	kdc := testkdc.New(t, time.Hour)
	useKDC(t, kdc)
	s, m := newService(t, kdc.Keytab("kafka/broker1")), orders(t, kdc)
	m.(*gssapiMechanism).kdcs.timeout = time.Hour
	session, _, err := s.accept(m)
	if err == nil {
		_, _, err = session.Challenge(nil)
	}
	if err != nil {
		t.Fatal(err)
	}
	requested := kdc.Hang()
	ctx, stop := context.WithCancel(t.Context())
	var waiting sync.WaitGroup
	for _, host := range []string{"broker2", "broker3"} {
		waiting.Go(func() {
			if _, _, err := m.Authenticate(ctx, host); err == nil {
				t.Errorf("got a ticket for %s from a hung KDC", host)
			}
		})
	}
	<-requested
	<-requested
	if _, _, err := s.accept(m); err != nil {
		t.Errorf("with a ticket: %v", err)
	}
	stop()
	waiting.Wait()
}

// TestLastResponsiveKDCIsTriedFirst also checks that the other KDCs keep their order.
func TestLastResponsiveKDCIsTriedFirst(t *testing.T) {
	k := kdcs{realms: kerberos.ParseConfig("[realms]\nA = {\nkdc = one\nkdc = two\nkdc = three\n}")}
	for last, want := range map[string]string{"": "one two three", "two": "two three one", "gone": "one two three"} {
		k.lastGood.Store("A", last)
		if got, err := k.addresses(t.Context(), "A"); err != nil || strings.Join(got, " ") != want {
			t.Errorf("after %q responded: got %q, %v; want %s", last, got, err, want)
		}
	}
}

// TestWithoutKDC checks that a client with a ticket works without the KDC, even after a failed attempt.
func TestWithoutKDC(t *testing.T) {
	kdc := testkdc.New(t, time.Hour)
	useKDC(t, kdc)
	s, m := newService(t, kdc.Keytab("kafka/broker1")), orders(t, kdc)
	for range 3 {
		if _, _, err := s.accept(m); err != nil {
			t.Fatal(err)
		}
		expireAttempts(m)
		kdc.Stop()
	}
	if _, _, err := orders(t, kdc).Authenticate(t.Context(), "broker1"); err == nil || !strings.Contains(err.Error(), "no KDC for realm TEST.REALM is reachable") {
		t.Errorf("client without tickets: got %v", err)
	}
}

// TestExpiringTicketsAreReplaced checks that tickets close to expiry are requested again.
func TestExpiringTicketsAreReplaced(t *testing.T) {
	kdc := testkdc.New(t, minTicketLifetime)
	useKDC(t, kdc)
	s, m := newService(t, kdc.Keytab("kafka/broker1")), orders(t, kdc)
	for _, given := range []int{2, 4} {
		session, _, err := s.accept(m)
		if err != nil || kdc.Issued() != given {
			t.Fatalf("%v; KDC issued %d tickets, want %d", err, kdc.Issued(), given)
		}
		if _, _, err := session.Challenge(nil); err != nil {
			t.Fatal(err)
		}
	}
}

// TestWithoutTickets checks the error for each way of failing to get a ticket.
func TestWithoutTickets(t *testing.T) {
	kdc := testkdc.New(t, time.Hour)
	useKDC(t, kdc)
	known, old := kdc.Keytab("orders"), kdc.Keytab("admin")
	kdc.Keytab("admin")
	for _, c := range []struct{ line, want string }{
		{`ScramLoginModule required username=a password=b;`, "sasl.jaas.config: login module ScramLoginModule is not supported"},
		{`Krb5LoginModule required;`, "set either useTicketCache=true, to use tickets from kinit, or keyTab"},
		{`Krb5LoginModule required useKeyTab=true keyTab="/k";`, "keyTab requires a principal"},
		{`Krb5LoginModule required keyTab="/gone" principal=orders;`, "read the keys of orders@TEST.REALM: open /gone"},
		{`Krb5LoginModule required keyTab="` + known + `" principal=admin;`,
			"no AES key for admin@TEST.REALM; keytab entries: orders@TEST.REALM (version 1,"},
		{`Krb5LoginModule required keyTab="` + old + `" principal=admin;`, "client key does not match the key in the KDC; export a new keytab (Kerberos error 24"},
		{`Krb5LoginModule required keyTab="` + known + `" principal=orders;`,
			"get a ticket for kafka/broker1: service not found in the Kerberos database; create the principal, or"},
		{`Krb5LoginModule required useTicketCache=true ticketCache="/gone";`, "open /gone: no such file or directory; run kinit to get tickets"},
		{`Krb5LoginModule required useTicketCache=true ticketCache="KCM:0";`, "unsupported credential cache KCM:0: only file caches can be read"},
	} {
		s, err := FromProperties(map[string]string{"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "GSSAPI", "sasl.jaas.config": c.line})
		if err == nil {
			_, _, err = s.SASL().Authenticate(t.Context(), "broker1")
		}
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got error %v, want it to contain %q", c.line, err, c.want)
		}
	}
}

// TestRealms checks the include and includedir directives that Linux distributions use.
func TestRealms(t *testing.T) {
	dir := t.TempDir()
	more := filepath.Join(dir, "more.d")
	if err := os.Mkdir(more, 0o700); err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{
		"krb5.conf": "includedir " + more + "\ninclude " + filepath.Join(dir, "other") + "\n[libdefaults]\ndefault_realm = LAST\n",
		"other":     "[realms]\nA = {\nkdc = a\n}\n", "more.d/one.conf": "[libdefaults]\ndefault_realm = FIRST",
		"more.d/.hidden.conf": "[libdefaults]\ndefault_realm = HIDDEN", "more.d/old.conf~": "[libdefaults]\ndefault_realm = OLD",
		"loop": "include " + filepath.Join(dir, "loop"),
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("KRB5_CONFIG", "/gone")
	t.Setenv("KAFKA_OPTS", "-Xmx1G -Djava.security.krb5.conf="+filepath.Join(dir, "krb5.conf"))
	if c, err := Realms(); err != nil || c.DefaultRealm != "FIRST" || len(c.KDCs("A")) != 1 {
		t.Errorf("got config %+v, %v", c, err)
	}
	t.Setenv("KAFKA_OPTS", "")
	for file, want := range map[string]string{
		"/gone": "read Kerberos configuration: open /gone", filepath.Join(dir, "loop"): "includes are nested too deeply",
	} {
		t.Setenv("KRB5_CONFIG", file)
		if _, err := Realms(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got error %v, want it to contain %q", file, err, want)
		}
	}
}
