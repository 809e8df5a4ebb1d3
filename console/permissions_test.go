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
	_, err = u.cluster.AwaitApplied(u.Context())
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
	for _, text := range texts {
		if part, absent := strings.CutPrefix(text, "!"); strings.Contains(page, part) == absent {
			u.Errorf("%s: want %q in %s", path, text, page)
		}
	}
}

// submits previews and confirms an action, and checks the final status.
func (u *restrictedUser) submits(path, fields string, want int) {
	u.Helper()
	form, err := url.ParseQuery(fields)
	u.check(err)
	asAnna := func(r *http.Request) { r.SetBasicAuth("anna", "a") }
	status, text := post(u.T, u.server, "/api/v1"+path, form, asAnna)
	if status == http.StatusOK {
		var p plan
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
	u := newRestrictedUser(t)
	for _, p := range pages {
		path := strings.NewReplacer("{$}", "", "{topic}", "orders", "{group}", "idle", "{partition}", "0", "{offset}", "0").Replace(p.pattern)
		if p.requires == "" {
			u.sees(path, noAlert, "!/orders", "!/idle")
		} else {
			u.sees(path, "this page requires "+p.requires)
		}
	}
	u.sees("/", "1 of 1", "unknown", "!healthy", "!mark bad")
	u.sees("/api/v1/cluster", `"health":null`, `"problems"`)
	u.sees("/security", "!No ACLs", "!No SCRAM", "!No quotas", "users: this part requires "+describeCluster, "requires the DESCRIBE_CONFIGS")
	u.sees("/migration", describeCluster, "!No migration")

	u.allow(kadm.OpWrite, kadm.NewACLs().Topics("orders"))
	u.sees("/", noAlert, "1 of 1")
	u.sees("/topics", "/topics/orders", "!/topics/hidden")
	u.sees("/topics/orders", noAlert, "leader", "DESCRIBE_CONFIGS", "!987654321", "!No overrides", "!0 B")
	u.sees("/topics/orders/change", noAlert, "Delete this topic", "!<textarea")
	u.sees("/topics/orders/records?produced", "Produce a record", "was produced", readTopic, "!first order")

	u.allow(kadm.OpRead, kadm.NewACLs().Topics("orders").Groups("idle", "busy"))
	u.sees("/topics/orders/records", noAlert, "first order")
	u.sees("/groups", "idle", "busy")
	u.sees("/groups/idle", noAlert, "/topics/orders", "!/topics/hidden")
	u.sees("/groups/busy", noAlert, "worker", "/topics/orders", "!/topics/hidden")
	u.sees("/groups/idle/seek", noAlert, "Preview reset")

	u.allow(kadm.OpDescribe, kadm.NewACLs().Clusters())
	for _, path := range []string{"/", "/quorum", "/security", "/migration"} {
		u.sees(path, noAlert, "!"+describeCluster)
	}
	u.sees("/quorum/changes", readMetadataLog)
	u.allow(kadm.OpDescribeConfigs, kadm.NewACLs().Clusters())
	u.sees("/", "healthy")
	u.allow(kadm.OpAlter, kadm.NewACLs().Clusters())
	u.sees("/deleted", noAlert)
	u.allow(kadm.OpDescribeConfigs, kadm.NewACLs().Topics("orders"))
	u.sees("/topics/orders", "987654321")
}

func TestEachActionNeedsOnlyItsOwnPermission(t *testing.T) {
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
