package config

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

const saslListener = "listener.name.ssl.sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-512\n"

// parseSASL returns the SASL config of the listener named SSL, which it maps to SASL_PLAINTEXT.
func parseSASL(t *testing.T, lines string) (*SASL, error) {
	t.Helper()
	n, err := parseNode(t, strings.Replace(encryptedListener, "SSL:SSL", "SSL:SASL_PLAINTEXT", 1)+lines)
	if err != nil {
		return nil, err
	}
	return n.Broker.Listeners[1].SASL, nil
}

func TestListenerSASL(t *testing.T) {
	got, err := parseSASL(t, saslListener+"connection.failed.authentication.delay.ms=7\n"+
		`listener.name.ssl.plain.sasl.jaas.config=PlainLoginModule required username="b" password="s" user_ops="a b" user_Ü="c";`)
	if err != nil {
		t.Fatal(err)
	}
	if want := fmt.Sprint([]string{Plain, ScramSHA512}, map[string]string{"ops": "a b", "Ü": "c"}, 7*time.Millisecond); fmt.Sprint(
		got.Mechanisms, got.Passwords, got.FailureDelay) != want {
		t.Errorf("got %+v, want %s", *got, want)
	}
	for lines, want := range map[string]string{
		"":                          "listener SSL: GSSAPI (Kerberos) needs a keytab and a principal; set sasl.enabled.mechanisms to another mechanism, or",
		"sasl.enabled.mechanisms=X": "listener SSL: SASL mechanism X is not supported by this release; set sasl.enabled.mechanisms to one or more of PLAIN",
		"sasl.enabled.mechanisms=":  "sasl.enabled.mechanisms is empty, so no client could authenticate",
		saslListener:                "listener SSL: PLAIN has no users; set listener.name.ssl.plain.sasl.jaas.config=",
		saslListener + "listener.name.ssl.plain.sasl.jaas.config=M required a=b":                              "missing semicolon at the end of the entry",
		saslListener + "listener.name.ssl.plain.sasl.jaas.config=PlainLoginModule required password=hunter2;": "defines no users; add them as user_NAME",
		saslListener + "listener.name.ssl.plain.sasl.jaas.config=LdapLoginModule required user_base=hunter2;": "kvorum cannot load other Java classes",
	} {
		if _, err := parseSASL(t, lines); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%q: got error %v, want it to contain %q", lines, err, want)
		}
	}
}

// TestClientAuthOnSASLListener checks that only the per-listener ssl.client.auth applies to a SASL_SSL listener, and that the unprefixed config is
// reported as ignored.
func TestClientAuthOnSASLListener(t *testing.T) {
	for key, want := range map[string]ClientAuth{"ssl.client.auth": NoClientAuth, "listener.name.ssl.ssl.client.auth": RequiredClientAuth} {
		n := mustNode(t, strings.Replace(encrypted, "SSL:SSL", "SSL:SASL_SSL", 1)+"sasl.enabled.mechanisms=SCRAM-SHA-256\n"+key+"=required\n")
		if got := n.Broker.Listeners[1].TLS.ClientAuth; got != want || slices.Contains(n.WithoutEffect, key) != (want == NoClientAuth) {
			t.Errorf("%s: got client auth %d, ignored configs %v", key, got, n.WithoutEffect)
		}
	}
}

// TestUnusedSASLConfigs checks that SASL configs that no listener uses are accepted and reported as ignored.
func TestUnusedSASLConfigs(t *testing.T) {
	n := mustNode(t, both+"sasl.enabled.mechanisms=PLAIN\nlistener.name.plaintext.plain.sasl.jaas.config=M required user_a=b;\n")
	if want := []string{"listener.name.plaintext.plain.sasl.jaas.config", "sasl.enabled.mechanisms"}; !slices.Equal(n.WithoutEffect, want) {
		t.Errorf("got ignored configs %v, want %v", n.WithoutEffect, want)
	}
}
