package console

import (
	"context"
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"kvorum/admin"
	"kvorum/admin/undelete"
	"kvorum/console/web"
)

func post(t *testing.T, s *httptest.Server, path string, form url.Values, with func(*http.Request)) (int, string) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, s.URL+path, strings.NewReader(form.Encode()))
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	with(req)
	client := *s.Client()
	client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	resp, err := client.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(body) + resp.Header.Get("Location")
}

// apiClient posts forms to the JSON API.
type apiClient struct {
	*testing.T
	c *Console
	s *httptest.Server
}

func (p *apiClient) post(path string, form url.Values) (int, web.Plan, string) {
	p.Helper()
	status, text := post(p.T, p.s, "/api/v1"+path, form, func(r *http.Request) { r.Header.Set("Authorization", "Bearer "+p.c.Token()) })
	var response web.Plan
	if err := json.Unmarshal([]byte(text), &response); err != nil {
		p.Fatalf("%s: %d %s", path, status, text)
	}
	return status, response, text
}

// do previews an action, then confirms it with the plan's ID.
func (p *apiClient) do(path string, form url.Values) web.Plan {
	p.Helper()
	status, shown, text := p.post(path, form)
	if status != http.StatusOK || shown.Done || len(shown.Steps) == 0 {
		p.Fatalf("%s: %d %s", path, status, text)
	}
	form = maps.Clone(form)
	form.Set("plan", shown.ID)
	for name, value := range shown.Fields {
		form.Set(name, value)
	}
	status, done, text := p.post(path, form)
	if status != http.StatusOK || !done.Done {
		p.Fatalf("%s: %d %s", path, status, text)
	}
	return shown
}

func TestActions(t *testing.T) {
	t.Parallel()
	c, s := open(t)
	p := &apiClient{t, c, s}
	// A broker may apply a change slightly later than the controllers.
	shows := func(path string, want int, holds string) (text string) {
		t.Helper()
		for ctx, end := context.WithTimeout(t.Context(), time.Minute); ; {
			status, text := get(t, s, "/api/v1"+path, c.Token())
			if status == want && strings.Contains(text, holds) {
				end()
				return text
			}
			if ctx.Err() != nil {
				end()
				t.Fatalf("%s: got status %d, want a response containing %s: %s", path, status, holds, text)
			}
		}
	}
	holds := func(path, want string) {
		t.Helper()
		shows(path, http.StatusOK, want)
	}
	p.do("/topics", url.Values{"name": {"fruit"}, "partitions": {"2"}, "configs": {"retention.ms=5000\nsegment.ms=9000\n"}})
	changed := p.do("/topics/fruit/configure", url.Values{"configs": {"retention.ms=6000"}, "partitions": {"3"}})
	if len(changed.Steps) != 3 || *changed.Steps[0].Before != "5000" || *changed.Steps[0].After != "6000" || changed.Steps[1].After != nil {
		t.Errorf("%+v", changed.Steps)
	}
	holds("/topics/fruit", `"configs":{"retention.ms":"6000"}`)
	holds("/topics/fruit", `"partition":2`)
	if more := p.do("/topics/fruit/configure", url.Values{"partitions": {"4"}}); len(more.Steps) != 1 {
		t.Errorf("adding a partition also changed configs: %+v", more.Steps)
	}
	p.do("/topics/fruit/produce", url.Values{"key": {"k"}, "value": {xssPayload}, "headers": {"h=1"}, "partition": {"1"}})
	holds("/topics/fruit/records", `"partition":1,"offset":0`)
	p.do("/groups/eaters/seek", url.Values{"to": {"end"}, "topics": {"fruit"}})
	holds("/groups/eaters", `"committed":1`)

	if deletion := p.do("/topics/fruit/delete", url.Values{}); !strings.HasPrefix(deletion.Note, "This topic can be restored for ") {
		t.Errorf("got deletion note %q", deletion.Note)
	}
	shows("/topics/fruit", http.StatusNotFound, "")
	text := shows("/deleted", http.StatusOK, `"fruit"`)
	var deleted []undelete.DeletedTopic
	if err := json.Unmarshal([]byte(text), &deleted); err != nil || len(deleted) != 1 {
		t.Fatalf("%v: %s", err, text)
	}
	p.do("/deleted/"+deleted[0].ID.String()+"/restore", url.Values{"as": {"berries"}})
	holds("/topics/berries/records", `"partition":1,"offset":0`)
}

