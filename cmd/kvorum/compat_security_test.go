package main

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"kvorum/broker/kvorumtest"
	"kvorum/config"
)

// TestCompatACLsAndQuotas compares the output of kafka-acls and kafka-configs with recordings of the Apache Kafka tools against an Apache Kafka node
// with an authorizer.
func TestCompatACLsAndQuotas(t *testing.T) {
	broker := kvorumtest.Start(t,
		kvorumtest.Property("authorizer.class.name", config.StandardAuthorizer), kvorumtest.Property("super.users", "User:ANONYMOUS"))
	recorded := readRecordedIn(t, "apache-4.3.1-acls.txt")
	for _, part := range []string{"acls", "quotas"} {
		for i := 1; recorded[fmt.Sprint(part, " ", i)].words != nil; i++ {
			checkCompat(t, broker, "", "", fmt.Sprint(part, " ", i), recorded)
		}
	}
	tool := func(stdin, words string) cmdResult {
		return kvorumReads(t, stdin, append([]string{"compat", "kafka-acls", "--bootstrap-server", broker}, strings.Fields(words)...)...)
	}
	for _, c := range []struct{ answer, left string }{{"n\n", "User:a"}, {"", "User:a"}, {"Y\n", ""}} {
		if r := tool("", "--add --allow-principal User:a --operation Read --topic asked"); r.code != exitOK {
			t.Fatalf("add: %+v", r)
		}
		r := tool(c.answer, "--remove --topic asked")
		if r.code != exitOK || !strings.Contains(r.stdout, "Are you sure you want to delete all ACLs for resource filter `ResourcePattern(") {
			t.Errorf("remove: %+v", r)
		}
		if r := tool("", "--list --topic asked"); strings.Contains(r.stdout, "User:a") != (c.left != "") {
			t.Errorf("after answering %q, --list printed %+v", c.answer, r)
		}
	}
}

// TestTokenOptions checks that invalid option combinations are rejected with the messages of the Apache Kafka tool.
func TestTokenOptions(t *testing.T) {
	for _, c := range []struct{ given, want string }{
		{"create", `Missing required argument "[max-life-time-period]"`},
		{"create max-life-time-period hmac", `Option "[create]" can't be used with option "[hmac]"`},
		{"renew hmac renew-time-period", ""},
		{"expire hmac", `Missing required argument "[expiry-time-period]"`},
		{"describe owner-principal", ""},
		{"describe hmac", `Option "[describe]" can't be used with option "[hmac]"`},
	} {
		given := strings.Fields(c.given)
		got := ""
		if err := checkTokenOptions(func(name string) bool { return slices.Contains(given, name) }); err != nil {
			got = err.Error()
		}
		if got != c.want {
			t.Errorf("%s: got %s, want %s", c.given, got, c.want)
		}
	}
}
