package config_test

import (
	"fmt"
	"strings"
	"testing"

	"kvorum/config/jaas"
)

func TestParse(t *testing.T) {
	const plain = "org.apache.kafka.common.security.plain.PlainLoginModule"
	for _, c := range []struct{ text, want string }{
		{plain + ` required username="admin" password="s" user_admin="s";`, plain + " map[password:s user_admin:s username:admin]"},
		{"M REQUIRED;", "M map[]"},
		{"\n  M\n  optional\n  a='it''s' ;", "the option after a has no value"},
		{"M optional a='say \"so\"';", `M map[a:say "so"]`},
		{`M required a="\"\\\t\101\0601";`, "M map[a:\"\\\tA01]"},
		{"M required useKeyTab=true keyTab=\"/etc/a b\" principal=kafka/h@R;", "M map[keyTab:/etc/a b principal:kafka/h@R useKeyTab:true]"},
		{"M required // one\n /* two */ a=b /* three */;", "M map[a:b]"},
		{"", "login module not specified"},
		{"M", "missing control flag after M: expected required"},
		{"M username=a;", "missing control flag after M: expected required"},
		{"M required a=b", "missing semicolon at the end of the entry"},
		{"M required a=;", "missing value for a;"},
		{"M required a b;", "missing value for a;"},
		{`M required password="secret`, "unterminated quoted value"},
		{`M required password="secret" "more";`, "the option after password has no value; quote values that contain"},
		{`M required password=a secret;`, "the option after password has no value"},
		{`M required password=a=secret;`, "the option after password has no value"},
		{`"secret" M;`, "missing control flag after a quoted string: expected required"},
		{"M required; N required;", "only one login module is allowed"},
	} {
		login, err := jaas.Parse(c.text)
		got := fmt.Sprint(login.Module, " ", login.Options)
		if err != nil {
			got = err.Error()
		}
		if !strings.HasPrefix(got, c.want) || strings.Contains(got, "secret") {
			t.Errorf("%q: got %q, want %q", c.text, got, c.want)
		}
	}
}

func FuzzJaasParse(f *testing.F) {
	f.Add(`M required a="b\101" c=d; // e`)
	f.Fuzz(func(t *testing.T, text string) { _, _ = jaas.Parse(text) })
}
