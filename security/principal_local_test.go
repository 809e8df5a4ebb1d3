package security_test

import (
	"strings"
	"testing"

	"kvorum/security/principal"
)

// TestLocalNames checks that principals are mapped as by Apache Kafka's KerberosRule.
func TestLocalNames(t *testing.T) {
	split := func(principal string) ([]string, string) {
		name, realm, _ := strings.Cut(principal, "@")
		return strings.Split(name, "/"), realm
	}
	for _, c := range []struct{ rules, principal, want string }{ // rules are separated by spaces
		{"DEFAULT", "orders@REALM", "orders"},
		{"DEFAULT", "kafka/broker1.example.com@REALM", "kafka"},
		{"DEFAULT", "orders@OTHER", "!no rule in sasl.kerberos.principal.to.local.rules matches the principal orders@OTHER"},
		{"RULE:[1:$1@$0](.*@MYDOMAIN.COM)s/@.*//", "user@MYDOMAIN.COM", "user"},
		{"RULE:[1:$1](App\\..*)s/App\\.(.*)/$1/g DEFAULT", "App.service-name@REALM", "service-name"},
		{"RULE:[2:$1](App\\..*)s/App\\.(.*)/$1/g DEFAULT", "App.service-name/example.com@REALM", "service-name"},
		{"RULE:[2:$1] DEFAULT", "orders@REALM", "orders"},
		{"RULE:[1:$1]/L", "Orders@REALM", "orders"},
		{"RULE:[1:$1]/U", "Orders@REALM", "ORDERS"},
		{"RULE:[2:$1]s/a/b/", "aaa/h@REALM", "baa"},
		{"RULE:[2:$1]s/a/b/g", "aaa/h@REALM", "bbb"},
		{"RULE:[2:$1]s/a/b/g/U", "aaa/h@REALM", "BBB"},
		{"RULE:[2:$2.$1]", "kafka/h@REALM", "h.kafka"},
		{"RULE:[1:$1@$0]", "orders@REALM", "!the rule RULE:[1:$1@$0] produces the invalid user name \"orders@REALM\" for"},
		{"RULE:[1:$1]s/.*//", "orders@REALM", "!the rule RULE:[1:$1]s/.*// produces the invalid user name \"\" for"},
		{"DEFAULT", "a/b/c@REALM", "!the principal a/b/c@REALM has too many components"},
		{"RULE:[1:$2]", "", "!invalid reference $2: must be between $0 and $1"},
		{"RULE:[0:$0]", "", "!number of principal components must be 1 or 2"},
		{"RULE:[1:$1](a", "", "!invalid rule: expected DEFAULT or"},
		{"RULE:[1:$1](a[)", "", "!error parsing regexp"},
		{"default", "", "!invalid rule: expected DEFAULT or"},
	} {
		rules, err := principal.ParseLocalRules(strings.Fields(c.rules), "REALM")
		got := ""
		if err == nil {
			got, err = rules.Name(split(c.principal))
		}
		why, wrong := strings.CutPrefix(c.want, "!")
		if wrong && (err == nil || !strings.Contains(err.Error(), why)) || !wrong && (err != nil || got != c.want) {
			t.Errorf("rules %s: got %q for %s (%v), want %s", c.rules, got, c.principal, err, c.want)
		}
	}
	if _, err := (principal.LocalRules{}).Name([]string{"a/b"}, "REALM"); err == nil || !strings.Contains(err.Error(), "has too many components") {
		t.Errorf("component with a slash: got %v", err)
	}
}
