package main

import (
	"strings"
	"testing"
	"time"

	"kvorum/broker/kvorumtest"
	"kvorum/cmd/kvorum/internal/exit"
)

// TestACLCommands checks that the ACLs which the commands create and delete determine what clients can do.
func TestACLCommands(t *testing.T) {
	t.Parallel()
	broker := kvorumtest.Start(t, saslClients(t, "PLAIN", []string{"orders"}, withAuthorizer,
		kvorumtest.Property("super.users", "User:ANONYMOUS;User:ops"), kvorumtest.Property("allow.everyone.if.no.acl.found", "true"))...)
	const closes, opens = "topic:orders has no ACLs, so all principals can access it", "without an ACL, all principals can access topic:orders"
	for _, c := range []struct {
		user, words string
		code        int
		want        string
	}{
		{"ops", "topic create orders", exit.OK, "created"},
		{"ops", "acl list", exit.OK, "no matching ACLs found"},
		{"ops", "acl check User:orders --produce topic:orders", exit.OK, "the resource has no ACLs"},
		{"ops", "acl check User:ops --operation alter cluster", exit.OK, "the principal is in super.users"},
		{"orders", "topic produce orders", exit.OK, ""},
		{"ops", "acl create --allow User:other --produce topic:orders --dry-run", exit.OK, closes},
		{"ops", "acl create --allow User:other --produce topic:orders", exit.OK, "ALLOW User:other WRITE on topic:orders: created"},
		{"orders", "topic produce orders", exit.Failure, "uthorization"},
		{"ops", "acl create --allow User:orders --allow User:other --produce topic:orders", exit.OK, "ALLOW User:other WRITE on topic:orders: already exists"},
		{"orders", "topic produce orders", exit.OK, ""},
		{"ops", "acl check User:orders --produce topic:orders -o json", exit.OK, `"by": "acl"`},
		{"ops", "acl check User:orders --produce --consume topic:orders", exit.Unhealthy, "ALLOW User:orders WRITE on topic:orders"},
		{"ops", "acl create --deny User:* --operation write topic:ord* --host 127.0.0.1", exit.OK, "DENY User:* WRITE on topic:ord* from 127.0.0.1: created"},
		{"orders", "topic produce orders", exit.Failure, "uthorization"},
		{"ops", "acl list topic:orders", exit.OK, "topic:ord*"},
		{"ops", "acl list topic:payments", exit.OK, "no matching ACLs found"},
		{"ops", "acl delete topic:ord*", exit.OK, "deleted"},
		{"ops", "acl delete topic:orders --dry-run", exit.OK, opens},
		{"ops", "acl delete topic:orders", exit.OK, "ALLOW User:orders WRITE on topic:orders: deleted"},
		{"ops", "acl delete topic:orders", exit.Failure, "no matching ACLs found"},
		{"orders", "topic produce orders", exit.OK, ""},
		{"orders", "acl list", exit.OK, "no matching ACLs found"}, // the cluster resource has no ACL either
		{"ops", "acl create --allow User:ops --operation describe cluster", exit.OK, "created"},
		{"orders", "acl list", exit.Failure, "uthorization"},
	} {
		args := append(strings.Fields(c.words), "-b", broker, "-X", "user="+c.user, "-X", "pass=env:PASSWORD", "-X", "sasl.mechanism=plain")
		r := passwordShell.kvorumReads(t, "a record\n", args...)
		if r.code != c.code || !strings.Contains(r.stdout+r.stderr, c.want) {
			t.Errorf("%s, as %s: got %+v, want exit status %d and %q", c.words, c.user, r, c.code, c.want)
		}
	}
}

// TestCompletionOfACLsAndQuotas checks the completion of users, principals, resources and quota keys.
func TestCompletionOfACLsAndQuotas(t *testing.T) {
	t.Parallel()
	broker := kvorumtest.Start(t, withAuthorizer, kvorumtest.Property("super.users", "User:ANONYMOUS"))
	for _, words := range []string{"topic create orders", "user create alice --password=env:PASSWORD", "acl create --allow User:bob --produce topic:orders"} {
		if r := passwordShell.kvorum(t, append(strings.Fields(words), "-b", broker)...); r.code == exit.Failure {
			t.Fatalf("%s: %+v", words, r)
		}
	}
	const plain, open = ":4\n", ":6\n" // cobra's directives: no file completion, and additionally no trailing space
	for _, c := range []struct{ words, want string }{
		{"user delete _", "alice\n" + plain},
		{"acl create --allow _", "User:alice\nUser:bob\n" + plain},
		{"acl create --allow User:bob to_", "topic:orders\n" + plain},
		{"acl create --operation read,des_", "read,describe\nread,describe-configs\nread,describe-tokens\n" + plain},
		{"acl check User:b_", "User:bob\n" + plain},
		{"acl check User:bob _", "cluster\ntopic:orders\n" + plain},
		{"quota set --user alice req_", "request_percentage=\n" + open},
		{"quota delete con_", "consumer_byte_rate\ncontroller_mutation_rate\nconnection_creation_rate\n" + plain},
	} {
		var r cmdResult
		words := completed(c.words)
		words = append(append(words[:2:2], "-b", broker), words[2:]...)
		// Retry, because the completion can time out on a busy machine.
		for deadline := time.Now().Add(time.Minute); r.stdout != c.want && time.Now().Before(deadline); {
			r = passwordShell.kvorum(t, append([]string{"__complete"}, words...)...)
		}
		if r.code != exit.OK || r.stdout != c.want {
			t.Errorf("%s: got %q, want %q; %s", c.words, r.stdout, c.want, r.stderr)
		}
	}
}
