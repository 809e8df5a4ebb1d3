package console

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sr"
	"github.com/twmb/franz-go/pkg/sr/srfake"

	"kvorum/admin"
	"kvorum/admin/records"
	"kvorum/admin/schemas"
	"kvorum/broker/kvorumtest"
	"kvorum/console/browse"
	"kvorum/console/recordlist"
	"kvorum/console/web"
)

// recordConsole is a console for a cluster with the topics events, odd, large, long and avro.
type recordConsole struct {
	*testing.T
	console *Console
	server  *httptest.Server
	cluster *kvorumtest.Cluster
}

const (
	eventCount = 3000
	// oddValue is not valid UTF-8, and a browser would interpret it as a page.
	oddValue = "<html>\xff\x00\r\n" + xssPayload
)

func TestRecordBrowser(t *testing.T) {
	t.Parallel()
	var events, large []*kgo.Record
	base := time.Now().Add(-time.Hour)
	for i := range eventCount {
		events = append(events, &kgo.Record{Partition: int32(i % 12), Value: fmt.Appendf(nil, `{"n":%d}`, i), Timestamp: base.Add(time.Duration(i) * time.Second)})
	}
	for range browse.MaxPageBytes/900_000 + 4 {
		large = append(large, &kgo.Record{Value: bytes.Repeat([]byte("x"), 900_000)})
	}
	long := make([]*kgo.Record, 2*recordlist.MaxScanned) // A scan stops at the end of the round that reaches the limit.
	for i := range long {
		long[i] = &kgo.Record{}
	}
	long[len(long)-1].Value = []byte("last")
	cluster := kvorumtest.StartCluster(t, 1, kvorumtest.Topics(kvorumtest.Topic{Name: "events", Partitions: 12, Records: events},
		kvorumtest.Topic{Name: "large", Records: large}, kvorumtest.Topic{Name: "long", Records: long},
		kvorumtest.Topic{Name: "odd", Records: []*kgo.Record{{Value: []byte(oddValue), Headers: []kgo.RecordHeader{{Key: "header-only"}}},
			{Key: []byte(xssPayload), Value: fmt.Appendf(nil, "{%q:%[1]q}", xssPayload), Headers: []kgo.RecordHeader{{Key: xssPayload, Value: []byte(xssPayload)}}}}},
		kvorumtest.Topic{Name: "avro", Records: []*kgo.Record{{Value: []byte{0, 0, 0, 0, 7, 16}}, {Value: []byte{0, 0, 0, 0, 9, 16}}}}))
	registry := srfake.New()
	t.Cleanup(registry.Close)
	registry.SeedSchema("avro-value", 1, 7, sr.Schema{Schema: `{"type":"record","name":"Order","fields":[{"name":"id","type":"int"}]}`})
	decoder, err := schemas.Open(map[string]string{schemas.URLKey: registry.URL()})
	if err != nil {
		t.Fatal(err)
	}
	for name, test := range map[string]func(*recordConsole){
		"list": (*recordConsole).list, "search": (*recordConsole).search, "downloads": (*recordConsole).downloads, "bad input": (*recordConsole).badInput,
		"hostile values": (*recordConsole).hostileValues, "unreadable": (*recordConsole).unreadable, "stream limits": (*recordConsole).streamLimits,
		"list search": (*recordConsole).listSearch, "failed download": (*recordConsole).failedDownload,
	} {
		t.Run(name, func(t *testing.T) {
			c := New(Options{Access: admin.Access{Brokers: []string{cluster.Bootstrap}, Timeout: time.Minute, Schemas: decoder}})
			s := httptest.NewServer(c)
			t.Cleanup(s.Close)
			test(&recordConsole{t, c, s, cluster})
		})
	}
}

// open sends a request and returns the response before its body has been read.
func (c *recordConsole) open(path string) *http.Response {
	c.Helper()
	return openStream(c.T, c.server.Client(), c.server.URL+path, func(r *http.Request) { r.Header.Set("Authorization", "Bearer "+c.console.Token()) })
}

func openStream(t *testing.T, client *http.Client, address string, with func(*http.Request)) *http.Response {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, address, nil)
	if err != nil {
		t.Fatal(err)
	}
	with(req)
	resp, err := client.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { resp.Body.Close() })
	return resp
}

func (c *recordConsole) get(path string) (int, string) {
	return get(c.T, c.server, path, c.console.Token())
}

// jsonValues returns the JSON values in the response to a request.
func jsonValues[T any](c *recordConsole, path string) (all []T) {
	c.Helper()
	status, text := c.get(path)
	for line := range strings.Lines(text) {
		var value T
		if err := json.Unmarshal([]byte(line), &value); err != nil || status != http.StatusOK {
			c.Fatalf("%s: %d %.200s: %v", path, status, line, err)
		}
		all = append(all, value)
	}
	return all
}

