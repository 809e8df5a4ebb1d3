package acl

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/security"
)

// TestACLFlags checks that flags and arguments are parsed into ACLs, or rejected with an error that shows the correct syntax.
func TestACLFlags(t *testing.T) {
	for _, c := range []struct{ words, want string }{
		{"--allow User:orders --produce topic:orders", "ALLOW User:orders WRITE on topic:orders"},
		{"--allow User:orders --produce topic:orders transactional-id:tx", "ALLOW User:orders WRITE on topic:orders; ALLOW User:orders WRITE on transactional-id:tx"},
		{"--allow User:b --consume topic:orders group:g:1", "ALLOW User:b READ on topic:orders; ALLOW User:b READ on group:g:1"},
		{"--allow User:b --produce --consume topic:orders", "ALLOW User:b WRITE on topic:orders; ALLOW User:b READ on topic:orders"},
		{"--allow User:CN=a,O=b --operation read,ALTER_CONFIGS topic:t-*", "ALLOW User:CN=a,O=b READ on topic:t-*; ALLOW User:CN=a,O=b ALTER_CONFIGS on topic:t-*"},
		{"--deny User:* --operation all topic:* --host ::1", "DENY User:* ALL on topic:* from ::1"},
		{"--allow User:a --deny User:b --operation alter cluster", "ALLOW User:a ALTER on cluster; DENY User:b ALTER on cluster"},
		{"--allow User:a --operation create-tokens user:User:b", "ALLOW User:a CREATE_TOKENS on user:User:b"},
		{"--allow orders --produce topic:orders", `invalid principal "orders": use User:orders`},
		{"--produce topic:orders", "specify a principal"},
		{"--allow User:a topic:orders", "specify an operation"},
		{"--allow User:a --produce group:g", "--produce or --consume does not apply to group:g"},
		{"--allow User:a --operation read cluster", "--operation read is not valid for resource type cluster, which supports create, "},
		{"--allow User:a --operation any cluster", `unknown operation "any"`},
		{"--allow User:a --operation read orders", `invalid resource "orders"`},
		{"--allow User:a --operation read topic:", "'topic:*' for all"},
		{"--allow User:a --operation alter cluster:x", "the cluster resource takes no name"},
	} {
		var w aclFlags
		cmd := Command()
		w.add(cmd)
		if err := cmd.ParseFlags(strings.Fields(c.words)); err != nil {
			t.Fatal(err)
		}
		entries, err := w.entries(cmd.Flags().Args())
		got := strings.Join(aclNames(entries), "; ")
		if err != nil {
			got = err.Error()
		}
		if got != c.want && (err == nil || !strings.Contains(got, c.want)) {
			t.Errorf("%s: got %s, want %s", c.words, got, c.want)
		}
	}
}

// TestACLFilters checks that delete matches what create makes from the same arguments, and that an omitted argument matches any value.
func TestACLFilters(t *testing.T) {
	literal := kmsg.ACLResourcePatternTypeLiteral
	orders := security.ACLResource{Type: kmsg.ACLResourceTypeTopic, Name: "orders", Pattern: literal}
	for _, c := range []struct {
		words string
		want  []security.ACL // nil means that an error is expected
	}{
		{"topic:orders", []security.ACL{{ACLResource: orders}}},
		{"--allow User:a", []security.ACL{{Principal: "User:a", Permission: kmsg.ACLPermissionTypeAllow}}},
		{"--deny User:a --produce topic:orders --host 10.0.0.1", []security.ACL{
			{ACLResource: orders, Principal: "User:a", Permission: kmsg.ACLPermissionTypeDeny, Operation: kmsg.ACLOperationWrite, Host: "10.0.0.1"},
		}},
		{"", nil},
		{"--produce", nil},
		{"--allow User:a --operation read", nil},
	} {
		var w aclFlags
		cmd := Command()
		w.add(cmd)
		if err := cmd.ParseFlags(strings.Fields(c.words)); err != nil {
			t.Fatal(err)
		}
		got, err := w.filters(cmd.Flags().Args())
		if fmt.Sprint(got) != fmt.Sprint(c.want) || (err != nil) != (c.want == nil) {
			t.Errorf("%q: got %v, %v; want %v", c.words, got, err, c.want)
		}
	}
}
