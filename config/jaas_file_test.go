package config_test

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"kvorum/config/jaas"
)

func TestParseFile(t *testing.T) {
	const digest = "org.apache.zookeeper.server.auth.DigestLoginModule"
	for _, c := range []struct{ text, want string }{
		{"", "map[]"},
		{"Client {\n  " + digest + " required\n  username=\"kafka\"\n  password=\"s;}\";\n};\n", "map[Client:[{" + digest + " map[password:s;} username:kafka]}]]"},
		{"a.KafkaServer{M required a=b;N optional;};// the end\nClient{};Other{M required;};",
			"map[Other:[{M map[]}] a.KafkaServer:[{M map[a:b]} {N map[]}]]"},
		{"Client", "expected { after Client"},
		{"Client M required;", "expected { after Client"},
		{"Client { M required;", "section Client does not end with };"},
		{"Client { M required; }", "section Client does not end with };"},
		{"Client { M required password=secret };", "section Client: missing semicolon after a login module entry"},
		{"Client { M password=secret; };", "section Client: missing control flag after M: expected required"},
		{`Client { M required password="secret };`, "unterminated quoted value"},
	} {
		file, err := jaas.ParseFile(c.text)
		got := fmt.Sprint(map[string][]jaas.Login(file))
		if err != nil {
			got = err.Error()
		}
		if !strings.HasPrefix(got, c.want) || strings.Contains(got, "secret") {
			t.Errorf("%q: got %q, want %q", c.text, got, c.want)
		}
	}
}

// TestLine checks that Line and Parse round-trip.
func TestLine(t *testing.T) {
	want := jaas.Login{Module: "a.PlainLoginModule", Options: map[string]string{"username": "a", "password": "\"\\\n; '}", "user_b": ""}}
	got, err := jaas.Parse(want.Line())
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%s parsed as %v, %v", want.Line(), got, err)
	}
}

func FuzzParseFile(f *testing.F) {
	f.Add("Client { M required a=b; };")
	f.Fuzz(func(t *testing.T, text string) { _, _ = jaas.ParseFile(text) })
}

func TestFileOf(t *testing.T) {
	for options, want := range map[string]string{
		"": "", "-Xmx1g -Djava.security.auth.login.configs=/x": "",
		"-Djava.security.auth.login.config=/a  -Djava.security.auth.login.config==/b -Dx=y": "/b",
		"-Djava.security.auth.login.config=file:/etc/kafka/jaas.conf":                       "/etc/kafka/jaas.conf",
	} {
		if got := jaas.FileOf(options); got != want {
			t.Errorf("%s: got %q, want %q", options, got, want)
		}
	}
}