// recordsResponse is a recordPage as a client decodes it.
type recordsResponse struct {
	Records []records.Record
	Report  struct {
		browse.Counts
		Complete     bool
		Older, Newer string
	}
}

func (c *recordConsole) list() {
	for query, want := range map[string][2]int{
		"": {eventCount - 100, eventCount - 1}, "from=start&limit=x": {0, 99}, "partition=0": {eventCount - 240, eventCount - 12}, "q=:7}": {7, 7},
	} {
		records := jsonValues[[]records.Record](c, "/api/v1/topics/events/records?"+query)[0]
		if got := *records[0].Value + *records[len(records)-1].Value; got != fmt.Sprintf(`{"n":%d}{"n":%d}`, want[0], want[1]) {
			c.Errorf("?%s: the first and last records are %s, want %v", query, got, want)
		}
	}
	if _, text := c.get("/api/v1/topics/events/records?q=absent"); text != "[]\n" {
		c.Errorf("no match: got %s", text)
	}
	if records := jsonValues[[]records.Record](c, "/api/v1/topics/large/records?from=start")[0]; len(records) != browse.MaxPageBytes/900_000+1 {
		c.Errorf("a page of large records has %d", len(records))
	}
}

// listSearch checks that the array route matches only keys and values, and that a search succeeds regardless of the older records.
func (c *recordConsole) listSearch() {
	check := func(path string, count int, truncated string) {
		c.Helper()
		resp := c.open("/api/v1/topics/" + path)
		var got []records.Record
		if err := json.NewDecoder(resp.Body).Decode(&got); err != nil || len(got) != count || resp.Header.Get(truncatedHeader) != truncated {
			c.Errorf("%.50s: status %d with %d records, truncated %q: %v", path, resp.StatusCode, len(got), resp.Header.Get(truncatedHeader), err)
		}
	}
	c.console.recordStreams.total = maxRecordStreams // The route does not depend on a free stream.
	check("long/records?q=last", 1, "true")
	check("long/records?q=last&from=start", 0, "true")
	check("long/records?q=last&from=-20", 1, "false")
	check("odd/records?q=header-only", 0, "false")
	check("odd/records?q=0xff00", 0, "false")
	check("odd/records?q="+strings.Repeat("x", 5000), 0, "false")
	defer c.cluster.Inject(kvorumtest.Fault{Requests: []kmsg.Key{kmsg.Fetch}, Error: kerr.UnknownServerError, Match: func(r kmsg.Request) bool {
		return r.(*kmsg.FetchRequest).Topics[0].Partitions[0].FetchOffset < eventCount/12-recordlist.Depth
	}}).Remove()
	check("events/records?q=:2999}", 1, "true")
}

func (c *recordConsole) search() {
	for path, want := range map[string]struct {
		value  string
		counts browse.Counts
	}{
		"events/records/search?filter=value.n=5&filter=key=null": {`{"n":5}`, browse.Counts{Records: eventCount, Bytes: 28890}},
		"avro/records/search?filter=value.id=8":                  {`{"id":8}`, browse.Counts{Records: 2, Bytes: 12, Undecoded: 1}},
	} {
		var found []records.Record
		events := jsonValues[recordsResponse](c, "/api/v1/topics/"+path)
		for _, event := range events {
			found = append(found, event.Records...)
		}
		if last := events[len(events)-1].Report; len(found) != 1 || *found[0].Value != want.value || last.Counts != want.counts || !last.Complete {
			c.Errorf("%s: got %+v with %+v", path, found, last)
		}
	}
}

