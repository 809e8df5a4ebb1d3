package console

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"kvorum/admin"
	"kvorum/broker/kvorumtest"
)

// startSecured starts a cluster in which boss is a super user and anna has no permissions, and a console that requires login.
func startSecured(t *testing.T, more ...kvorumtest.Option) *httptest.Server {
	t.Helper()
	const users = `PlainLoginModule required username="node" password="n" user_node="n" user_boss="b" user_anna="a";`
	brokers := kvorumtest.Start(t, append(more, kvorumtest.Property("listener.security.protocol.map", "PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT"),
		kvorumtest.Property("sasl.enabled.mechanisms", "PLAIN"), kvorumtest.Property("sasl.mechanism.inter.broker.protocol", "PLAIN"),
		kvorumtest.Property("sasl.mechanism.controller.protocol", "PLAIN"),
		kvorumtest.Property("listener.name.plaintext.plain.sasl.jaas.config", users),
		kvorumtest.Property("listener.name.controller.plain.sasl.jaas.config", users),
		kvorumtest.Property("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
		kvorumtest.Property("super.users", "User:node;User:boss"))...)
	s := httptest.NewServer(New(Options{Access: admin.Access{Brokers: []string{brokers}, Timeout: 10 * time.Second}, Login: []string{"PLAIN"},
		AllowChanges: true}))
	t.Cleanup(s.Close)
	return s
}

func TestUserPermissionsApply(t *testing.T) {
	t.Parallel()
	s := startSecured(t)
	by := func(user, password string) func(*http.Request) {
		return func(r *http.Request) { r.SetBasicAuth(user, password) }
	}
	for _, try := range []struct {
		user, password string
		want           int
	}{{"boss", "wrong", http.StatusForbidden}, {"anna", "a", http.StatusForbidden}, {"boss", "b", http.StatusOK}} {
		status, text := post(t, s, "/api/v1/topics", url.Values{"name": {"orders"}}, by(try.user, try.password))
		if status != try.want {
			t.Errorf("%s creates a topic with password %s: got status %d, want %d: %s", try.user, try.password, status, try.want, text)
		}
	}
	for _, path := range []string{"/quorum", "/deleted", "/quorum/changes", "/quorum/diff"} {
		for user, want := range map[string]int{"anna": http.StatusForbidden, "boss": http.StatusOK} {
			if status, text := request(t, s, "/api/v1"+path, by(user, user[:1])); status != want {
				t.Errorf("%s requests %s: got status %d, want %d: %s", user, path, status, want, text)
			}
		}
	}
	if status, text := post(t, s, "/topics", url.Values{"name": {"orders"}}, by("boss", "b")); status != http.StatusForbidden {
		t.Errorf("basic authentication on an HTML route: %d %s", status, text)
	}
}

func TestLogin(t *testing.T) {
	t.Parallel()
	s := startSecured(t)
	anonymous := func(*http.Request) {}
	if status, page := get(t, s, "/topics", ""); status != http.StatusForbidden || !strings.Contains(page, `type="password"`) {
		t.Fatalf("%d %s", status, page)
	}
	wrong := url.Values{"user": {"boss"}, "password": {"x"}}
	if status, page := post(t, s, "/login", wrong, anonymous); status != http.StatusForbidden || !strings.Contains(page, "alert") {
		t.Errorf("a wrong password: %d %s", status, page)
	}
	client := *s.Client()
	client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	resp, err := client.PostForm(s.URL+"/login", url.Values{"user": {"boss"}, "password": {"b"}})
	if err != nil {
		t.Fatal(err)
	}
	resp.Body.Close()
	if resp.StatusCode != http.StatusSeeOther || len(resp.Cookies()) != 1 || resp.Cookies()[0].SameSite != http.SameSiteStrictMode {
		t.Fatalf("%d %v", resp.StatusCode, resp.Cookies())
	}
	logged := func(r *http.Request) { r.AddCookie(resp.Cookies()[0]) }
	page := func(want int) string {
		t.Helper()
		status, text := post(t, s, "/topics", url.Values{"name": {"x"}}, logged) // without the form token
		if status != want {
			t.Fatalf("%d %s", status, text)
		}
		return text
	}
	text := page(http.StatusForbidden)
	if !strings.Contains(text, "boss") {
		t.Fatalf("the page does not show the user name: %s", text)
	}
	_, form, _ := strings.Cut(text, `name="form" value="`)
	form, _, _ = strings.Cut(form, `"`)
	if status, text := post(t, s, "/logout", url.Values{"form": {form}}, logged); status != http.StatusSeeOther {
		t.Errorf("log out: %d %s", status, text)
	}
	if text := page(http.StatusForbidden); !strings.Contains(text, `type="password"`) {
		t.Errorf("after the logout: %s", text)
	}
}

// TestLoginInTwoTabs checks that the latest login wins if two tabs show the form.
func TestLoginInTwoTabs(t *testing.T) {
	t.Parallel()
	s := startSecured(t)
	v := newBrowser(t, s)
	for _, user := range []string{"boss", "anna"} {
		before := v.Jar.Cookies(v.at(""))
		if _, page := v.request(http.MethodPost, v.console+loginPath, url.Values{"user": {user}, "password": {user[:1]}}); !strings.Contains(page, "<span>"+user) {
			t.Errorf("%s logs in: %s", user, page)
		}
		if _, page := v.request(http.MethodGet, v.console+loginPath, nil); !strings.Contains(page, "<span>"+user) {
			t.Errorf("%s reloads the login page: %s", user, page)
		}
		if len(before) == 0 {
			continue
		}
		other := newBrowser(t, s)
		other.Jar.SetCookies(v.at(""), before)
		if _, page := other.request(http.MethodGet, v.console, nil); !strings.Contains(page, `type="password"`) {
			t.Errorf("the previous session is still valid: %s", page)
		}
	}
}

// failingCredential is a credential that cannot currently be renewed.
type failingCredential struct{ ended, wasRejected bool }

func (*failingCredential) renew(context.Context, time.Time) error {
	return errors.New("the provider is unavailable")
}
func (l *failingCredential) end(context.Context) { l.ended = true }
func (l *failingCredential) rejected(time.Time)  { l.wasRejected = true }

// TestUnrenewableSession checks that a session that cannot be renewed serves no pages, but can log out.
func TestUnrenewableSession(t *testing.T) {
	t.Parallel()
	c, credential := startSecured(t).Config.Handler.(*Console), &failingCredential{}
	wrong, err := c.passwordSession("PLAIN", "anna", "wrong")
	if err != nil {
		t.Fatal(err)
	}
	wrong.credential = credential
	s := c.sessions.begin(wrong, time.Now())
	request := func(method, path string, form url.Values) (int, string) {
		r := httptest.NewRequestWithContext(t.Context(), method, path, strings.NewReader(form.Encode()))
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		r.RemoteAddr = "127.0.0.1:1"
		r.AddCookie(&http.Cookie{Name: c.cookie, Value: s.secret})
		w := httptest.NewRecorder()
		c.ServeHTTP(w, r)
		return w.Code, w.Body.String()
	}
	if status, page := request(http.MethodGet, "/topics", nil); status != http.StatusBadGateway || !strings.Contains(page, "the provider is unavailable") {
		t.Errorf("page load: %d %s", status, page)
	}
	r := httptest.NewRequestWithContext(s.in(t.Context()), http.MethodGet, "/topics", nil)
	if seen := c.render(r, pages[0]); !strings.Contains(string(seen.event), "the provider is unavailable") {
		t.Errorf("page refresh: %s", seen.event)
	}
	if _, _, err := c.load(r, pages[0]); err == nil || !credential.wasRejected {
		t.Errorf("the credential was not marked as rejected: %v", err)
	}
	if status, page := request(http.MethodPost, logoutPath, url.Values{"form": {s.formToken()}}); status != http.StatusSeeOther || !credential.ended {
		t.Errorf("log out: %d %s", status, page)
	}
}

// TestUserCannotEvictOtherSessions checks that a user who logs in too often loses only their own sessions.
func TestUserCannotEvictOtherSessions(t *testing.T) {
	all, now := sessions{byName: map[string]*session{}}, time.UnixMilli(0)
	anna := all.begin(session{user: "anna"}, now)
	for range maxSessions {
		all.begin(session{user: "bert"}, now.Add(time.Second))
	}
	if all.find(anna.secret, false, now) == nil || len(all.byName) != 1+maxSessionsPerUser {
		t.Errorf("got %d sessions", len(all.byName))
	}
}

func TestSessionsExpire(t *testing.T) {
	all, now := sessions{byName: map[string]*session{}}, time.UnixMilli(0)
	first := all.begin(session{user: "anna"}, now)
	for i := range maxSessions {
		all.begin(session{user: fmt.Sprint(i)}, now.Add(time.Second))
	}
	if all.find(first.secret, false, now) != nil || len(all.byName) != maxSessions {
		t.Errorf("got %d sessions", len(all.byName))
	}
	s := all.begin(session{user: "bert"}, now)
	for range int(sessionLife/sessionIdle) * 2 {
		if all.find(s.secret, false, now) != s {
			t.Fatalf("an active session expired after %v", now.Sub(s.began))
		}
		if now = now.Add(sessionIdle / 2); now.Sub(s.began) >= sessionLife {
			break
		}
	}
	if all.find(s.secret, false, now) != nil {
		t.Errorf("the session is still valid after %v", now.Sub(s.began))
	}
	if s = all.begin(session{user: "cleo"}, time.Now()); strings.Contains(fmt.Sprint(s.began, s.used), "m=") {
		t.Error("session times use the monotonic clock, which stops while the machine is suspended")
	}
	all.end(s)
	s = all.begin(session{user: "carl"}, now)
	all.find(s.secret, true, now.Add(sessionIdle-1)) // automatic refresh of an unattended tab
	if all.find(s.secret, false, now.Add(sessionIdle)) != nil || len(all.byName) != 0 {
		t.Errorf("idle sessions did not expire: %d remain", len(all.byName))
	}
}
