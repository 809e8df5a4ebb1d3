//go:build processes

package console

import "strings"

// shell tests what all pages share: the navigation on a phone, sorting, error pages and the Cancel button.
func (p *tab) shell(address string) {
	host := p.enter(address)
	if text := p.text("document.querySelector('header').innerText"); strings.Contains(text, "Migration") || !strings.Contains(text, "Transactions") {
		p.Errorf("want a navigation without Migration, got: %s", text)
	}
	for _, key := range []map[string]any{tabKey, enterKey, tabKey} { // The first link skips the navigation.
		p.press(key)
	}
	if p.text("String(document.getElementById('main').contains(document.activeElement))") != "true" {
		p.Errorf("the skip link moved the focus to %s", p.text("document.activeElement.outerHTML"))
	}
	for _, want := range []string{"1", "3"} {
		p.follow("th a[href*='brokers.sort'][href$=broker]")
		if first := p.text("document.querySelector('tbody th').textContent"); first != want {
			p.Errorf("the first broker is %s, want %s", first, want)
		}
	}

	p.size(360, 800)
	if p.text("String(document.querySelector('header nav').checkVisibility())") != "false" {
		p.Error("the navigation is not collapsed on a phone")
	}
	p.visit(host + "quorum")
	var tallest float64
	if p.value("Math.max(...[...document.querySelectorAll('tr')].map(row => row.offsetHeight))", &tallest); tallest > 60 {
		p.Errorf("a table row is %v pixels high on a phone", tallest)
	}
	p.focus("button.menu")
	p.press(enterKey)
	p.follow("header a[href='/topics']")
	p.awaitURL(host + "topics")
	p.size(1200, 800)

	p.visit(host + "nowhere")
	p.expectError("404 (Not Found)")
	p.auditPage("/nowhere")
	p.follow(".failure a")
	p.awaitURL(host)

	p.visit(host + "topics/invoices/change")
	p.follow("form[action$=delete] button")
	p.auditPage("/preview")
	if p.text("document.querySelector('form.confirm button').className") != "destructive" {
		p.Error("the button that deletes a topic does not look destructive")
	}
	p.follow("form.confirm a")
	p.visit(host + "topics/invoices")
	p.shows("leader")

	p.visit(host + "groups/" + group + "/seek")
	p.fill("[name=to]", "never")
	p.follow("form[action$=seek] button")
	p.expectError("400 (Bad Request)")
	p.auditPage("/rejected")
	p.follow("[data-back]")
	if typed := p.text("document.querySelector('[name=to]').value"); typed != "never" {
		p.Errorf("after Go back, the form has %q", typed)
	}
	p.checkNoErrors(host)
}