func TestStaleAndInvalidPlansAreRejected(t *testing.T) {
	t.Parallel()
	c, s := open(t)
	p := &apiClient{t, c, s}
	_, shown, _ := p.post("/topics/orders/configure", url.Values{"configs": {"retention.ms=7"}})
	p.do("/topics/orders/configure", url.Values{"configs": {"retention.ms=6"}})
	status, response, text := p.post("/topics/orders/configure", url.Values{"configs": {"retention.ms=7"}, "plan": {shown.ID}})
	if status != http.StatusConflict || response.Done {
		t.Errorf("confirming a stale plan: %d %s", status, text)
	}
	for path, form := range map[string]url.Values{
		"/topics":                  {"name": {"orders"}},
		"/topics/orders/configure": {"configs": {"no.such.config=1"}},
		"/topics/orders/produce":   {"partition": {"x"}},
		"/groups/g/seek":           {"to": {"nowhere"}},
	} {
		if status, _, text := p.post(path, form); status != http.StatusBadRequest || !strings.Contains(text, `"error"`) {
			t.Errorf("%s: %d %s", path, status, text)
		}
	}
}

// TestCrossSiteFormsAreRejected covers CSRF: a browser also sends its cookie with requests that other sites trigger.
func TestCrossSiteFormsAreRejected(t *testing.T) {
	t.Parallel()
	c, s := open(t)
	cookie := func(r *http.Request) { r.AddCookie(&http.Cookie{Name: c.cookie, Value: c.Token()}) }
	own := c.tokenSession().formToken()
	form := url.Values{"name": {"made"}, "form": {own}}
	if status, text := post(t, s, "/topics", form, func(*http.Request) {}); status != http.StatusForbidden {
		t.Errorf("without a login: %d %s", status, text)
	}
	if status, text := post(t, s, "/topics", url.Values{"name": {"made"}}, cookie); status != http.StatusForbidden || !strings.Contains(text, "form") {
		t.Errorf("without the form token: %d %s", status, text)
	}
	other := func(r *http.Request) { cookie(r); r.Header.Set("Sec-Fetch-Site", "cross-site") }
	if status, text := post(t, s, "/topics", form, other); status != http.StatusBadRequest {
		t.Errorf("from another site: %d %s", status, text)
	}
	status, text := post(t, s, "/topics", form, cookie)
	if status != http.StatusOK || !strings.Contains(text, "Create topic") || scripts(t, text) != baseScripts {
		t.Fatalf("%d %s", status, text)
	}
	_, id, _ := strings.Cut(text, `name="plan" value="`)
	id, _, _ = strings.Cut(id, `"`)
	form.Set("plan", id)
	if status, text = post(t, s, "/topics", form, cookie); status != http.StatusSeeOther || !strings.HasSuffix(text, "/topics/made") {
		t.Errorf("%d %s", status, text)
	}
}

func TestReadOnlyConsoleRejectsActions(t *testing.T) {
	c := New(Options{Access: admin.Access{Brokers: []string{"127.0.0.1:1"}, Timeout: time.Second}})
	s := httptest.NewServer(c)
	defer s.Close()
	for _, a := range actions {
		path := strings.NewReplacer("{topic}", "t", "{group}", "g", "{id}", "i", "{broker}", "1", "{acl}", "a", "{user}", "u", "{mirror}", "m").Replace(a.Path)
		if status, text := post(t, s, path, url.Values{"form": {c.tokenSession().formToken()}}, func(r *http.Request) {
			r.Header.Set("Authorization", "Bearer "+c.Token())
		}); status != http.StatusForbidden || !strings.Contains(text, "--read-only") {
			t.Errorf("%s: %d %s", path, status, text)
		}
	}
}
