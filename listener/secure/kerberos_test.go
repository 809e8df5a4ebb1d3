package secure

import (
	"context"
	"log/slog"
	"os"
	"strings"
	"testing"
	"time"

	franz "github.com/twmb/franz-go/pkg/sasl"

	"kvorum/config"
	"kvorum/config/jaas"
	"kvorum/internal/testkit/testkdc"
	"kvorum/security/kerberos"
	client "kvorum/security/login"
)

// fixedHost is a SASL mechanism that always authenticates to the same host.
type fixedHost struct {
	franz.Mechanism
	host string
}

// Authenticate implements sasl.Mechanism.
func (c fixedHost) Authenticate(ctx context.Context, _ string) (franz.Session, []byte, error) {
	return c.Mechanism.Authenticate(ctx, c.host)
}

// withTickets returns a Kerberos client for principal.
func withTickets(t *testing.T, kdc *testkdc.KDC, principal string) franz.Mechanism {
	t.Helper()
	options := map[string]string{"keyTab": kdc.Keytab(principal), "principal": principal}
	m, err := client.Kerberos(jaas.Login{Module: config.KerberosModule, Options: options}, "kafka")
	if err != nil {
		t.Fatal(err)
	}
	return fixedHost{m, "broker1"}
}

// TestKerberosAuthentication checks that principals are mapped by the rules, that a new key takes effect immediately, and that a rejected client is
// not told the reason.
func TestKerberosAuthentication(t *testing.T) {
	kdc := testkdc.New(t, time.Hour)
	t.Setenv("KAFKA_OPTS", "")
	t.Setenv("KRB5_CONFIG", kdc.Config)
	keytab := kdc.Keytab("kafka/broker1")
	all := logins(t, nil, func(s *config.SASL) {
		s.Mechanisms = []string{config.GSSAPI}
		s.Kerberos = &config.Kerberos{Principal: "kafka/broker1", KeyTab: keytab, Rules: []string{"RULE:[2:$1-$2]", "RULE:[1:$1](orders)"}}
	})
	orders := withTickets(t, kdc, "orders")
	for _, c := range []struct {
		as         franz.Mechanism
		user, want string
	}{
		{orders, "orders", ""}, {orders, "orders", ""}, {withTickets(t, kdc, "kafka/broker2"), "kafka-broker2", ""},
		{withTickets(t, kdc, "admin"), "", "no rule in sasl.kerberos.principal.to.local.rules matches the principal admin@TEST.REALM"},
	} {
		response, in, err := authenticate(all.New(), c.as)
		if c.want == "" && (err != nil || in.Principal.Name != c.user || !in.Expires.IsZero()) {
			t.Errorf("%s authenticated as %+v, %v", c.user, in, err)
		}
		if c.want != "" {
			checkRejected(t, response.ErrorMessage, err, c.want)
		}
	}
	next, err := os.ReadFile(kdc.Keytab("kafka/broker1"))
	if err != nil {
		t.Fatal(err)
	}
	late := withTickets(t, kdc, "orders")
	response, _, err := authenticate(all.New(), late)
	if response == nil {
		t.Fatal(err)
	}
	checkRejected(t, response.ErrorMessage, err, `the client's ticket is for "kafka/broker1@TEST.REALM"`)
	if found := all.KeytabProblems(1); len(found) != 1 || found[0].Fails() {
		t.Errorf("outdated keytab: got %v, want a warning", found)
	}
	if err := os.Remove(keytab); err != nil {
		t.Fatal(err)
	}
	if found := all.KeytabProblems(1); len(found) != 1 || !found[0].Fails() {
		t.Errorf("missing keytab: got %v, want a failure", found)
	}
	if err := os.WriteFile(keytab, next, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, in, err := authenticate(all.New(), late); err != nil || in.Principal.Name != "orders" {
		t.Errorf("with the new key: %+v, %v", in, err)
	}
	if found := all.KeytabProblems(1); len(found) != 0 {
		t.Errorf("with the new key: %v", found)
	}
}

// checkRejected checks the logged error and the client's error message for a failed authentication.
func checkRejected(t *testing.T, clientMessage *string, err error, want string) {
	t.Helper()
	const all = "Authentication failed during authentication due to invalid credentials with SASL mechanism GSSAPI"
	if err == nil || !strings.Contains(err.Error(), want) || clientMessage == nil || *clientMessage != all {
		t.Errorf("logged error is %v, want it to contain %q; client received %v", err, want, clientMessage)
	}
}

// TestServicesWithoutKeys checks that an invalid Kerberos configuration fails at startup.
func TestServicesWithoutKeys(t *testing.T) {
	kdc := testkdc.New(t, time.Hour)
	t.Setenv("KAFKA_OPTS", "")
	t.Setenv("KRB5_CONFIG", kdc.Config)
	keytab := kdc.Keytab("kafka/broker1")
	for want, k := range map[string]config.Kerberos{
		"no AES key for kafka/broker2@TEST.REALM; keytab entries: kafka/broker1@TEST.REALM": {Principal: "kafka/broker2", KeyTab: keytab},
		"sasl.kerberos.principal.to.local.rules: \"X\": invalid rule: expected DEFAULT or":  {Principal: "kafka/broker1", KeyTab: keytab, Rules: []string{"X"}},
		"read the keys of kafka/broker1@TEST.REALM: open /gone":                             {Principal: "kafka/broker1", KeyTab: "/gone"},
		`invalid Kerberos principal "kafka/"`:                                               {Principal: "kafka/", KeyTab: keytab},
	} {
		if _, err := openService(&k); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got error %v, want it to contain %q", err, want)
		}
	}
}

