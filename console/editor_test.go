package console

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/net/html"

	"kvorum/admin"
	"kvorum/admin/cluster"
)

// htmlForm is a form with the values that a browser would submit.
type htmlForm struct {
	*browser
	action string
	url.Values
}

func attributeOf(n *html.Node, name string) (value string, present bool) {
	for _, a := range n.Attr {
		if a.Key == name {
			return a.Val, true
		}
	}
	return "", false
}

// formIn returns the first form of a page whose action ends with suffix.
func (v *browser) formIn(page, suffix string) htmlForm {
	v.Helper()
	doc, err := html.Parse(strings.NewReader(page))
	if err != nil {
		v.Fatal(err)
	}
	for form := range doc.Descendants() {
		action, _ := attributeOf(form, "action")
		if form.Data != "form" || !strings.HasSuffix(action, suffix) {
			continue
		}
		values := url.Values{}
		for e := range form.Descendants() {
			name, named := attributeOf(e, "name")
			value, _ := attributeOf(e, "value")
			kind, _ := attributeOf(e, "type")
			_, checked := attributeOf(e, "checked")
			for option := range e.ChildNodes() {
				if _, selected := attributeOf(option, "selected"); selected || option == e.FirstChild {
					value, _ = attributeOf(option, "value")
				}
			}
			if named && (kind != "checkbox" || checked) {
				values.Add(name, value)
			}
		}
		return htmlForm{v, action, values}
	}
	v.Fatalf("no form for %s in %s", suffix, page)
	return htmlForm{}
}

// openForm loads a page and returns its form whose action ends with suffix.
func (v *browser) openForm(path, suffix string) htmlForm {
	v.Helper()
	_, page := v.request(http.MethodGet, v.console+path, nil)
	return v.formIn(page, suffix)
}

// submit submits the form with the given names and values changed, and checks the status of the response.
func (f htmlForm) submit(want int, changes ...string) string {
	f.Helper()
	for i := 0; i < len(changes); i += 2 {
		f.Set(changes[i], changes[i+1])
	}
	status, page := f.request(http.MethodPost, f.console+f.action, f.Values)
	if status != want {
		f.Fatalf("%s: got status %d, want %d: %s", f.action, status, want, page)
	}
	return page
}

// apply submits the form and confirms its preview. It returns the preview.
func (f htmlForm) apply(changes ...string) string {
	f.Helper()
	preview := f.submit(http.StatusOK, changes...)
	if result := f.formIn(preview, f.action).submit(http.StatusOK); strings.Contains(result, "Planned changes") {
		f.Fatalf("%s was not applied: %s", f.action, result)
	}
	return preview
}

// containsAll checks that a page contains each text, or does not contain it if it starts with "!".
func containsAll(t *testing.T, page string, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if part, absent := strings.CutPrefix(text, "!"); strings.Contains(page, part) == absent {
			t.Errorf("want %q in %s", text, page)
		}
	}
}

// openAsOperator opens a console in a browser, and connects a second operator to its cluster.
func openAsOperator(t *testing.T) (*browser, *apiClient, *admin.Cluster) {
	t.Helper()
	c, s := open(t)
	b := newBrowser(t, s)
	b.request(http.MethodGet, s.URL+"/?token="+c.Token(), nil)
	cluster, err := admin.Connect(t.Context(), c.options.Access)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cluster.Close)
	return b, &apiClient{t, c, s}, cluster
}

// overridesOf returns the overrides of a topic or a broker, as KEY=VALUE separated by spaces.
func overridesOf(t *testing.T, c *admin.Cluster, kind kmsg.ConfigResourceType, name string) string {
	t.Helper()
	all, err := cluster.DescribeConfigs(t.Context(), c, kind, name)
	if err != nil {
		t.Fatal(err)
	}
	own := kmsg.ConfigSourceDynamicBrokerConfig
	if kind == kmsg.ConfigResourceTypeTopic {
		own = kmsg.ConfigSourceDynamicTopicConfig
	}
	var overrides []string
	for _, c := range all {
		if c.Source != own {
			continue
		} else if c.Value == nil {
			c.Value = new("hidden")
		}
		overrides = append(overrides, c.Key+"="+*c.Value)
	}
	return strings.Join(overrides, " ")
}

