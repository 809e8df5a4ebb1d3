package console

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"kvorum/admin"
	"kvorum/admin/security"
	"kvorum/broker/kvorumtest"
	"kvorum/console/markup"
	"kvorum/console/securitypages"
)

const aclsRoute, usersRoute, quotasRoute = "/security/acls", "/security/users", "/security/quotas"

func TestDeletionRemovesOnlyThePreviewedACL(t *testing.T) {
	t.Parallel()
	u := newRestrictedUser(t)
	u.allow(kadm.OpAlter, kadm.NewACLs().Clusters())
	base := security.ACL{ACLResource: security.ACLResource{Type: kmsg.ACLResourceTypeGroup, Name: "*", Pattern: kmsg.ACLResourcePatternTypeLiteral},
		Principal: "User:*", Host: "*", Operation: kmsg.ACLOperationAll, Permission: kmsg.ACLPermissionTypeAllow}
	similar := slices.Repeat([]security.ACL{base}, 7)
	similar[0].Name, similar[1].Pattern, similar[2].Principal = xssPayload+"\r\xff", kmsg.ACLResourcePatternTypePrefixed, "User:"+xssPayload
	similar[3].Host, similar[4].Operation, similar[5].Permission = "10.0.0.1", kmsg.ACLOperationRead, kmsg.ACLPermissionTypeDeny
	u.applied(nil, security.CreateACLs(t.Context(), u.cluster, similar))
	u.sees(aclsRoute, "&lt;script&gt;", "!<script>")
	u.sees("/security?group.sort=-resource", "&lt;script&gt;", "!<script>")
	for len(similar) > 0 {
		deleted := similar[len(similar)-1]
		similar = similar[:len(similar)-1]
		containsAll(t, u.openForm(aclsRoute, securitypages.ACLID(deleted)+"/delete").apply(), `class="destructive"`, "!<script>", `!class="warning"`)
		left, err := security.ACLs(t.Context(), u.cluster, security.ACL{ACLResource: security.ACLResource{Type: base.Type}})
		if u.check(err); len(left) != len(similar) || slices.Contains(left, deleted) {
			t.Fatalf("after deleting %s, these ACLs remain: %v", deleted, left)
		}
	}
	u.submits(aclsRoute+"/"+securitypages.ACLID(base)+"/delete", "", http.StatusNotFound)
}

func TestACLsAreCreatedAndChanged(t *testing.T) {
	t.Parallel()
	u := newRestrictedUser(t)
	u.allow(kadm.OpAlter, kadm.NewACLs().Clusters())
	has := func(want string) []security.ACL {
		t.Helper()
		all, err := security.ACLs(t.Context(), u.cluster, security.ACL{Principal: "User:bob"})
		if u.check(err); fmt.Sprint(all) != want {
			t.Fatalf("got ACLs %v, want %s", all, want)
		}
		return all
	}
	form := u.openForm("/security/create-acl", aclsRoute)
	form.Values["operation"] = []string{"READ", "WRITE"}
	for _, c := range [][2]string{{"principal", "bob"}, {"host", "example"}, {"resource", ""}, {"resource", "ord*"}} {
		page := form.submit(http.StatusBadRequest, "principal", "User:bob", "host", "", "resource", "ord", "pattern", "PREFIXED", c[0], c[1])
		containsAll(t, page, `id="problem.`+c[0]+`"`, `value="WRITE" checked`)
	}
	form.apply("resource", "ord")
	created := has("[ALLOW User:bob READ on topic:ord* ALLOW User:bob WRITE on topic:ord*]")
	edit := aclsRoute + "/" + securitypages.ACLID(created[1])
	containsAll(t, u.openForm(edit, edit).submit(http.StatusOK), "No changes are needed")
	u.openForm(edit, edit).apply("host", "10.0.0.1")
	has("[ALLOW User:bob READ on topic:ord* ALLOW User:bob WRITE on topic:ord* from 10.0.0.1]")
	u.submits(aclsRoute, "principal=User:bob&resource=z&operation=READ&host=2001:db8::1", http.StatusOK)
	u.sees(aclsRoute, "2001:db8:0:0:0:0:0:1")
	u.submits(aclsRoute, "principal=User:bob&resource_type=GROUP&resource=g&operation=WRITE", http.StatusBadRequest)
}

func TestPreviewsWarnOfLockouts(t *testing.T) {
	t.Parallel()
	u := newRestrictedUser(t)
	u.allow(kadm.OpAll, kadm.NewACLs().Clusters())
	own, err := security.ACLs(t.Context(), u.cluster, security.ACL{})
	u.check(err)
	containsAll(t, u.openForm(aclsRoute, securitypages.ACLID(own[0])+"/delete").submit(http.StatusOK), "locks you out")
	// A warning that arises after the preview stops the confirmation.
	redundant := own[0]
	redundant.Operation = kmsg.ACLOperationAlter
	u.applied(nil, security.CreateACLs(t.Context(), u.cluster, []security.ACL{redundant}))
	preview := u.openForm(aclsRoute, securitypages.ACLID(own[0])+"/delete").submit(http.StatusOK)
	containsAll(t, preview, "!locks you out")
	u.applied(security.DeleteACLs(t.Context(), u.cluster, []security.ACL{redundant}))
	containsAll(t, u.formIn(preview, "/delete").submit(http.StatusConflict), "locks you out")
	deny := func(principal string) string {
		return u.openForm("/security/create-acl", aclsRoute).submit(http.StatusOK, "principal", principal, "permission", "DENY", "resource_type", "CLUSTER",
			"operation", "ALL")
	}
	containsAll(t, deny("User:*"), "locks you out", "can lock out the nodes", `class="destructive"`)
	containsAll(t, deny("User:bob"), `!class="warning"`)
	for user, warning := range map[string]string{"anna": "locks you out", "node": "can lock out the nodes", "bob": `!class="warning"`} {
		u.applied(nil, security.SetPassword(t.Context(), u.cluster, user, "secret", []string{"SCRAM-SHA-256"}, 0))
		containsAll(t, u.openForm(usersRoute, "/"+user+"/delete").submit(http.StatusOK), warning)
		containsAll(t, u.openForm(usersRoute+"/"+user, "/"+user).submit(http.StatusOK, "password", "x", "repeated", "x"), warning)
	}
}

