package console

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/admin/groups"
	"kvorum/admin/topics"
	"kvorum/console/markup"
	"kvorum/console/web"
	"kvorum/console/widget"
)

// listsFixture is a console whose cluster has more topics and groups than fit on a page. The last topic has the most records and the shortest
// retention, and the last group has the highest lag.
type listsFixture struct {
	*apiClient
	admin *kadm.Client
}

const listedCount = widget.PageRows + 5

func newListsFixture(t *testing.T) *listsFixture {
	t.Helper()
	c, s := open(t)
	client, err := kgo.NewClient(kgo.SeedBrokers(c.options.Access.Brokers...))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	f := &listsFixture{&apiClient{t, c, s}, kadm.NewClient(client)}
	var names []string
	for i := range listedCount {
		names = append(names, fmt.Sprintf("t%02d", i))
	}
	f.check(f.admin.CreateTopics(t.Context(), 1, 1, nil, names...))
	f.check(f.admin.CreateTopic(t.Context(), 1, 1, map[string]*string{"retention.ms": new("5400000"), "retention.bytes": new("1073741824")}, "zebra"))
	f.check(f.admin.CreateTopic(t.Context(), 1, 1, map[string]*string{"cleanup.policy": new("compact")}, "users"))
	records := []*kgo.Record{{Topic: "users", Key: []byte("k")}}
	for range 1200 {
		records = append(records, &kgo.Record{Topic: "zebra", Value: []byte("v")})
	}
	f.check(nil, client.ProduceSync(t.Context(), records...).FirstErr())
	for i := range listedCount {
		var offsets kadm.Offsets
		offsets.AddOffset("zebra", 0, int64(1200-i), -1)
		offsets.AddOffset("users", 0, 1, -1)
		f.check(nil, f.admin.CommitAllOffsets(t.Context(), fmt.Sprintf("g%02d", i), offsets))
	}
	return f
}

