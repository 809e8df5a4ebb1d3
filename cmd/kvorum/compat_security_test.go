package main

import (
	"fmt"
	"strings"
	"testing"

	"kvorum/broker/kvorumtest"
	"kvorum/cmd/kvorum/internal/exit"
)

// TestCompatACLsAndQuotas compares the output of kafka-acls and kafka-configs with recordings of the Apache Kafka tools against an Apache Kafka node
// with an authorizer.
func TestCompatACLsAndQuotas(t *testing.T) {
	t.Parallel()
	broker := kvorumtest.Start(t, withAuthorizer, kvorumtest.Property("super.users", "User:ANONYMOUS"))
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
		if r := tool("", "--add --allow-principal User:a --operation Read --topic asked"); r.code != exit.OK {
			t.Fatalf("add: %+v", r)
		}
		r := tool(c.answer, "--remove --topic asked")
		if r.code != exit.OK || !strings.Contains(r.stdout, "Are you sure you want to delete all ACLs for resource filter `ResourcePattern(") {
			t.Errorf("remove: %+v", r)
		}
		if r := tool("", "--list --topic asked"); strings.Contains(r.stdout, "User:a") != (c.left != "") {
			t.Errorf("after answering %q, --list printed %+v", c.answer, r)
		}
	}
}