// TestServiceHostMismatchWarns checks the warning for a service principal whose host differs from the advertised host.
func TestServiceHostMismatchWarns(t *testing.T) {
	for _, c := range []struct {
		principal, advertised string
		warns                 bool
	}{
		{"kafka/broker1.example.com", "Broker1.example.com", false}, {"kafka/broker1.example.com", "broker1", false},
		{"kafka/broker1.example.com", "10.0.0.1", false}, {"kafka/broker1.example.com", "", false},
		{"kafka/broker1.example.com", "broker2.example.com", true}, {"kafka", "broker1.example.com", true},
	} {
		name, err := kerberos.ParseName(c.principal, "REALM")
		if err != nil {
			t.Fatal(err)
		}
		var log strings.Builder
		(&service{name: name}).warnOnHostMismatch(c.advertised, slog.New(slog.NewTextHandler(&log, nil)))
		if strings.Contains(log.String(), "principal="+c.principal+"@REALM") != c.warns {
			t.Errorf("%+v: unexpected log output %q", c, log.String())
		}
	}
}

// TestReplayCache checks that an authenticator is accepted only once while it is valid.
func TestReplayCache(t *testing.T) {
	p := replayCache{limit: 10}
	now := time.Now()
	for _, c := range []struct {
		after time.Duration
		proof string
		first bool
	}{
		{0, "a", true}, {0, "a", false}, {kerberos.Skew, "b", true}, {2*kerberos.Skew + 1, "c", true}, {3 * kerberos.Skew, "b", false},
		{3 * kerberos.Skew, "c", false}, {5 * kerberos.Skew, "d", true}, {5 * kerberos.Skew, "b", true},
	} {
		if got := p.first(kerberos.Name{}, []byte(c.proof), now.Add(c.after)); got != c.first {
			t.Errorf("%s after %v: first = %t, want %t", c.proof, c.after, got, c.first)
		}
	}
}

func TestReplayCacheEvictsOnlyThePrincipalThatFillsIt(t *testing.T) {
	p, now := replayCache{limit: 10}, time.Now()
	quiet, busy := kerberos.Name{Parts: []string{"quiet"}}, kerberos.Name{Parts: []string{"busy"}}
	p.first(quiet, []byte("proof"), now)
	for i := range byte(100) {
		if !p.first(busy, []byte{i}, now) {
			t.Fatalf("new authenticator %d was rejected", i)
		}
	}
	if p.first(quiet, []byte("proof"), now) || p.first(busy, []byte{99}, now) {
		t.Error("a replay was accepted")
	}
	if got := p.current.Used(); got != p.limit {
		t.Errorf("got %d entries, want %d", got, p.limit)
	}
}

func TestPreviousKeysOutlastOnlyAnIOError(t *testing.T) {
	s := &service{keytab: testkdc.New(t, time.Hour).Keytab("kafka"), name: kerberos.Name{Parts: []string{"kafka"}, Realm: testkdc.Realm}}
	unreadable, removed := t.TempDir(), s.keytab+".removed"
	for i, path := range []string{s.keytab, unreadable, removed, unreadable} {
		s.keytab = path
		if keys, err := s.keys(); (len(keys) > 0) != (i < 2) || (err == nil) != (i < 2) {
			t.Errorf("step %d: got %d keys and %v", i, len(keys), err)
		}
	}
}