func TestPasswordsWorkAndAreNeverShown(t *testing.T) {
	t.Parallel()
	const node = `PlainLoginModule required username="node" password="n" user_node="n";`
	brokers := kvorumtest.Start(t, kvorumtest.Property("listener.security.protocol.map", "PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT"),
		kvorumtest.Property("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512"), kvorumtest.Property("sasl.mechanism.inter.broker.protocol", "PLAIN"),
		kvorumtest.Property("listener.name.plaintext.plain.sasl.jaas.config", node))
	s := httptest.NewServer(New(Options{Access: admin.Access{Brokers: []string{brokers}, Timeout: 10 * time.Second}, Login: []string{"PLAIN"},
		AllowChanges: true}))
	defer s.Close()
	b := newBrowser(t, s)
	b.request(http.MethodPost, s.URL+loginPath, url.Values{"user": {"node"}, "password": {"n"}})
	const user, first, second = "a/b?" + xssPayload, " first-s3cr3t & more ", "second-s3cr3t"
	authenticates := func(password string, want bool) {
		t.Helper()
		auth := scram.Auth{User: user, Pass: password}
		for _, mechanism := range []kgo.Opt{kgo.SASL(auth.AsSha256Mechanism()), kgo.SASL(auth.AsSha512Mechanism())} {
			client, err := kgo.NewClient(kgo.SeedBrokers(brokers), mechanism)
			if err != nil {
				t.Fatal(err)
			}
			if err := client.Ping(t.Context()); (err == nil) != want {
				t.Errorf("authenticating with %q: got %v, want success: %t", password, err, want)
			}
			client.Close()
		}
	}
	form := b.openForm("/security/create-user", usersRoute)
	containsAll(t, form.submit(http.StatusBadRequest, "user", user, "password", first, "repeated", second), "do not match", "!s3cr3t", "!<script>")
	containsAll(t, form.apply("repeated", first), "!s3cr3t", "!<script>")
	authenticates(first, true)
	containsAll(t, form.submit(http.StatusBadRequest), "already exists", "!s3cr3t")

	path := markup.Path("security", "users", user)
	_, text := post(t, s, "/api/v1"+path, url.Values{"password": {second}}, func(r *http.Request) { r.SetBasicAuth("node", "n") })
	containsAll(t, text, `"plan"`, "!s3cr3t")
	containsAll(t, b.openForm(path, path).apply("password", second, "repeated", second), "!s3cr3t", "!<script>")
	authenticates(first, false)
	authenticates(second, true)
	b.openForm(usersRoute, path+"/delete").apply()
	authenticates(second, false)
}

func TestQuotasAreCreatedChangedAndDeleted(t *testing.T) {
	t.Parallel()
	b, other, cluster := openAsOperator(t)
	has := func(want string) {
		t.Helper()
		all, err := security.Quotas(t.Context(), cluster, security.QuotaEntity{})
		var got []string
		for _, q := range all {
			got = append(got, fmt.Sprint(q.ClientID, q.Limits))
		}
		if err != nil || strings.Join(got, " ") != want {
			t.Fatalf("got quotas %v, %v; want %s", got, err, want)
		}
	}
	for _, limit := range []string{"5", "6"} {
		containsAll(t, b.openForm("/security/quota", quotasRoute).apply("client_id", " padded ", "config.request_percentage", limit), "!Another client")
	}
	has("paddedmap[request_percentage:6]")
	b.openForm(quotasRoute, "/delete").apply()
	const user = xssPayload + "\n&"
	other.do(quotasRoute, url.Values{"user": {user}, "client_id": {"app"}, "config.request_percentage": {"10"}})
	containsAll(t, b.openForm("/security/quota", quotasRoute).apply("user", user, "config.producer_byte_rate", "1 KiB/s", "config.request_percentage", "12.5"),
		"!<script>")
	has("map[producer_byte_rate:1024 request_percentage:12.5] appmap[request_percentage:10]")
	form := b.openForm("/security/quota?user="+url.QueryEscape(user), quotasRoute)
	other.do(quotasRoute, url.Values{"user": {user}, "config.producer_byte_rate": {"2048"}})
	form.apply("config.request_percentage", "", "config.consumer_byte_rate", "5 kB")
	has("map[consumer_byte_rate:5000 producer_byte_rate:2048] appmap[request_percentage:10]")
	b.openForm(quotasRoute, "/delete").apply()
	has("appmap[request_percentage:10]")
}