func (c *recordConsole) downloads() {
	for path, want := range map[string][2]string{
		"odd/records/0/0/value":  {"odd-0-0-value.bin", oddValue},
		"odd/records/0/1/key":    {"odd-0-1-key.bin", xssPayload},
		"avro/records/0/0/value": {"avro-0-0-value.bin", "\x00\x00\x00\x00\x07\x10"},
	} {
		resp := c.open("/topics/" + path)
		body, err := io.ReadAll(resp.Body)
		if err != nil || string(body) != want[1] || resp.Header.Get("Content-Type") != "application/octet-stream" ||
			resp.Header.Get("Content-Disposition") != "attachment; filename="+want[0] {
			c.Errorf("%s: %q %v: %v", path, body, resp.Header, err)
		}
	}
	if r := jsonValues[records.Record](c, "/topics/odd/records/0/0/record")[0]; string(r.ValueBase64) != oddValue {
		c.Errorf("got record %+v", r)
	}
	first := jsonValues[recordsResponse](c, "/api/v1/topics/events/records/page")[0]
	page := jsonValues[recordsResponse](c, "/api/v1/topics/events/records/page?before="+first.Report.Older)[0]
	exported := jsonValues[records.Record](c, "/topics/events/records/export?before="+page.Report.Newer+"&after="+page.Report.Older)
	if len(exported) != 50 || !slices.EqualFunc(exported, page.Records, func(a, b records.Record) bool { return *a.Value == *b.Value }) {
		c.Errorf("the download has %d records and differs from the page", len(exported))
	}
	for path, want := range map[string]int{"events/records/export?filter=value.n~0$": eventCount / 10, "large/records/export": browse.MaxPageBytes/900_000 + 4} {
		if got := len(jsonValues[struct{}](c, "/topics/"+path)); got != want {
			c.Errorf("%s: got %d records, want %d", path, got, want)
		}
	}
}

func (c *recordConsole) failedDownload() {
	defer c.cluster.Inject(kvorumtest.Fault{Requests: []kmsg.Key{kmsg.Fetch}, Error: kerr.UnknownServerError, Match: func(r kmsg.Request) bool {
		return r.(*kmsg.FetchRequest).Topics[0].Partitions[0].FetchOffset < 2*recordlist.MaxScanned-exportPageRecords-1
	}}).Remove()
	body, err := io.ReadAll(c.open("/topics/long/records/export?q=last").Body)
	if last := lastLine(bytes.NewReader(body)); err == nil || !bytes.Contains(body, []byte(`"last"`)) || !strings.HasPrefix(last, `{"error":"the download`) {
		c.Errorf("got %s with the error %v", body, err)
	}
}

func (c *recordConsole) badInput() {
	for path, want := range map[string]string{
		"page?before=x": "invalid cursor", "page?after=AAAAAAA": "another topic", "page?limit=0": "invalid limit", "search?filter=size>3": "invalid filter",
		"tail?partition=12": "no partition 12", "export?time=noon": "invalid time", "page?from=1&time=2026-01-01": "clear one", "0/x": "invalid partition",
		"0/9999": "no record", "0/0/key": "is null", "0/0/body": "invalid record part", "search?q=" + strings.Repeat("x", 5000): "too large",
	} {
		if status, text := c.get("/api/v1/topics/events/records/" + path); status/100 != 4 || !strings.Contains(text, want) {
			c.Errorf("%.40s: %d %s, want %q", path, status, text, want)
		}
	}
	if _, text := c.get("/topics/events/records?filter=size>3"); !strings.Contains(text, `value="size&gt;3"`) || !strings.Contains(text, "invalid filter") {
		c.Errorf("the page does not retain an invalid filter: %s", text)
	}
}

func (c *recordConsole) hostileValues() {
	search := "?q=" + url.QueryEscape(xssPayload) + "&filter=" + url.QueryEscape("header."+xssPayload+"!=x")
	_, page := c.get("/topics/odd/records" + search)
	_, detail := c.get("/topics/odd/records/0/1")
	var tail struct{ Rows string }
	if err := json.NewDecoder(c.open("/topics/odd/records/tail?from=start").Body).Decode(&tail); err != nil {
		c.Fatal(err)
	}
	streamed := fmt.Sprint(jsonValues[map[string]string](c, "/topics/odd/records/search"+search))
	for name, html := range map[string]string{"page": page, "detail": detail, "search": streamed, "tail": tail.Rows} {
		if strings.Contains(html, "<script>") || !strings.Contains(html, "&lt;script&gt;alert(1)") {
			c.Errorf("%s: the value is missing or not escaped: %s", name, html)
		}
	}
}

// unreadable checks that no route presents a failed read as an absence of records.
func (c *recordConsole) unreadable() {
	defer c.cluster.Inject(kvorumtest.Fault{Requests: []kmsg.Key{kmsg.Fetch}, Error: kerr.UnknownServerError}).Remove()
	for _, path := range []string{"?q=x", "", "/export", "/0/0"} {
		if status, text := c.get("/api/v1/topics/events/records" + path); status == http.StatusOK || !strings.Contains(text, "UNKNOWN_SERVER_ERROR") {
			c.Errorf("%s: %d %s", path, status, text)
		}
	}
	if _, text := c.get("/topics/events/records?q=x"); !strings.Contains(text, "Incomplete") || !strings.Contains(text, "Partition 0: not read") {
		c.Errorf("the page does not report the failure: %s", text)
	}
}

