package config

import (
	"reflect"
	"strings"
	"testing"
)

// TestListenerKerberos checks that the service principal and keytab come from the JAAS config, and that the mapping rules can be set per mechanism.
func TestListenerKerberos(t *testing.T) {
	const key = "listener.name.ssl.gssapi.sasl.jaas.config="
	got, err := parseSASL(t, "sasl.kerberos.principal.to.local.rules=DEFAULT\n"+
		"listener.name.ssl.gssapi.sasl.kerberos.principal.to.local.rules=RULE:[1:$1@$0],DEFAULT\n"+
		key+KerberosModule+` required useKeyTab=true storeKey=true keyTab="FILE:/etc/kafka.keytab" principal="kafka/h@R";`)
	want := &Kerberos{Principal: "kafka/h@R", KeyTab: "/etc/kafka.keytab", Rules: []string{"RULE:[1:$1@$0]", "DEFAULT"}}
	if err != nil || !reflect.DeepEqual(got.Kerberos, want) {
		t.Errorf("got %+v (%v), want %+v", got, err, want)
	}
	for line, want := range map[string]string{
		key + `Krb5LoginModule required keyTab="/k";`:            "listener SSL: GSSAPI (Kerberos) needs a keytab and a principal",
		key + `Krb5LoginModule required keyTab=`:                 "missing value for keyTab",
		key + `ScramLoginModule required username=a password=b;`: "GSSAPI needs the login module Krb5LoginModule",
		"listener.name.ssl.gssapi.sasl.server.callback.handler.class=C": "kvorum cannot load Java classes; remove the config and map user names with " +
			"sasl.kerberos.principal",
	} {
		if _, err := parseSASL(t, line); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got error %v, want it to contain %q", line, err, want)
		}
	}
}

// TestKerberosBetweenNodes checks that a node uses a listener's keytab for both inbound and outbound authentication.
func TestKerberosBetweenNodes(t *testing.T) {
	byKerberos := securedNode + "sasl.enabled.mechanisms=GSSAPI\nsasl.mechanism.controller.protocol=GSSAPI\n" +
		"sasl.mechanism.inter.broker.protocol=GSSAPI\nsasl.kerberos.service.name=kfk\n" +
		`listener.name.inside.gssapi.sasl.jaas.config=Krb5LoginModule required keyTab="/inside" principal="kfk/h@R";` + "\n"
	const controllers = `listener.name.controller.gssapi.sasl.jaas.config=Krb5LoginModule required keyTab="/controllers" principal="kfk/h@R";` + "\n"
	n := mustNode(t, byKerberos+controllers)
	for name, keytab := range map[string]string{"CONTROLLER": "/controllers", "INSIDE": "/inside"} {
		peer := n.Peers[name]
		if peer["sasl.mechanism"] != GSSAPI || !strings.Contains(peer[jaasKey], keytab) || peer["sasl.kerberos.service.name"] != "kfk" {
			t.Errorf("%s: got client properties %v", name, peer)
		}
	}
	_, err := parseNode(t, byKerberos)
	if err == nil || strings.Count(err.Error(), "needs a keytab and a principal") != 1 {
		t.Errorf("combined node without a controller keytab: got %v", err)
	}
	alone := replace(replace(byKerberos, "process.roles", "broker"), "listeners", "INSIDE://localhost:9092")
	if _, err := parseNode(t, alone); err == nil || !strings.Contains(err.Error(), "set sasl.mechanism.controller.protocol to another mechanism") {
		t.Errorf("broker without a controller keytab: got %v", err)
	}
}
