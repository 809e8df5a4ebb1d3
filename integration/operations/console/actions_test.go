//go:build processes

package console

import (
	"strconv"
	"strings"
	"testing"

	"kvorum/integration/kit/loopback"
	"kvorum/internal/testkit/testoauth"
)

// confirm checks that the preview of an action contains each of the given texts, and then applies the action.
func (p *tab) confirm(texts ...string) {
	p.Helper()
	for _, text := range texts {
		if page := p.text("document.querySelector('main').innerText"); !strings.Contains(page, text) {
			p.Errorf("the preview does not contain %q: %s", text, page)
		}
	}
	p.follow("main form button")
}

// actions performs every console action using only the keyboard, and checks each result.
func (p *tab) actions(host string) {
	p.Helper()
	p.visit(host + "topics")
	p.follow("main a[href='/create-topic']")
	p.fill("[name=name]", "returns")
	p.fill("[name=partitions]", "2")
	p.follow("form[action='/topics'] button")
	p.confirm("returns", "2")
	p.shows("Topic history")

	p.follow("a[href$='/change']")
	p.fill("[name='config.retention.ms']", markup)
	p.follow("form[action$=configure] button")
	p.holds(`document.querySelector("[aria-invalid]").value === ` + strconv.Quote(markup)) // The rejected value is retained as text.
	p.expectError("400 (Bad Request)")
	p.set("config.retention.ms", "1 d")
	p.follow("form[action$=configure] button")
	p.confirm("retention.ms", "86400000")
	p.shows("86400000")

	p.visit(host + "topics/returns/records")
	p.focus("main summary")
	p.press(enterKey)
	p.fill("[name=key]", markup)
	p.fill("[name=value]", markup)
	p.follow("form[action$=produce] button")
	p.confirm(markup)
	p.shows(markup)

	p.visit(host + "topics/returns/change")
	p.follow("form[action$=delete] button")
	p.confirm("2 partitions and their records")
	p.shows("returns")
	p.follow("form[action$=restore] button")
	p.confirm("returns")
	p.shows("Topic history")

	p.visit(host + "groups/" + group + "/seek")
	p.fill("[name=to]", "+1")
	p.follow("form[action$=seek] button")
	p.confirm("payments-0", "1")
	p.shows("payments")
}

// login logs in as a cluster user and checks that the console shows only the topics that the user can access.
func (s *shop) login(t *testing.T, b *chromium) {
	host := byName(s.console("--login=SCRAM-SHA-512"))
	p := b.tab(t)
	p.visit(host)
	p.auditPage("/login")
	p.fill("[name=user]", anna)
	p.fill("[name=password]", "not-hers")
	p.follow("main button")
	p.shows("assword")
	p.expectError("403 (Forbidden)")
	p.fill("[name=user]", anna)
	p.fill("[name=password]", annasPassword)
	p.follow("main button")
	p.visit(host + "topics")
	p.shows("orders")
	if text := p.text("document.body.innerText"); strings.Contains(text, "invoices") || !strings.Contains(text, anna) {
		t.Errorf("want anna's name and no unauthorized topic on the page, got: %s", text)
	}
	p.follow("header button")
	p.shows("Log in")
	p.expectError("403 (Forbidden)")
}

// oauthLogin logs in through an OAuth provider on another site, which redirects the browser back with an authorization code. The console is
// behind nginx, with TLS and a path prefix.
func (s *shop) oauthLogin(t *testing.T, b *chromium) {
	backend := loopback.Address(t)
	host := s.consoleAt(backend, "--oauth-issuer="+s.provider.URL, "--oauth-client="+testoauth.Console, "--oauth-parameter=audience=kafka",
		"--public-url="+startNginx(t, backend))
	p := b.tab(t)
	p.acceptTestCertificates()
	p.visit(host + "groups?q=a%26b")
	p.auditPage("/login with OAuth")
	p.follow("main a")
	if at := p.text("location.href"); !strings.Contains(at, "audience=kafka") {
		t.Errorf("the authorization request has no audience: %s", at)
	}
	p.fill("[name=user]", anna)
	p.follow("button")
	p.awaitURL(host + "groups?q=a%26b") // The browser must send the console's cookies although the redirect came from another site.
	p.checkProxiedCookies()
	p.visit(host + "topics")
	p.shows("orders")
	if text := p.text("document.body.innerText"); strings.Contains(text, "invoices") || !strings.Contains(text, anna) {
		t.Errorf("want anna's name and no unauthorized topic on the page, got: %s", text)
	}
	p.expectError("403 (Forbidden)")
	p.checkNoErrors(host, s.provider.URL)
	p.follow("header button")
	p.shows("Log in with")
}