func TestTopicFormChangesOnlyEditedFields(t *testing.T) {
	t.Parallel()
	b, other, cluster := openAsOperator(t)
	const path = "/topics/orders/configure"
	other.do(path, url.Values{"configs": {"retention.ms=604800000\nsegment.ms=3600000\ncleanup.policy=\nflush.messages=5\nflush.ms=7"}})
	form := b.openForm("/topics/orders/change", "/configure")
	if got := form.Get("config.retention.ms"); got != "7 d" {
		t.Errorf("the form shows retention.ms as %q", got)
	}
	containsAll(t, form.submit(http.StatusOK), "No changes are needed")

	other.do(path, url.Values{"partitions": {"5"}, "config.segment.ms": {"2h"}, "config.flush.messages": {""}, "config.max.message.bytes": {"2 MiB"},
		"config.retention.ms": {"3 d"}})
	preview := form.apply("config.retention.ms", "1 d 12 h", "config.retention.bytes", "1.5 GiB", "config.flush.ms", "")
	containsAll(t, preview, "Another client changed retention.ms after", "unlimited (inherited)", "Lowering retention.ms", `class="destructive"`)
	const want = "cleanup.policy= max.message.bytes=2097152 retention.bytes=1610612736 retention.ms=129600000 segment.ms=7200000"
	if got := overridesOf(t, cluster, kmsg.ConfigResourceTypeTopic, "orders"); got != want {
		t.Errorf("got overrides %s, want %s", got, want)
	}
}

func TestRiskyTopicChangesHaveWarnings(t *testing.T) {
	t.Parallel()
	b, _, _ := openAsOperator(t)
	const internal, warning = "/topics/__consumer_offsets/change", "is an internal topic"
	containsAll(t, b.openForm(internal, "/delete").submit(http.StatusOK), warning, "!0m0s")
	containsAll(t, b.openForm(internal, "/configure").submit(http.StatusOK, "partitions", "500"), warning)
	containsAll(t, b.openForm("/topics/orders/change", "/configure").submit(http.StatusOK, "config.min.insync.replicas", "2"), "acks=all fail", "!"+warning)
}

func TestAppliedChangeIsConfirmedOnce(t *testing.T) {
	t.Parallel()
	b, _, _ := openAsOperator(t)
	preview := b.openForm("/security/quota", quotasRoute).submit(http.StatusOK, "user", "bob", "config.request_percentage", "5")
	containsAll(t, b.formIn(preview, quotasRoute).submit(http.StatusOK), "Done: </strong>Create a quota")
	_, page := b.request(http.MethodGet, b.console+quotasRoute, nil)
	containsAll(t, page, "!Done: ")
}

func TestInvalidInputIsShownNextToItsField(t *testing.T) {
	t.Parallel()
	b, _, _ := openAsOperator(t)
	for _, c := range []struct{ page, action, field, value, problem string }{
		{"/topics/orders/change", "/configure", "config.retention.ms", xssPayload, "Must be a duration"},
		{"/topics/orders/change", "/configure", "config.segment.bytes", "1 KiB", "at least 1048576"},
		{"/topics/orders/change", "/configure", "config.segment.bytes", "2 GiB", "2147483647"},
		{"/topics/orders/change", "/configure", "config.compression.type", xssPayload, "must be one of"},
		{"/topics/orders/change", "/configure", "partitions", "2", "cannot be removed"},
		{"/create-topic", "/topics", "name", "orders", "already exists"},
		{"/create-topic", "/topics", "name", xssPayload, "invalid"},
		{"/create-topic", "/topics", "replicas", "2", "eplication factor"},
		{"/create-topic", "/topics", "replicas", "65537", "at most 32767"},
		{"/create-topic", "/topics", "config.min.insync.replicas", "0", "at least 1"},
		{"/brokers/1/change", "/configure", "config.log.segment.bytes", "5", "at least 1048576"},
		{"/security/quota", "/quotas", "config.producer_byte_rate", "fast", "Must be a size"},
		{"/security/quota", "/quotas", "config.connection_creation_rate", "5", "connection_creation_rate"},
		{"/security/quota", "/quotas", "ip", "127.0.0.1", "cannot be combined"},
		{"/security/create-user", "/users", "password", "", "No password"},
	} {
		page := b.openForm(c.page, c.action).submit(http.StatusBadRequest, "name", "new", "user", "bob", c.field, c.value)
		_, problem, _ := strings.Cut(page, `id="problem.`+c.field+`">`)
		if problem, _, _ = strings.Cut(problem, "<"); !strings.Contains(problem, c.problem) {
			t.Errorf("%s=%s: got the problem %q, want %q", c.field, c.value, problem, c.problem)
		}
		if got := b.formIn(page, c.action).Get(c.field); got != c.value || strings.Contains(page, "<script>") {
			t.Errorf("%s=%s: the form has the value %q, or does not escape it", c.field, c.value, got)
		}
	}
}