func (f *listsFixture) check(_ any, err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

var tags = regexp.MustCompile(`(<[^>]*>|\s)+`)

// shows checks that the text of a page contains each of texts, or does not contain it if it starts with "!".
func (f *listsFixture) shows(t *testing.T, path string, texts ...string) {
	t.Helper()
	_, page := get(t, f.s, path, f.c.Token())
	page = tags.ReplaceAllString(page, " ")
	for _, text := range texts {
		if part, absent := strings.CutPrefix(text, "!"); strings.Contains(page, part) == absent {
			t.Errorf("%s: want %q in %s", path, text, page)
		}
	}
}

func (f *listsFixture) decode(t *testing.T, path string, into any) {
	t.Helper()
	status, text := get(t, f.s, "/api/v1"+path, f.c.Token())
	if err := json.Unmarshal([]byte(text), into); status != http.StatusOK || err != nil {
		t.Fatalf("%s: %d %s: %v", path, status, text, err)
	}
}

func TestLists(t *testing.T) {
	t.Parallel()
	f := newListsFixture(t)
	const totalLag = listedCount*(listedCount-1)/2 + 2 // The group that open creates has not consumed either record of orders.
	t.Run("topics sort across pages", func(t *testing.T) {
		const zebra = "zebra in sync 1 1 1,200 "
		f.shows(t, "/topics", "t00 in sync 1 1 0 0 B delete 7 d", "!zebra", "1 to 50 of 58")
		f.shows(t, "/topics?from=50", zebra, "delete 1 h 30 min or 1 GiB per partition", "users in sync 1 1 up to 1 ", "compact unlimited", "!t00")
		f.shows(t, "/topics?from=5000", zebra)
		for _, order := range []string{"-topic", "-records", "-size", "retention"} {
			f.shows(t, "/topics?sort="+order, "Retention "+zebra)
		}
		f.shows(t, "/topics?sort=cleanup-policy", "Retention users ")
		f.shows(t, "/topics?sort=-partitions", "Retention orders ")
	})
	t.Run("every column sorts", func(t *testing.T) {
		for path, columns := range map[string][]widget.Column{"/topics": topicColumns, "/groups": groupColumns} {
			for _, column := range columns {
				f.decode(t, path+"?sort=-"+column.Key(), new(any))
			}
			if status, text := get(t, f.s, "/api/v1"+path+"?sort=color", f.c.Token()); status != http.StatusBadRequest || !strings.Contains(text, "state") {
				t.Errorf("%s with an unknown sort key: %d %s", path, status, text)
			}
		}
	})
	t.Run("only the page hides internal topics", func(t *testing.T) {
		f.shows(t, "/topics", "!__consumer_offsets", "Show internal topics (1)")
		f.shows(t, "/topics?internal=1", "__consumer_offsets internal")
		var list topicList
		if f.decode(t, "/topics", &list); len(list.Items) != 59 || !list.Items[0].Internal {
			t.Errorf("the API returned %d topics, starting with %+v", len(list.Items), list.Items[0])
		}
		f.shows(t, "/api/v1/topics?internal=0", "!__consumer_offsets", `"records":1200`, `"retention_ms":5400000`, `"cleanup_policy":"compact"`)
	})
	t.Run("topic page", func(t *testing.T) {
		f.shows(t, "/topics/zebra?groups.sort=-lag-in-this-topic", "Lag in this topic g54 Empty 0 54 ", "transaction markers",
			"retention.ms 1 h 30 min (5400000) topic override 7 d (604800000)", "cleanup.policy delete Kafka default delete")
		f.shows(t, "/topics/users?groups.from=50", "g54 Empty 0 0 ", "cleanup.policy compact topic override delete")
		f.shows(t, "/topics/t00", "No group that you may describe")
	})
	t.Run("lag figures agree", func(t *testing.T) {
		f.shows(t, "/groups?sort=-lag", "Lag g54 Empty classic users , zebra 1 0 54 ", "Total lag "+widget.Grouped(totalLag).String(), "!g00", "!incomplete")
		f.shows(t, "/groups/g54", "Total lag 54 ", "Protocol classic", "appears after two samples")
		for range 3 {
			time.Sleep(time.Millisecond) // Samples must differ in their times.
			f.c.collectSample(t.Context(), f.c.options.Access)
		}
		f.shows(t, "/", "Total consumer lag "+widget.Grouped(totalLag).String()+" records sampled at ")
		f.shows(t, "/groups/g54", "Lag over time 54 records at the peak")
		var history lagSamples
		if f.decode(t, "/groups/g54/lag", &history); len(history.Samples) != 3 || history.Samples[2].Lag != 54 {
			t.Fatalf("%+v", history)
		}
		if f.decode(t, fmt.Sprint("/groups/g54/lag?since=", history.Samples[1].TimeMs), &history); len(history.Samples) != 1 {
			t.Errorf("after the second sample: %+v", history)
		}
	})
	t.Run("delete a group", func(t *testing.T) {
		_, stale, _ := f.post("/groups/g54/delete", url.Values{})
		if !slices.ContainsFunc(stale.Steps, func(s web.Step) bool { return s.What == "offset of zebra-0" && *s.Before == "1146" }) {
			t.Errorf("the preview lacks the offset: %+v", stale)
		}
		var offsets kadm.Offsets
		offsets.AddOffset("zebra", 0, 1200, -1)
		f.check(nil, f.admin.CommitAllOffsets(t.Context(), "g54", offsets))
		if status, _, text := f.post("/groups/g54/delete", url.Values{"plan": {stale.ID}}); status != http.StatusConflict {
			t.Errorf("a preview from before the commit: %d %s", status, text)
		}
		f.do("/groups/g54/delete", url.Values{})
		if status, _, text := f.post("/groups/g54/delete", url.Values{}); status != http.StatusNotFound || len(f.c.lagHistory.All("g54")) > 0 {
			t.Errorf("after the deletion: %d %s, history %v", status, text, f.c.lagHistory.All("g54"))
		}
	})
}

func TestGroupsAreAuthorizedAsTheUser(t *testing.T) {
	t.Parallel()
	u := newRestrictedUser(t)
	c := u.server.Config.Handler.(*Console)
	boss, err := c.passwordSession("", "boss", "b")
	u.check(err)
	for range 2 {
		time.Sleep(time.Millisecond) // Samples must differ in their times.
		c.collectSample(t.Context(), boss.access)
	}
	u.allow(kadm.OpDescribe, kadm.NewACLs().Topics("orders"))
	u.sees("/api/v1/groups/idle/lag", "requires "+web.DescribeGroup, "!time_ms")
	u.sees("/topics/orders", noAlert, "!/groups/idle")
	u.sees("/api/v1/topics", `"records":1`, `"bytes":-1`, `"retention_ms":null`)

	u.allow(kadm.OpDescribe, kadm.NewACLs().Groups("idle"))
	u.sees("/topics/orders", "/groups/idle", "!/groups/busy")
	u.sees("/groups", "/groups/idle", "/topics/orders", "!/topics/hidden", "!/groups/busy", "only the groups and topics that you may describe")
	u.sees("/api/v1/groups/idle/lag", `"samples":[]`, "is hidden")
	u.sees("/groups/idle", "!<figure", "is hidden")

	u.allow(kadm.OpDescribe, kadm.NewACLs().Topics("hidden").Clusters())
	u.sees("/api/v1/groups/idle/lag", `"lag":1`)
	u.sees("/groups/idle", "<figure")
	// DESCRIBE on the cluster lists every group, but does not reveal its lag.
	u.sees("/groups", "/groups/busy", "GROUP_AUTHORIZATION_FAILED", ">incomplete<", `Members</dt><dd><span class="mark warn">incomplete`)
	u.sees("/topics/orders", "1 of 2 groups could not be described")

	u.submits("/groups/idle/delete", "", http.StatusForbidden)
	u.allow(kadm.OpDelete, kadm.NewACLs().Groups("idle", "busy"))
	u.submits("/groups/busy/delete", "", http.StatusBadRequest)
	u.submits("/groups/idle/delete", "", http.StatusOK)
	u.sees("/groups", "!/groups/idle")
}

func TestSumsThatOmitPartitionsAreMarked(t *testing.T) {
	partitions := []topics.Partition{{Replicas: []int32{1, 2}, Start: new(int64(5)), End: new(int64(12))}, {ID: 1, Leader: -1, Replicas: []int32{2}}}
	var f topicFigures
	f.countRecords(partitions)
	f.sumSizes(partitions, []topics.ReplicaSize{{Broker: 1, Bytes: 2048}})
	if got := markup.PlainText(markup.Parts{f.showRecords(), markup.Text("; "), f.showSize()}); got != "incomplete 7; incomplete 2 KiB" {
		t.Errorf("got %q", got)
	}
}

func TestOfflineAndUncommittedPartitionsAreLabeled(t *testing.T) {
	if got := markup.PlainText(replicaOf(&topics.Partition{Leader: -1, Replicas: []int32{2}, ISR: []int32{2}}, 2, 0)); got != "offline" {
		t.Errorf("the last replica of an offline partition is %q", got)
	}
	v := &web.Request{Request: httptest.NewRequest(http.MethodGet, "/groups/new", nil)}
	containsAll(t, markup.PlainText(offsetsTable(v, &groups.Group{Offsets: []groups.Offset{{Committed: -1, End: 9, Lag: 9}}})), "9no committed offset")
}

func TestOutageDoesNotDistortTheCharts(t *testing.T) {
	var history chartHistory
	for i, totals := range []groups.Totals{
		{Ends: map[string]int64{"orders": 1_000_000}},
		{Ends: map[string]int64{"orders": 500_000}, UnavailablePartitions: 1},
		{Ends: map[string]int64{"orders": 1_000_030}, Lag: 2343, LagIncomplete: true},
	} {
		totals.Time = time.UnixMilli(int64(i) * 30_000)
		history.add(&totals, nil)
	}
	for _, m := range history.all() {
		if m.Written != 0 || !m.WrittenIncomplete {
			t.Errorf("got %+v", m)
		}
	}
	if text := markup.PlainText(charts(history.all())); !strings.Contains(text, "at least 2,343 records sampled at 1970-01-01 00:01:00 UTC") {
		t.Errorf("the old and incomplete lag is shown as %s", text)
	}
	v := &web.Request{Request: httptest.NewRequest(http.MethodGet, "/load", nil)}
	if text := markup.PlainText(showSamples(v, history.all())); !strings.Contains(text, "incomplete 2,343") {
		t.Errorf("the table shows %s", text)
	}
}

func TestGroupProtocolLabels(t *testing.T) {
	for _, c := range [][3]string{
		{"classic", "consumer", "classic"}, {"classic", "", "classic"}, {"Classic", "connect", "classic (connect)"}, {"consumer", "consumer", "consumer"},
		{"share", "share", "share"}, {"", "consumer", "-"},
	} {
		if got := groupProtocol(c[0], c[1]); string(got) != c[2] {
			t.Errorf("%q with protocol type %q is labeled %q, want %q", c[0], c[1], got, c[2])
		}
	}
}
