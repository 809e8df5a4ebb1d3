package console

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"kvorum/admin"
	"kvorum/admin/cluster"
	"kvorum/admin/security"
	"kvorum/console/securitypages"
	"kvorum/console/web"
)

// restrictedUser is the user anna, logged in to a cluster with the topics orders and hidden. The group busy consumes both topics, and the group idle has
// offsets for both.
type restrictedUser struct {
	*browser
	server  *httptest.Server
	boss    *kadm.Client
	cluster *admin.Cluster
}

func newRestrictedUser(t *testing.T) *restrictedUser {
	t.Helper()
	s := startSecured(t)
	u := &restrictedUser{browser: newBrowser(t, s), server: s}
	boss, err := s.Config.Handler.(*Console).passwordSession("", "boss", "b")
	u.check(err)
	u.cluster, err = admin.Connect(t.Context(), boss.access)
	u.check(err)
	t.Cleanup(u.cluster.Close)
	connect := func(o ...kgo.Opt) *kgo.Client {
		client, err := kgo.NewClient(append(o, kgo.SeedBrokers(boss.access.Brokers...), kgo.SASL(plain.Auth{User: "boss", Pass: "b"}.AsMechanism()))...)
		u.check(err)
		t.Cleanup(client.Close)
		return client
	}
	u.boss = kadm.NewClient(connect())
	u.applied(u.boss.CreateTopics(t.Context(), 1, 1, map[string]*string{"retention.ms": new("987654321")}, "orders", "hidden"))
	member := connect(kgo.ConsumerGroup("busy"), kgo.ConsumeTopics("orders", "hidden"), kgo.ClientID("worker"))
	u.check(member.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte("first order")}).FirstErr())
	u.check(member.PollFetches(t.Context()).Err())
	u.check(member.CommitUncommittedOffsets(t.Context()))
	var offsets kadm.Offsets
	offsets.AddOffset("orders", 0, 0, -1)
	offsets.AddOffset("hidden", 0, 0, -1)
	u.check(u.boss.CommitAllOffsets(t.Context(), "idle", offsets))
	u.request(http.MethodPost, s.URL+loginPath, url.Values{"user": {"anna"}, "password": {"a"}})
	return u
}

func (u *restrictedUser) check(err error) {
	u.Helper()
	if err != nil {
		u.Fatal(err)
	}
}

// applied waits until the broker has applied a metadata change.
func (u *restrictedUser) applied(_ any, err error) {
	u.Helper()
	u.check(err)
	_, err = cluster.AwaitApplied(u.Context(), u.cluster)
	u.check(err)
}

func (u *restrictedUser) allow(operation kadm.ACLOperation, on *kadm.ACLBuilder) {
	u.Helper()
	u.applied(u.boss.CreateACLs(u.Context(), on.Allow("User:anna").ResourcePatternType(kadm.ACLPatternLiteral).Operations(operation)))
}

// sees checks that a page contains each text, or does not contain it if it starts with "!".
func (u *restrictedUser) sees(path string, texts ...string) {
	u.Helper()
	_, page := u.request(http.MethodGet, u.console+path, nil)
	if _, main, ok := strings.Cut(page, "<main"); ok {
		page = main
	}
	containsAll(u.T, path+": "+page, texts...)
}

// submits previews and confirms an action, and checks the final status.
func (u *restrictedUser) submits(path, fields string, want int) {
	u.Helper()
	form, err := url.ParseQuery(fields)
	u.check(err)
	asAnna := func(r *http.Request) { r.SetBasicAuth("anna", "a") }
	status, text := post(u.T, u.server, "/api/v1"+path, form, asAnna)
	if status == http.StatusOK {
		var p web.Plan
		u.check(json.Unmarshal([]byte(text), &p))
		form.Set("plan", p.ID)
		for name, value := range p.Fields {
			form.Set(name, value)
		}
		status, text = post(u.T, u.server, "/api/v1"+path, form, asAnna)
	}
	if status != want {
		u.Errorf("%s with %s: got %d, want %d: %s", path, fields, status, want, text)
	}
}

const noAlert = `!role="alert"`

