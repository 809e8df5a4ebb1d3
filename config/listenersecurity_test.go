package config

import (
	"reflect"
	"slices"
	"strings"
	"testing"
)

// TestDynamicListenerSecurity checks that a broker's dynamic per-listener configs override the file for certificates, PLAIN users and the node's own
// credentials.
func TestDynamicListenerSecurity(t *testing.T) {
	n := mustNode(t, securedNode+"listener.name.inside.sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-512\n"+
		`listener.name.inside.plain.sasl.jaas.config=PlainLoginModule required user_a="old";`+"\n")
	file := Layers{Static: n.Static}
	before, err := n.ListenerSecurity(file)
	if err != nil || !reflect.DeepEqual(before.TLS["INSIDE"], n.Broker.Listeners[0].TLS) || !reflect.DeepEqual(before.Peers, n.Peers) ||
		before.Passwords["INSIDE"]["a"] != "old" {
		t.Fatalf("from the file: got %+v, %v", before, err)
	}
	set := func(configs map[string]string) Layers { return Layers{Static: n.Static, Broker: configs} }
	next := set(map[string]string{
		"listener.name.inside.ssl.keystore.location":          "new",
		"listener.name.inside.plain.sasl.jaas.config":         `PlainLoginModule required user_a="another";`,
		"listener.name.inside.scram-sha-512.sasl.jaas.config": `ScramLoginModule required username="node" password="changed";`,
		"listener.name.controller.ssl.keystore.location":      "not followed in this process",
	})
	after, err := n.ListenerSecurity(next)
	if err != nil {
		t.Fatal(err)
	}
	inside, peer := after.TLS["INSIDE"], after.Peers["INSIDE"]
	got := []string{
		inside.Keys.File, inside.Trusted.File, after.Passwords["INSIDE"]["a"], peer["ssl.keystore.location"], peer[jaasKey],
		after.Peers["CONTROLLER"]["ssl.keystore.location"],
	}
	if want := []string{"new", "inside", "another", "new", `ScramLoginModule required username="node" password="changed";`, "k"}; !slices.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
	if keys := next.EntranceKeys(); len(keys) != 3 || keys[0] != "listener.name.inside.plain.sasl.jaas.config" {
		t.Errorf("got dynamic listener security configs %q", keys)
	}
	if file.SameEntrances(next) || !file.SameEntrances(set(map[string]string{"max.connections": "7"})) {
		t.Error("listener security changes are not distinguished from other changes")
	}
	for key, want := range map[string]string{
		"listener.name.inside.ssl.keystore.key":               "are both set",
		"listener.name.inside.plain.sasl.jaas.config":         "missing semicolon at the end of the entry",
		"listener.name.inside.scram-sha-512.sasl.jaas.config": "missing semicolon at the end of the entry",
	} {
		if _, err := n.ListenerSecurity(set(map[string]string{key: "M required a=hunter2"})); err == nil || !strings.Contains(err.Error(), want) ||
			strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: got %v, want %q", key, err, want)
		}
	}
}
