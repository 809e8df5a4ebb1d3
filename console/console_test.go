package console

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/net/html"

	"kvorum/admin"
	"kvorum/broker/kvorumtest"
)

// xssPayload is hostile input that must be escaped wherever it is shown.
const xssPayload = `"><script>alert(1)</script>`

// open starts a cluster with a topic, a record and a group, and a console.
func open(t *testing.T) (*Console, *httptest.Server) {
	t.Helper()
	brokers := kvorumtest.Start(t, ordersOptions()...)
	if err := writeOrders(t.Context(), brokers); err != nil {
		t.Fatal(err)
	}
	return openAt(t, brokers)
}

// openShared is like open, but the console's cluster is shared. The test must not change the cluster.
func openShared(t *testing.T) (*Console, *httptest.Server) {
	t.Helper()
	shared.start.Do(func() {
		if shared.cluster, shared.err = kvorumtest.New(t.Context(), 1, ordersOptions()...); shared.err == nil {
			shared.err = writeOrders(t.Context(), shared.cluster.Bootstrap)
		}
	})
	if shared.err != nil {
		t.Fatal(shared.err)
	}
	return openAt(t, shared.cluster.Bootstrap)
}

func openAt(t *testing.T, brokers string) (*Console, *httptest.Server) {
	c := New(Options{Access: admin.Access{Brokers: []string{brokers}, Timeout: 10 * time.Second}, AllowChanges: true})
	s := httptest.NewServer(c)
	t.Cleanup(s.Close)
	return c, s
}

func ordersOptions() []kvorumtest.Option {
	return []kvorumtest.Option{
		kvorumtest.Topics(kvorumtest.Topic{Name: "orders", Partitions: 3}),
	}
}

// writeOrders produces two records and commits the offset of a group.
func writeOrders(ctx context.Context, brokers string) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(brokers), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		return err
	}
	defer client.Close()
	record := kgo.Record{Topic: "orders", Partition: 2, Key: []byte{0xff, 1}, Value: []byte("paid " + xssPayload),
		Headers: []kgo.RecordHeader{{Key: xssPayload, Value: []byte(xssPayload)}}}
	if err := client.ProduceSync(ctx, &record, &kgo.Record{Topic: "orders", Value: []byte("open")}).FirstErr(); err != nil {
		return err
	}
	var offsets kadm.Offsets
	offsets.AddOffset("orders", 2, 0, -1)
	return kadm.NewClient(client).CommitAllOffsets(ctx, "a/b?"+xssPayload, offsets)
}

func get(t *testing.T, s *httptest.Server, path, bearer string) (int, string) {
	t.Helper()
	return request(t, s, path, func(r *http.Request) {
		if bearer != "" {
			r.Header.Set("Authorization", "Bearer "+bearer)
		}
	})
}

func request(t *testing.T, s *httptest.Server, path string, with func(*http.Request)) (int, string) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, s.URL+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	with(req)
	resp, err := s.Client().Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(body)
}

// baseScripts is the number of scripts on every page.
const baseScripts = 2

// scripts counts the script elements and event handler attributes of a page.
func scripts(t *testing.T, page string) (n int) {
	t.Helper()
	doc, err := html.Parse(strings.NewReader(page))
	if err != nil {
		t.Fatal(err)
	}
	for e := range doc.Descendants() {
		if e.Data == "script" && e.Type == html.ElementNode {
			n++
		}
		for _, a := range e.Attr {
			if strings.HasPrefix(a.Key, "on") {
				n++
			}
		}
	}
	return n
}