func TestEachPageShowsWhatTheUserMaySee(t *testing.T) {
	t.Parallel()
	u := newRestrictedUser(t)
	for _, p := range pages {
		path := strings.NewReplacer("{$}", "", "{topic}", "orders", "{group}", "idle", "{partition}", "0", "{offset}", "0",
			"{broker}", "1", "{acl}", "a", "{user}", "boss", "{mirror}", "dr").Replace(p.Pattern)
		if p.Requires == "" {
			u.sees(path, noAlert, "!/orders", "!/idle")
		} else {
			u.sees(path, "This page requires "+p.Requires, "denied user anna with")
		}
	}
	u.sees("/", "1 of 1", "unknown", "!healthy", "!mark bad")
	u.sees("/api/v1/cluster", `"health":null`, `"problems"`)
	u.sees("/security", "!No ACLs", "access control list: this part requires "+web.DescribeCluster)
	u.sees("/api/v1/security", `"users":"this part requires `+web.DescribeCluster, `"quotas":"this part requires `+web.DescribeClusterConfigs)
	u.sees("/brokers/1", "log directories requires "+web.DescribeCluster, "configs requires "+web.DescribeClusterConfigs, "!log directory failed", "!0 B")
	u.sees("/topics/orders", "permission on the topic orders. The cluster")
	for _, a := range actions {
		path := strings.NewReplacer("{topic}", "orders", "{group}", "idle", "{broker}", "1", "{acl}", "a", "{user}", "boss", "{id}", "orders",
			"{mirror}", "dr").Replace(a.Path)
		fields := url.Values{"name": {"new"}, "user": {"bob"}, "to": {"start"}}
		status, text := post(t, u.server, "/api/v1"+path, fields, func(r *http.Request) { r.SetBasicAuth("anna", "a") })
		if a.Requires != "" && (status != http.StatusForbidden || !strings.Contains(text, "this change requires the ")) {
			t.Errorf("%s: got %d %s", path, status, text)
		}
	}
	u.sees("/api/v1/brokers/1", `"configs":null`)
	u.sees("/create-topic", "Inherit from the cluster", "!Effective:")
	u.sees("/migration", web.DescribeCluster, "!No migration")

	u.allow(kadm.OpWrite, kadm.NewACLs().Topics("orders"))
	u.sees("/", noAlert, "1 of 1")
	u.sees("/topics", "/topics/orders", "!/topics/hidden")
	u.sees("/topics/orders", noAlert, "leader", "DESCRIBE_CONFIGS", "!987654321", "!No overrides", "!0 B")
	u.sees("/topics/orders/change", noAlert, "Delete this topic", "!config.retention.ms")
	u.sees("/brokers/1", "/topics/orders", "!/topics/hidden")
	u.sees("/transactions", "lack the READ permission", "≥ 0")
	u.sees("/topics/orders/records?produced", "Produce a record", "was produced", web.ReadTopic, "!first order")

	u.allow(kadm.OpRead, kadm.NewACLs().Topics("orders").Groups("idle", "busy"))
	u.sees("/topics/orders/records", noAlert, "first order")
	u.sees("/groups", "idle", "busy")
	u.sees("/groups/idle", noAlert, "/topics/orders", "!/topics/hidden")
	u.sees("/groups/busy", noAlert, "worker", "/topics/orders", "!/topics/hidden")
	u.sees("/groups/idle/seek", noAlert, "Preview reset")

	u.allow(kadm.OpDescribe, kadm.NewACLs().Clusters())
	for _, path := range []string{"/", "/quorum", "/security", "/migration", "/brokers", "/reassignments", "/balancer", "/mirrors", aclsRoute, usersRoute} {
		u.sees(path, noAlert, "!"+web.DescribeCluster)
	}
	u.sees("/quorum/changes", web.ReadMetadataLog)
	u.sees("/clients", web.DescribeClusterConfigs, "!worker")
	u.allow(kadm.OpDescribeConfigs, kadm.NewACLs().Clusters())
	u.sees("/", "healthy")
	for _, path := range []string{"/brokers/1", "/brokers/1/configs", "/brokers/1/change", "/clients", quotasRoute} {
		u.sees(path, noAlert, "!"+web.DescribeClusterConfigs)
	}
	u.allow(kadm.OpAlter, kadm.NewACLs().Clusters())
	u.sees("/deleted", noAlert)
	u.allow(kadm.OpDescribeConfigs, kadm.NewACLs().Topics("orders"))
	u.sees("/topics/orders", "987654321")
}

