package console

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
)

// lists sorts, filters and pages the topic and group lists, and deletes a group.
func (s *shop) lists(t *testing.T, b *chromium, address string) {
	// One group more than fits on a page. Only the last one, which has a hostile name, has lag.
	const batch = "batch-"
	var names []string
	for i := range 50 {
		names = append(names, fmt.Sprintf("%s%02d", batch, i))
	}
	last := batch + "z" + markup
	names = append(names, last)
	for _, name := range names {
		topic := "invoices"
		if name == last {
			topic = "payments"
		}
		var offsets kadm.Offsets
		offsets.AddOffset(topic, 0, 0, -1)
		if err := s.admin.CommitAllOffsets(s.ctx, name, offsets); err != nil {
			t.Fatal(err)
		}
	}
	defer func() {
		if _, err := s.admin.DeleteGroups(s.ctx, names...); err != nil {
			t.Error(err)
		}
	}()
	p := b.tab(t)
	host := p.enter(address)

	p.visit(host + "topics")
	p.expectFirstRow("customers")
	p.text(`document.querySelector("[name=internal]").click(), ""`)
	p.clickText("Search")
	p.expectFirstRow("__")

	p.visit(host + "groups?q=" + batch)
	p.clickText("Next")
	p.expectFirstRow(last)
	p.clickText("Lag")
	p.expectFirstRow(last)
	p.clickText("payments")
	p.clickText(last)
	p.drawsLagChart()
	p.clickText("Reset or delete")
	p.clickText("Delete this group")
	p.clickText("Cancel")
	p.clickText("Reset or delete")
	p.clickText("Delete this group")
	p.shows("offset of payments-0")
	p.clickText("Delete group")
	if text := p.text("document.querySelector('main').textContent"); p.text("location.pathname") != "/groups" || strings.Contains(text, last) {
		t.Errorf("after the deletion, %s shows %s", p.text("location.href"), text)
	}
	if groups, err := s.admin.ListGroups(s.ctx); err != nil || groups[last].Group != "" {
		t.Errorf("the group was not deleted: %v", err)
	}
	p.checkNoErrors(host)
}

// clickText clicks the link or button with the given text, and waits for the next page.
func (p *tab) clickText(text string) {
	p.Helper()
	p.awaitLoad(func() {
		p.text(`[...document.querySelectorAll("main a, main button")].find(e => e.textContent === ` + strconv.Quote(text) + `).click(), ""`)
	})
}

func (p *tab) expectFirstRow(prefix string) {
	p.Helper()
	if text := p.text(`document.querySelector("tbody tr").textContent`); !strings.HasPrefix(text, prefix) {
		p.Errorf("%s starts with the row %q, want %q", p.text("location.href"), text, prefix)
	}
}

// drawsLagChart checks that the page of a group can draw its history and labels a lower bound. It injects the samples, because collecting two real
// ones would take a minute.
func (p *tab) drawsLagChart() {
	p.Helper()
	got := p.text(`(async () => {
		const samples = [{time_ms: 60000, lag: 5}, {time_ms: 120000, lag: 7, lag_incomplete: true}], realFetch = window.fetch;
		window.fetch = async (url, init) => url === "history?since=0" ? new Response(JSON.stringify({samples})) : realFetch(url, init);
		const main = document.getElementById("main");
		main.insertAdjacentHTML("beforeend", '<section class="charts" data-source="history" data-newest="120000">' +
			'<fieldset hidden><input type="radio" value="6"><button></button></fieldset>' +
			'<figure data-field="lag" data-unit="records"><figcaption>Lag</figcaption><div class="plot"></div></figure></section>');
		const plot = main.querySelector(".plot");
		const drawn = new Promise(done => new MutationObserver(() => plot.querySelector("output") && done()).observe(plot, {childList: true}));
		document.dispatchEvent(new Event("htmx:after:swap"));
		await drawn;
		await new Promise(requestAnimationFrame);
		plot.dispatchEvent(new KeyboardEvent("keydown", {key: "End"}));
		await new Promise(requestAnimationFrame);
		return plot.querySelector("output").textContent;
	})()`)
	if got != "00:02 UTC: at least 7 records" {
		p.Errorf("at the incomplete sample, the chart shows %q", got)
	}
}