func TestPagesAndAPI(t *testing.T) {
	t.Parallel()
	c, s := openShared(t)
	group := "/groups/a%2Fb%3F%22%3E%3Cscript%3Ealert%281%29%3C%2Fscript%3E"
	for _, p := range []struct {
		path, api string
		holds     string
	}{
		{"/", "/cluster", "healthy"},
		{"/topics?q=ORD", "/topics?q=ORD", "orders"},
		{"/topics/orders", "/topics/orders", "partition"},
		{"/topics/orders/records", "/topics/orders/records", "paid"},
		{"/topics/orders/records?q=paid&from=start&partition=2", "/topics/orders/records?q=paid&from=start&partition=2", "paid"},
		{"/groups", "/groups", "a/b?"},
		{group, group, "orders"},
		{"/quorum", "/quorum", "epoch"},
		{"/quorum/changes?node=/topics/orders", "/quorum/changes?node=/topics/orders", "createtopics"},
		{"/quorum/diff?before=1&node=/topics", "/quorum/diff?before=1&node=/topics", "topic orders created with 3 partitions"},
		{"/quorum/diff?node=/topics", "/quorum/diff?node=/topics", "/topics/orders"}, // The cluster is less than an hour old.
		{"/security", "/security", "authorizer"},
	} {
		status, page := get(t, s, p.path, c.Token())
		if status != http.StatusOK || !strings.Contains(strings.ToLower(page), p.holds) {
			t.Errorf("%s: got status %d, want a page containing %q: %s", p.path, status, p.holds, page)
		}
		if n := scripts(t, page); n != strings.Count(page, `<script src="/assets/`) {
			t.Errorf("%s has %d scripts: %s", p.path, n, page)
		}
		status, data := get(t, s, "/api/v1"+p.api, c.Token())
		if status != http.StatusOK || !json.Valid([]byte(data)) || !strings.Contains(strings.ToLower(data), p.holds) {
			t.Errorf("/api/v1%s: got status %d, want JSON containing %q: %s", p.api, status, p.holds, data)
		}
	}
}

func TestUnsecuredClusterIsLabeled(t *testing.T) {
	t.Parallel()
	c, s := openShared(t)
	if status, page := get(t, s, "/security", c.Token()); !strings.Contains(page, ">unsecured<") || strings.Contains(page, "No ACLs are defined") {
		t.Errorf("%d %s", status, page)
	}
	if _, page := get(t, s, "/topics?q=nope", c.Token()); !strings.Contains(page, "No names match the filter") {
		t.Errorf("search without results: %s", page)
	}
}

func TestNotFoundAndBadRequest(t *testing.T) {
	t.Parallel()
	c, s := openShared(t)
	for path, want := range map[string]int{
		"/topics/nope": http.StatusNotFound, "/topics/nope/records": http.StatusNotFound, "/groups/nope": http.StatusNotFound,
		"/topics?from=x": http.StatusBadRequest, "/topics/orders/records?from=x": http.StatusBadRequest,
		"/topics/orders/records?partition=-1": http.StatusBadRequest, "/nope": http.StatusNotFound,
	} {
		// Use the API, because a slow HTML page sends its status before the cluster responds.
		if status, text := get(t, s, "/api/v1"+path, c.Token()); status != want {
			t.Errorf("%s: got status %d, want %d: %s", path, status, want, text)
		}
	}
}

func TestTokenIsRequired(t *testing.T) {
	c := New(Options{Access: admin.Access{Brokers: []string{"127.0.0.1:1"}, Timeout: time.Second}})
	s := httptest.NewServer(c)
	defer s.Close()
	for _, path := range []string{"/", "/api/v1/topics", "/?token=" + strings.Repeat("A", 26)} {
		if status, _ := get(t, s, path, "wrong"); status != http.StatusForbidden {
			t.Errorf("%s: %d", path, status)
		}
	}
	// A browser presents the token once and then uses a cookie.
	client := s.Client()
	client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	req, err := http.NewRequestWithContext(context.Background(), http.MethodGet, s.URL+"/?token="+c.Token(), nil)
	if err != nil {
		t.Fatal(err)
	}
	resp, err := client.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	resp.Body.Close()
	cookies := resp.Cookies()
	if resp.StatusCode != http.StatusSeeOther || resp.Header.Get("Location") != "/" || len(cookies) != 1 || !cookies[0].HttpOnly {
		t.Fatalf("got status %d, location %s, cookies %v", resp.StatusCode, resp.Header.Get("Location"), cookies)
	}
	req, err = http.NewRequestWithContext(context.Background(), http.MethodGet, s.URL+"/topics?from=x", nil)
	if err != nil {
		t.Fatal(err)
	}
	req.AddCookie(cookies[0])
	if resp, err = client.Do(req); err != nil {
		t.Fatal(err)
	}
	resp.Body.Close()
	if resp.StatusCode == http.StatusForbidden {
		t.Errorf("with the cookie: %d", resp.StatusCode)
	}
}
