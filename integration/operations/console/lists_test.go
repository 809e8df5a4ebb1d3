//go:build processes

package console

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"golang.org/x/sync/errgroup"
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
	var committing errgroup.Group
	for _, name := range names {
		topic := "invoices"
		if name == last {
			topic = "payments"
		}
		var offsets kadm.Offsets
		offsets.AddOffset(topic, 0, 0, -1)
		committing.Go(func() error { return s.admin.CommitAllOffsets(s.ctx, name, offsets) })
	}
	if err := committing.Wait(); err != nil {
		t.Fatal(err)
	}
	defer func() {
		if _, err := s.admin.DeleteGroups(s.ctx, names...); err != nil {
			t.Error(err)
		}
	}()
	p := b.tab(t)
	host := p.enter(address)

	p.visit(host + "topics?q=mer") // Only customers and __consumer_offsets match, whichever topics other subtests have created.
	p.expectFirstRow("customers")
	p.clickText("Show internal topics")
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
	p.shows("offset of payments-0")
	if cancel := p.text(`[...document.links].find(a => a.textContent === "Cancel").pathname`); !strings.HasPrefix(cancel, "/groups/"+batch) {
		t.Errorf("Cancel leads to %s", cancel)
	}
	p.clickText("Delete group")
	if text := p.text("document.querySelector('main table').textContent"); p.text("location.pathname") != "/groups" || strings.Contains(text, last) {
		t.Errorf("after the deletion, %s shows %s", p.text("location.href"), text)
	}
	if groups, err := s.admin.ListGroups(s.ctx); err != nil || groups[last].Group != "" {
		t.Errorf("the group was not deleted: %v", err)
	}
	p.checkNoErrors(host)
}

// clickText clicks the first link or button that starts with text, and waits for the next page.
func (p *tab) clickText(text string) {
	p.Helper()
	p.awaitLoad(func() {
		p.text(`[...document.querySelectorAll("main a, main button")].find(e => e.textContent.startsWith(` + strconv.Quote(text) + `)).click(), ""`)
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
		// The samples are in the future, so that they replace any real ones. A live update must not remove the chart.
		const latest = Date.parse("2100-01-01T00:02:00Z"), realFetch = window.fetch, main = document.getElementById("main");
		const samples = [{time_ms: latest - 60000, lag: 5}, {time_ms: latest, lag: 7, lag_incomplete: true}];
		window.fetch = async (url, init) => url.startsWith("history?") ? new Response(JSON.stringify({samples})) : realFetch(url, init);
		htmx.swap = async () => {};
		main.innerHTML = '<section class="charts" data-source="history" data-latest="' + latest + '">' +
			'<fieldset hidden><input type="radio" value="6"><button></button></fieldset>' +
			'<figure data-field="lag" data-unit="records"><figcaption>Lag</figcaption><div class="plot"></div></figure></section>' +
			main.querySelector(".views").outerHTML;
		const plot = main.querySelector(".plot");
		while (!plot.querySelector("output")) {
			document.dispatchEvent(new Event("htmx:after:swap"));
			await new Promise(requestAnimationFrame);
		}
		await new Promise(requestAnimationFrame);
		plot.dispatchEvent(new KeyboardEvent("keydown", {key: "End"}));
		await new Promise(requestAnimationFrame);
		return plot.querySelector("output").textContent;
	})()`)
	if got != "00:02 UTC: at least 7 records" {
		p.Errorf("at the incomplete sample, the chart shows %q", got)
	}
}
