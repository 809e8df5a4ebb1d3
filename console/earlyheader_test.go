package console

import (
	"bufio"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin"
	"kvorum/broker/kvorumtest"
	"kvorum/console/markup"
	"kvorum/console/web"
)

func TestSlowPageSendsHeaderEarly(t *testing.T) {
	t.Parallel()
	c, _ := openShared(t)
	seen := make(chan struct{})
	slow := web.PageOf(web.Page{Under: "Topics", Title: web.Named("Slow")}, func(*web.Request) (string, error) {
		<-seen
		return xssPayload, nil
	}, func(_ *web.Request, text string) markup.Part { return markup.El("p", markup.Text(text)) })
	show := c.html(slow)
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { show(w, r.WithContext(c.tokenSession().in(r.Context()))) }))
	defer s.Close()
	resp, err := s.Client().Get(s.URL + "/slow")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body := bufio.NewReader(resp.Body)
	head := ""
	for !strings.Contains(head, "Loading") { // This hangs if nothing is sent before the page has loaded.
		part, err := body.ReadString('>')
		if head += part; err != nil {
			t.Fatalf("%v after %s", err, head)
		}
	}
	close(seen)
	rest, err := io.ReadAll(body)
	page := head + string(rest)
	if err != nil || !strings.Contains(page, "alert(1)") || scripts(t, page) != baseScripts || strings.Count(page, "</main></body></html>") != 1 {
		t.Errorf("%v: %s", err, page)
	}
}

func TestClusterPageShowsFiguresWhileHealthIsPending(t *testing.T) {
	t.Parallel()
	cluster := kvorumtest.StartCluster(t, 1)
	stalled := cluster.Inject(kvorumtest.Fault{Requests: []kmsg.Key{kmsg.ListPartitionReassignments}, Delay: time.Hour}) // Only the health check sends it.
	c := New(Options{Access: admin.Access{Brokers: []string{cluster.Bootstrap}, Timeout: time.Minute}})
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { c.serve(w, r, c.tokenSession()) }))
	defer s.Close()
	resp, err := s.Client().Get(s.URL)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body, partial := bufio.NewReader(resp.Body), ""
	for !strings.Contains(partial, "</table>") {
		part, err := body.ReadString('>')
		if partial += part; err != nil {
			t.Fatalf("%v after %s", err, partial)
		}
	}
	if !strings.Contains(partial, "1 of 1") || !strings.Contains(partial, "health check is still running") || strings.Contains(partial, "healthy") {
		t.Errorf("while the health check is pending, the page is %s", partial)
	}
	stalled.Remove()
	if rest, err := io.ReadAll(body); err != nil || !strings.Contains(string(rest), ">healthy<") || !strings.Contains(string(rest), "1 of 1") {
		t.Errorf("%v: the page ends with %s", err, rest)
	}
}

func TestExpensivePagesRefreshLessOften(t *testing.T) {
	for took, want := range map[time.Duration]time.Duration{time.Millisecond: 5 * time.Second, 4 * time.Second: 2 * time.Minute} {
		if got := refreshDelay(took); got != want {
			t.Errorf("load time %v: got refresh delay %v, want %v", took, got, want)
		}
	}
}
