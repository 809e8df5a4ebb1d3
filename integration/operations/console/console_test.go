package console

import (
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
	{"/groups/GROUP/seek", "Preview reset"},
	{"/quorum", "Controllers"}, {"/quorum/changes?node=/topics", "CreateTopics"}, {"/quorum/diff?node=/topics/orders", "leader"},
	{"/security", markup}, {"/migration", "ZooKeeper"},
}

// group is markup escaped as a URL path segment, for the consumer group with that name.
var group = strings.NewReplacer(`"`, "%22", ">", "%3E", "<", "%3C", " ", "%20", "=", "%3D", "(", "%28", ")", "%29", "/", "%2F").Replace(markup)

// injectMarkup stores markup in a record, a group ID, a client ID and a quota entity.
func (s *shop) injectMarkup() {
	s.Helper()
	text := []byte(markup)
	r := &kgo.Record{Topic: "orders", Key: text, Value: text, Headers: []kgo.RecordHeader{{Key: markup, Value: text}}}
	if err := s.client.ProduceSync(s.ctx, r).FirstErr(); err != nil {
		s.Fatal(err)
	}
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

// TestConsole opens every page and performs every action while the shop cluster is under load.
func TestConsole(t *testing.T) {
	b := launch(t)
	s := openShop(t, 1)
	s.startTraffic(func(int) (int, time.Duration) { return 10, 50 * time.Millisecond })
	s.injectMarkup()
	s.newGroups()
	s.awaitCommit("billing")
	t.Run("open", func(t *testing.T) { s.open(t, b) })
	t.Run("login", func(t *testing.T) { s.login(t, b) })
	t.Run("provider", func(t *testing.T) { s.oauthLogin(t, b) })
	s.migrating(b)
}

func (s *shop) open(t *testing.T, b *chromium) {
	direct := s.console("--read-only=false")
	address := byName(direct)
	host, _, _ := strings.Cut(address, "?")
	p := b.tab(t)
	p.visit(address)
	p.charts()
	b.tab(t).staysUpToDate(direct)
	for _, one := range pages {
		path := strings.ReplaceAll(one.path, "GROUP", group)
		p.visit(host + path[1:])
		p.shows(one.want)
		p.auditPage(path)
	}
	p.actions(host)
	p.checkNoErrors(host)
}

// auditPage runs the accessibility and layout audit on the current page, at desktop size in light mode and at phone size in dark mode.
func (p *tab) auditPage(path string) {
	p.Helper()
	for _, screen := range []struct {
		name, colors string
		width        int
	}{{"screen", "light", 1200}, {"phone", "dark", 360}} {
		p.size(screen.width, 800)
		p.colors(screen.colors)
		var wrong []string
		p.value(audit, &wrong)
		for _, text := range wrong {
			p.Errorf("%s on a %s: %s", path, screen.name, text)
		}
		if dir := os.Getenv("KVORUM_BROWSER_PICTURES"); dir != "" { // Save a screenshot of each page for visual review.
			p.saveScreenshot(filepath.Join(dir, strings.Trim(regexp.MustCompile(`\W+`).ReplaceAllString(path, "-"), "-")+"."+screen.name+".png"))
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
	p.size(wide, min(high, 4000))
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