func (c *recordConsole) streamLimits() {
	const tail = "/api/v1/topics/events/records/tail"
	var tails []*http.Response
	for range maxRecordTails {
		tails = append(tails, c.open(tail))
	}
	if status, text := c.get(tail); status != http.StatusServiceUnavailable || c.console.loadSlots.Running() != 0 {
		c.Errorf("one tail too many: %d %s, with %d load slots in use", status, text, c.console.loadSlots.Running())
	}
	c.search() // Tails cannot block searches.

	// A search whose client disconnects stops, even while a broker does not respond.
	delay := c.cluster.Inject(kvorumtest.Fault{Requests: []kmsg.Key{kmsg.Fetch}, Delay: time.Hour})
	ctx, cancel := context.WithCancel(c.Context())
	var searching sync.WaitGroup
	searching.Go(func() {
		c.console.searchRecords(httptest.NewRecorder(), searchRequest(c.console.tokenSession().in(ctx)))
	})
	c.awaitStreams(maxRecordTails + 1)
	cancel()
	searching.Wait()
	delay.Remove()

	tails[0].Body.Close()
	c.awaitStreams(maxRecordTails - 1)
	c.console.livePages.end()
	if got := lastLine(tails[1].Body); !strings.Contains(got, errConsoleStopped.Error()) {
		c.Errorf("the last event is %s", got)
	}
	c.awaitStreams(0)
}

func searchRequest(ctx context.Context) *http.Request {
	r := httptest.NewRequestWithContext(ctx, http.MethodGet, "/api/v1/topics/events/records/search?q=x", nil)
	r.SetPathValue("topic", "events")
	return r
}

func (c *recordConsole) awaitStreams(n int) {
	for c.console.recordStreams.running() != n {
		time.Sleep(time.Millisecond)
	}
}

func lastLine(r io.Reader) (last string) {
	for lines := bufio.NewScanner(r); lines.Scan(); {
		last = lines.Text()
	}
	return last
}

func TestRecordsAreReadAsTheLoggedInPrincipal(t *testing.T) {
	t.Parallel()
	u := newRestrictedUser(t)
	u.allow(kadm.OpDescribe, kadm.NewACLs().Topics("hidden"))
	u.allow(kadm.OpRead, kadm.NewACLs().Topics("orders"))
	how := &records.Produce{Topic: "hidden", Acks: "all", Compression: "none", MaxBytes: 1 << 20}
	_, err := records.WriteOne(t.Context(), u.cluster, how, &records.Record{Value: new("first secret")})
	u.check(err)
	u.deniedProduce("orders") // The principal may write to no topic, so the broker denies the producer ID.
	u.allow(kadm.OpWrite, kadm.NewACLs().Topics("orders"))
	u.deniedProduce("hidden")
	for _, route := range []string{"", "?q=first", "/page", "/search?q=first", "/export", "/0/0", "/0/0/value", "/tail?from=start"} {
		for topic, want := range map[string]int{"orders": http.StatusOK, "hidden": http.StatusForbidden} {
			resp := openStream(t, u.server.Client(), u.server.URL+"/api/v1/topics/"+topic+"/records"+route, func(r *http.Request) { r.SetBasicAuth("anna", "a") })
			line, _ := bufio.NewReader(resp.Body).ReadString('\n') // A downloaded value has no newline.
			if resp.StatusCode != want || strings.Contains(line, "first") != (want == http.StatusOK) {
				t.Errorf("%s%s: %d %s, want status %d", topic, route, resp.StatusCode, line, want)
			}
		}
	}

	tail := openStream(t, &u.Client, u.server.URL+"/topics/orders/records/tail", func(*http.Request) {})
	c := u.server.Config.Handler.(*Console)
	c.sessions.end(c.sessions.find(u.Jar.Cookies(u.at("/"))[0].Value, false, time.Now()))
	if got := lastLine(tail.Body); !strings.Contains(got, errSessionExpired.Error()) {
		t.Errorf("after the logout, the last event is %s", got)
	}
}

func (u *restrictedUser) deniedProduce(topic string) {
	u.Helper()
	path, form := "/api/v1/topics/"+topic+"/produce", url.Values{"value": {"x"}}
	asAnna := func(r *http.Request) { r.SetBasicAuth("anna", "a") }
	_, text := post(u.T, u.server, path, form, asAnna)
	var p web.Plan
	u.check(json.Unmarshal([]byte(text), &p))
	form.Set("plan", p.ID)
	if status, text := post(u.T, u.server, path, form, asAnna); status != http.StatusForbidden || !strings.Contains(text, "WRITE permission on topic "+topic) {
		u.Errorf("producing to %s: %d %s", topic, status, text)
	}
}
