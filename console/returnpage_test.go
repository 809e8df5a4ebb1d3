package console

import (
	"html"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"kvorum/internal/testkit/testoauth"
)

func TestLoginReturnsOnlyToLocalPages(t *testing.T) {
	for _, page := range []string{"/", "/?a=b", "/topics/a.b/records?q=a+b%26&filter=\\d//", "/groups/a%2F%2Fb%5C%FF"} {
		if got := localPage(page); got != page {
			t.Errorf("%q became %q", page, got)
		}
	}
	long := strings.Repeat("a", maxReturnBytes)
	for _, target := range []string{
		"", "topics", "?a", "https://other.example/", "//other.example", `/\other.example`, "/\t/other.example", "/%2Fother.example", "/.//other.example",
		"javascript:x", "/../other", "/a/%2e%2E/.%2e/other", "/..#", "/%", "/a\r\nb", "/login/provider", "/./login", "/logout", "/api/v1/topics", "/" + long,
	} {
		if got := localPage(target); got != "/" {
			t.Errorf("%q became %q", target, got)
		}
	}
	if got := localPage("/topics?q=" + long); got != "/topics" {
		t.Errorf("a page with a long query became %q", got)
	}
}

// loginLink returns the target of the first login button or form on a page.
func (v *browser) loginLink(page string) string {
	v.Helper()
	match := regexp.MustCompile(`(?:href|action)="(/login[^"]*)"`).FindStringSubmatch(page)
	if match == nil {
		v.Fatalf("not a login page: %s", page)
	}
	return v.console + html.UnescapeString(match[1])
}

func TestPasswordLoginReturnsToTheRequestedPage(t *testing.T) {
	t.Parallel()
	v := newBrowser(t, startSecured(t))
	want := v.console + "/topics?q=a%26b&sort=-size"
	_, page := v.request(http.MethodGet, want, nil)
	for _, password := range []string{"wrong", "b"} {
		_, page = v.request(http.MethodPost, v.loginLink(page), url.Values{"user": {"boss"}, "password": {password}})
	}
	if got, _, _ := strings.Cut(page, "\n"); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestSingleSignOnReturnsEachTabToItsPage(t *testing.T) {
	t.Parallel()
	v := newBrowser(t, startOAuth(t, testoauth.New(t, time.Hour)))
	toProvider := func(link string) string {
		_, form := v.request(http.MethodGet, link, nil)
		at, _, _ := strings.Cut(form, "\n")
		return at
	}
	tabs := map[string]string{"/": toProvider(v.console + providerPath + "?next=//other.example")}
	for _, route := range []string{"/topics?q=a.b", "/groups/a%2Fb"} {
		_, page := v.request(http.MethodGet, v.console+route, nil)
		_, denied := v.request(http.MethodPost, toProvider(v.loginLink(page)), url.Values{"user": {""}})
		tabs[route] = toProvider(v.loginLink(denied))
	}
	for route, at := range tabs {
		resp, err := v.PostForm(at, url.Values{"user": {"boss"}})
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		if got := resp.Header.Get("Refresh"); got != "0; url="+route {
			t.Errorf("got Refresh %q, want the page %s", got, route)
		}
	}

	var pending []string
	for range maxFlows {
		pending = append(pending, toProvider(withReturnPage(v.console+providerPath, "/"+strings.Repeat("a", maxReturnBytes-1))))
	}
	for _, cookie := range v.Jar.Cookies(v.at(callbackPath)) {
		if len(cookie.Value) > maxFlowCookieBytes {
			t.Errorf("cookie %s has %d bytes", cookie.Name, len(cookie.Value))
		}
	}
	if status, page := v.request(http.MethodPost, pending[0], url.Values{"user": {"boss"}}); status != http.StatusOK {
		t.Errorf("the oldest of several logins with long URLs: %d %s", status, page)
	}
}
