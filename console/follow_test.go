package console

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"kvorum/admin"
	"kvorum/console/markup"
	"kvorum/console/web"
	"kvorum/internal/bounded/httplimit"
)

// events reads the events of a stream.
type events struct {
	*testing.T
	from *bufio.Reader
}

// follow opens the update stream of a page. lastEventID identifies the browser's content, and is "" for a freshly loaded page.
func follow(t *testing.T, s *httptest.Server, lastEventID string) events {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, s.URL, nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Accept", eventStream)
	if lastEventID != "" {
		req.Header.Set("Last-Event-ID", lastEventID)
	}
	resp, err := s.Client().Do(req)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { resp.Body.Close() })
	if kind := resp.Header.Get("Content-Type"); kind != eventStream {
		t.Fatalf("%d, %s", resp.StatusCode, kind)
	}
	return events{t, bufio.NewReader(resp.Body)}
}

// next returns the next event, skipping heartbeats.
func (e events) next() (event, id, data string) {
	e.Helper()
	for {
		line, err := e.from.ReadString('\n')
		if err != nil {
			e.Fatal(err)
		}
		name, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), ": ")
		switch {
		case name == "event":
			event = value
		case name == "id":
			id = value
		case name == "data":
			data = value
		case name == "" && event != "":
			return event, id, data
		}
	}
}

// served serves one page of a console with the token session.
func served(t *testing.T, c *Console, p *web.Page) *httptest.Server {
	t.Helper()
	show := c.html(p)
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { show(w, r.WithContext(c.tokenSession().in(r.Context()))) }))
	t.Cleanup(s.Close)
	return s
}

// TestOpenPagesReceiveUpdates checks that one refresh updates all tabs, and that no tab receives content that it already has.
func TestOpenPagesReceiveUpdates(t *testing.T) {
	t.Parallel()
	c, _ := openShared(t)
	var loads, value atomic.Int64
	s := served(t, c, web.PageOf(web.Page{Under: "Topics", Live: web.Always, Title: web.Named("Numbers")}, func(*web.Request) (int64, error) {
		loads.Add(1)
		return value.Load(), nil
	}, func(_ *web.Request, n int64) markup.Part {
		return markup.Text(fmt.Sprint("value ", n, "\r\n\nevent: page"))
	}))
	start := time.Now()
	tabs := []events{follow(t, s, "-"), follow(t, s, "-"), follow(t, s, "-")}
	lastEventID := ""
	for _, tab := range tabs {
		event, id, data := tab.next()
		if lastEventID = id; event != "page" || id == "" || !strings.Contains(data, "<h1>Numbers</h1></div>value 0") {
			t.Errorf("%s %s %s", event, id, data)
		}
	}
	if event, _, _ := follow(t, s, lastEventID).next(); event != "current" {
		t.Errorf("up-to-date reconnect: got event %s, want current", event)
	}
	tabs = append(tabs, follow(t, s, ""))
	value.Store(1)
	for _, tab := range tabs {
		event, id, data := tab.next()
		if id == lastEventID && time.Since(start) > refreshInterval { // On a busy machine, a refresh ran before the change.
			event, id, data = tab.next()
		}
		if event != "page" || id == lastEventID || !strings.Contains(data, "value 1") {
			t.Errorf("%s %s %s", event, id, data)
		}
	}
	if n, maximum := loads.Load(), 2+int64(time.Since(start)/refreshInterval); n < 2 || n > maximum {
		t.Errorf("got %d loads, want 2 to %d", n, maximum)
	}
	c.livePages.end()
	for _, tab := range tabs {
		if rest, err := tab.from.ReadString(0); strings.Contains(rest, "event") {
			t.Errorf("got an event after shutdown: %s, %v", rest, err)
		}
	}
}

func TestUnreachableClusterSendsFailureEvent(t *testing.T) {
	c := New(Options{Access: admin.Access{Brokers: []string{"127.0.0.1:1"}, Timeout: time.Second}})
	s := served(t, c,
		web.PageOf(web.Page{Live: web.Always, Title: web.Named("")}, func(*web.Request) (int, error) { return 0, nil },
			func(*web.Request, int) markup.Part {
				return nil
			}))
	if event, _, data := follow(t, s, "-").next(); event != "failure" || !strings.Contains(data, "127.0.0.1:1") {
		t.Errorf("%s %s", event, data)
	}
}

func TestNoUpdatesAfterLogout(t *testing.T) {
	c := New(Options{Access: admin.Access{Brokers: []string{"127.0.0.1:1"}, Timeout: time.Second}, Login: []string{"PLAIN"}})
	p := web.PageOf(web.Page{Live: web.Always, Title: web.Named("")}, func(*web.Request) (int, error) { return 0, nil },
		func(*web.Request, int) markup.Part {
			return nil
		})
	if text, err := follow(t, served(t, c, p), "-").from.ReadString(0); strings.Contains(text, "event") {
		t.Errorf("%s, %v", text, err)
	}
}

// TestReconnectRefreshesImmediately checks that a reconnecting tab does not wait. Its content may be stale, even if another tab just loaded the page.
func TestReconnectRefreshesImmediately(t *testing.T) {
	all, now := newLivePages(), time.UnixMilli(0)
	if s, _ := all.join("page", false, now, time.Minute); !all.now(s).due.After(now) {
		t.Error("a freshly loaded page is refreshed immediately")
	}
	if s, _ := all.join("page", true, now, time.Minute); all.now(s).due.After(now) {
		t.Errorf("got a refresh after %v, want an immediate one", all.now(s).due.Sub(now))
	}
}

func TestOpenPagesAreBounded(t *testing.T) {
	all, now := newLivePages(), time.UnixMilli(0)
	last, _ := all.join("last", false, now, time.Minute)
	for i := range maxFollowers - 1 {
		s, _ := all.join(fmt.Sprint(i), false, now, time.Minute)
		defer all.leave(s)
	}
	all.leave(last)
	if again, _ := all.join("one more", true, now, time.Minute); again == nil || len(all.byPage) != maxFollowers {
		t.Errorf("got %d retained pages", len(all.byPage))
	}
}

func TestOpenPagesYieldToAnotherUser(t *testing.T) {
	c := New(Options{})
	s := served(t, c, web.PageOf(web.Page{Live: web.Always, Title: web.Named("")}, func(*web.Request) (int, error) { return 0, nil },
		func(*web.Request, int) markup.Part { return nil }))
	oldest := follow(t, s, "")
	for range maxFollowers - 1 {
		follow(t, s, "")
	}
	if status, text := request(t, s, "/", func(r *http.Request) { r.Header.Set("Accept", eventStream) }); status != http.StatusServiceUnavailable {
		t.Errorf("one page too many: %d %s", status, text)
	}
	if c.followers.Admit(httplimit.OwnerOf("bert", ""), func() {}) == nil {
		t.Fatal("another user's page was rejected")
	}
	if _, err := io.Copy(io.Discard, oldest.from); err != nil {
		t.Errorf("the evicted stream did not end cleanly: %v", err)
	}
}