func TestCreateFormShowsTheClustersDefaults(t *testing.T) {
	t.Parallel()
	b, _, cluster := openAsOperator(t)
	containsAll(t, b.openForm("/brokers/1/change", "/configure").apply("config.log.retention.ms", "2 d"), "7 d (inherited)")
	_, page := b.request(http.MethodGet, b.console+"/brokers/1/change", nil)
	containsAll(t, page, "!config.log.retention.hours", "!config.log.retention.minutes") // They share the source of their synonym, but are not overrides.
	_, page = b.request(http.MethodGet, b.console+"/create-topic", nil)
	containsAll(t, page, "Effective: 2 d (broker override). Kafka default: 7 d.", "Age after which segments are deleted")
	b.formIn(page, "/topics").apply("name", "new", "config.cleanup.policy", "compact,delete", "config.segment.bytes", "64 MiB")
	if got := overridesOf(t, cluster, kmsg.ConfigResourceTypeTopic, "new"); got != "cleanup.policy=compact,delete segment.bytes=67108864" {
		t.Errorf("got overrides %s", got)
	}
	containsAll(t, b.openForm("/topics/new/change", "/delete").submit(http.StatusOK), `class="destructive"`, `href="/topics/new">Cancel`)
}

func TestBrokerFormNeverShowsOrOverwritesSecrets(t *testing.T) {
	t.Parallel()
	b, api, cluster := openAsOperator(t)
	const name, secret = "plugin.api.key", "s3cr3t-value"
	form := b.openForm("/brokers/1/change?add="+name, "/configure")
	containsAll(t, form.submit(http.StatusBadRequest, "config."+name, secret, "config.max.connections", "many"), "!"+secret, "Enter the new value again")
	containsAll(t, form.apply("config.max.connections", ""), "!"+secret, "(new value, hidden)")
	if _, _, text := api.post("/brokers/1/configure", url.Values{"config." + name: {secret}}); strings.Contains(text, secret) || !strings.Contains(text, name) {
		t.Errorf("got the plan %s", text)
	}
	containsAll(t, b.openForm("/brokers/1/change", "/configure").apply("config.max.connections", "500"), "!hidden)")
	if got := overridesOf(t, cluster, kmsg.ConfigResourceTypeBroker, "1"); got != "max.connections=500 "+name+"=hidden" {
		t.Errorf("got overrides %s", got)
	}
	for _, path := range []string{"/brokers/1", "/brokers/1/configs?q=plugin", "/brokers/1/change"} {
		for _, path := range []string{path, "/api/v1" + path} {
			_, page := b.request(http.MethodGet, b.console+path, nil)
			containsAll(t, page, name, "!"+secret)
		}
	}
	b.openForm("/brokers/1/change", "/configure").apply("remove."+name, "1")
	if got := overridesOf(t, cluster, kmsg.ConfigResourceTypeBroker, "1"); got != "max.connections=500" {
		t.Errorf("got overrides %s after the removal", got)
	}
}