func TestEachActionNeedsOnlyItsOwnPermission(t *testing.T) {
	t.Parallel()
	u := newRestrictedUser(t)
	orders := func() *kadm.ACLBuilder { return kadm.NewACLs().Topics("orders") }
	u.allow(kadm.OpDescribe, kadm.NewACLs().Topics("orders", "hidden"))
	for _, try := range []struct {
		path, fields string
		operation    kadm.ACLOperation
		on           *kadm.ACLBuilder
	}{
		{"/topics", "name=new", kadm.OpCreate, kadm.NewACLs().Topics("new")},
		{"/topics/orders/produce", "value=hello", kadm.OpWrite, orders()},
		{"/groups/idle/seek", "to=end&topics=orders", kadm.OpRead, orders().Groups("idle")},
		{"/topics/orders/configure", "partitions=2", kadm.OpAlter, orders()},
		{"/topics/orders/configure", "configs=", kadm.OpAlterConfigs, orders()},
		{"/topics/hidden/delete", "", kadm.OpDelete, kadm.NewACLs().Topics("hidden")},
	} {
		u.submits(try.path, try.fields, http.StatusForbidden)
		u.allow(try.operation, try.on)
		u.submits(try.path, try.fields, http.StatusOK)
	}
	u.submits("/deleted/hidden/restore", "", http.StatusForbidden)
}

func TestClusterActionsNeedTheirPermission(t *testing.T) {
	t.Parallel()
	u := newRestrictedUser(t)
	cluster := func() *kadm.ACLBuilder { return kadm.NewACLs().Clusters() }
	u.allow(kadm.OpDescribe, cluster().Topics("orders"))
	u.allow(kadm.OpDescribeConfigs, cluster().Topics("orders"))
	u.applied(u.boss.CreateACLs(t.Context(),
		kadm.NewACLs().Topics("a", "b").Allow("User:bob").ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpRead)))
	u.applied(nil, security.SetPassword(t.Context(), u.cluster, "bob", "secret", []string{"SCRAM-SHA-256"}, 0))
	u.applied(nil, security.AlterQuota(t.Context(), u.cluster, security.QuotaEntity{User: "bob"}, map[string]float64{"request_percentage": 50}, nil, false))
	acls, err := security.ACLs(t.Context(), u.cluster, security.ACL{Principal: "User:bob"})
	u.check(err)
	for _, group := range []struct {
		operation kadm.ACLOperation
		on        *kadm.ACLBuilder
		actions   [][2]string
	}{
		{kadm.OpAlterConfigs, kadm.NewACLs().Topics("orders"), [][2]string{{"/topics/orders/configure", "config.retention.ms=1d"}}},
		{kadm.OpAlterConfigs, cluster(), [][2]string{
			{"/brokers/1/configure", "config.log.retention.ms=1d"}, {quotasRoute, "user=bob&config.producer_byte_rate=1MiB"}, {quotasRoute + "/delete", "user=bob"},
		}},
		{kadm.OpAlter, cluster(), [][2]string{
			{aclsRoute, "principal=User:carol&resource=a&operation=READ"},
			{aclsRoute + "/" + securitypages.ACLID(acls[0]), "principal=User:bob&resource=a&operation=WRITE"},
			{aclsRoute + "/" + securitypages.ACLID(acls[1]) + "/delete", ""},
			{usersRoute, "user=carol&password=secret"}, {usersRoute + "/bob", "password=other"}, {usersRoute + "/bob/delete", ""},
			{"/balancer/pause", "reason=upgrade"}, {"/balancer/resume", ""},
		}},
	} {
		for _, a := range group.actions {
			u.submits(a[0], a[1], http.StatusForbidden)
		}
		u.allow(group.operation, group.on)
		for _, a := range group.actions {
			u.submits(a[0], a[1], http.StatusOK)
		}
	}
}
