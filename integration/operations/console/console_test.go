//go:build processes

package console

import (
	"cmp"
	_ "embed"
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
)

//go:embed testdata/audit.js
var audit string

// markup is an HTML injection payload. The tests store it in every user-controlled value that the console displays.
const markup = `"><img src=x onerror="alert(1)"><script>alert(2)</script>`

// pages lists every console page, with a text that the page contains for the shop cluster.
var pages = []struct{ path, want string }{
	{"/", "healthy"}, {"/load", "Cluster activity"},
	{"/topics", "page-views"}, {"/topics/orders", "leader"}, {"/topics/orders/records?q=onerror&from=start", markup},
	{"/topics/orders/change", "Delete this topic"}, {"/deleted", "Deleted topics"},
	{"/groups", markup}, {"/groups/billing", "billing-1"}, {"/groups/GROUP", "payments"}, {"/groups/" + packers, "shipments-"}, {"/groups/" + counter, "0_0"},
	{"/groups/GROUP/seek", "Preview reset"}, {"/groups/billing/lag", "Lag history"},
	{"/quorum", "Controllers"}, {"/quorum/changes", "retention.ms set to 7 d (topic orders)"},
	{"/quorum/diff", "Topic orders created with 6 partitions"},
	{"/security", "Permissions: topic"}, {"/create-topic", "retention.ms"}, {"/migration", "ZooKeeper"},
}

// group is markup escaped as a URL path segment, for the consumer group with that name.
var group = strings.NewReplacer(`"`, "%22", ">", "%3E", "<", "%3C", " ", "%20", "=", "%3D", "(", "%28", ")", "%29", "/", "%2F").Replace(markup)

// injectMarkup stores markup in a record, a group ID, a client ID and a quota entity.
func (s *shop) injectMarkup() {
	s.Helper()
	text := []byte(markup)
	r := &kgo.Record{Topic: "orders", Key: text, Value: text, Headers: []kgo.RecordHeader{{Key: markup, Value: text}}}
	cluster.Produce(s.ctx, s, s.client, r)
	var offsets kadm.Offsets
	offsets.AddOffset("payments", 0, 0, -1)
	if err := s.admin.CommitAllOffsets(s.ctx, markup, offsets); err != nil {
		s.Fatal(err)
	}
	quota := kadm.AlterClientQuotaEntry{Entity: kadm.ClientQuotaEntity{{Type: "client-id", Name: kadm.StringPtr(markup)}},
		Ops: []kadm.AlterClientQuotaOp{{Key: "consumer_byte_rate", Value: 1e6}}}
	if _, err := s.admin.AlterClientQuotas(s.ctx, []kadm.AlterClientQuotaEntry{quota}); err != nil {
		s.Fatal(err)
	}
	reader := s.newClient(markup, kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"))
	reader.PollFetches(s.ctx)
}

// TestConsole opens every page and performs every action while the reference cluster is under load. The subtests share the cluster and
// the browser.
func TestConsole(t *testing.T) {
	b := launch(t)
	nodes := newNodeConsoles(t)
	s := openShop(t, nodes.configs()...)
	s.startTraffic(func(int) (int, time.Duration) { return 10, 50 * time.Millisecond })
	s.injectMarkup()
	s.newGroups()
	s.awaitCommit("billing")
	direct := s.console("--read-only=false")
	address := byName(direct)
	t.Run("live", func(t *testing.T) { b.tab(t).staysUpToDate(direct) })
	t.Run("pages", func(t *testing.T) { b.tab(t).auditPages(address) })
	t.Run("shell", func(t *testing.T) { b.tab(t).shell(address) })
	t.Run("actions", func(t *testing.T) {
		p := b.tab(t)
		host := p.enter(address)
		p.actions(host)
		p.checkNoErrors(host)
	})
	t.Run("records", func(t *testing.T) { s.records(t, b, address) })
	t.Run("administration", func(t *testing.T) { s.administration(t, b, address) })
	t.Run("lists", func(t *testing.T) { s.lists(t, b, address) })
	t.Run("login", func(t *testing.T) { s.login(t, b) })
	t.Run("provider", func(t *testing.T) { s.oauthLogin(t, b) })
	t.Run("nodes", func(t *testing.T) { s.onNodes(t, b, nodes) })
	t.Run("migration", func(t *testing.T) { s.migrating(t, b) })
}

// enter opens the URL with the console's token, and returns the URL without it.
func (p *tab) enter(address string) (host string) {
	p.Helper()
	p.visit(address)
	host, _, _ = strings.Cut(address, "?")
	return host
}

// auditPages opens and audits every page.
func (p *tab) auditPages(address string) {
	host := p.enter(address)
	p.charts()
	for _, one := range pages {
		path := strings.ReplaceAll(one.path, "GROUP", group)
		p.visit(host + path[1:])
		p.shows(one.want)
		p.auditPage(path)
	}
	p.checkNoErrors(host)
}

// screen is a viewport width and a color scheme.
type screen struct {
	name, colors string
	width        int
}

// auditPage runs the accessibility and layout audit on the current page, at desktop size in light mode and at phone size in dark mode. If
// KVORUM_BROWSER_PICTURES names a directory, it also uses the other two combinations, and saves screenshots there for visual review.
func (p *tab) auditPage(path string) {
	p.Helper()
	screens, dir := []screen{{"desktop", "light", 1200}, {"phone", "dark", 360}}, os.Getenv("KVORUM_BROWSER_PICTURES")
	if dir != "" {
		screens = append(screens, screen{"phone", "light", 360}, screen{"desktop", "dark", 1200})
	}
	for _, screen := range screens {
		p.size(screen.width, 800)
		p.colors(screen.colors)
		var wrong []string
		p.value(audit, &wrong)
		for _, text := range wrong {
			p.Errorf("%s on a %s: %s", path, screen.name, text)
		}
		if dir != "" {
			name := cmp.Or(strings.Trim(regexp.MustCompile(`\W+`).ReplaceAllString(path, "-"), "-"), "cluster")
			p.saveScreenshot(filepath.Join(dir, name+"."+screen.name+"."+screen.colors+".png"))
		}
	}
	p.size(1200, 800)
}

// saveScreenshot writes a screenshot of the whole page to a file.
func (p *tab) saveScreenshot(file string) {
	p.Helper()
	var high int
	p.value("document.documentElement.scrollHeight", &high)
	var wide int
	p.value("innerWidth", &wide)
	p.size(wide, min(high, 2000))
	if err := os.WriteFile(file, p.picture(), 0o600); err != nil {
		p.Fatal(err)
	}
}

// shows reloads the page until it contains text. Reloading is needed because a change can take a moment to reach a broker.
func (p *tab) shows(text string) {
	p.Helper()
	quoted, err := json.Marshal(text)
	if err != nil {
		p.Fatal(err)
	}
	for start := time.Now(); ; p.awaitLoad(func() { p.call("Page.reload", map[string]any{}, nil) }) {
		var found bool
		if p.value("document.body.textContent.includes("+string(quoted)+")", &found); found {
			return
		}
		if time.Since(start) > waitTimeout {
			p.Fatalf("%s does not show %s:\n%s", p.text("location.href"), text, p.text("document.body.innerText"))
		}
	}
}
