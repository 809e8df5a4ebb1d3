//go:build processes

package console

import (
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/internal/testkit/testtier"
)

const (
	// auditRecords is more than a page load searches, so that the page has to stream the rest.
	auditRecords = 60_000
	// oldestAudit is the value of the oldest record. JavaScript numbers cannot represent its ID.
	oldestAudit = `{"id":9007199254740993,"status":"planted","lines":[{"sku":"tea","note":"<b>hot</b>"}]}`
)

// auditStart is the timestamp of the oldest record. The others follow at intervals of a millisecond.
var auditStart = time.Now().UTC().Add(-time.Hour).Truncate(time.Minute)

// produceAudit writes records with the IDs from first up to end, and waits until they are acknowledged.
func (s *shop) produceAudit(t *testing.T, first, end int, timestamp func(id int) time.Time) {
	for id := first; id < end; id++ {
		r := &kgo.Record{Topic: "audit", Key: fmt.Append(nil, "k", id), Value: fmt.Appendf(nil, `{"id":%d,"status":"paid"}`, id), Timestamp: timestamp(id)}
		if id == 0 {
			r.Value, r.Headers = []byte(oldestAudit), []kgo.RecordHeader{{Key: markup, Value: []byte(markup)}}
		}
		s.client.Produce(s.ctx, r, func(_ *kgo.Record, err error) {
			if err != nil {
				t.Error(err)
			}
		})
	}
	if err := s.client.Flush(s.ctx); err != nil {
		t.Error(err)
	}
}

// openAudit creates the topic audit and returns a tab that is logged in, and the URL of the topic's records.
func (s *shop) openAudit(t *testing.T, b *chromium, address string) (p *tab, host, records string) {
	if _, err := s.admin.CreateTopic(s.ctx, 3, 3, nil, "audit"); err != nil {
		t.Fatal(err)
	}
	p = b.tab(t)
	host = p.enter(address)
	return p, host, host + "topics/audit/records"
}

// records uses every control of the record browser.
func (s *shop) records(t *testing.T, b *chromium, address string) {
	p, host, records := s.openAudit(t, b, address)
	s.produceAudit(t, 0, auditRecords, func(id int) time.Time { return auditStart.Add(time.Duration(id) * time.Millisecond) })
	p.visit(records)
	p.expandsOptionsOnPhone()
	p.pagesThroughRecords()
	p.searchesRecords()
	p.inspectsRecord()

	p.visit(records)
	p.clickOn("[data-action=tail]")
	p.untilTrue(reportHas("Live0 new records"))
	s.produceAudit(t, auditRecords, auditRecords+5000, func(int) time.Time { return time.Now() })
	p.untilTrue(reportHas("5,000 new records"))
	p.clickOn("[data-action=tail]")
	p.untilTrue(reportHas("Paused"))
	for id := auditRecords + 5000; id < auditRecords+5002; id++ {
		s.produceAudit(t, id, id+1, func(int) time.Time { return auditStart.Add(time.Hour + time.Duration(id)*time.Millisecond) })
	}
	p.clickOn("[data-action=tail]")
	p.untilTrue(reportHas("Live5,002 new records") + "&&" + firstKey + `=== "k65001"`)
	p.untilTrue(`/, 4,\d+ dropped/.test(document.querySelector(".reports").textContent) && document.querySelector("tr.gap")`)
	p.visit("about:blank")
	p.checkNoErrors(host)
}

// firstKey is a JavaScript expression for the key in the first row.
const firstKey = `document.querySelector("tr.record")?.cells[3].textContent`

func reportHas(text string) string {
	return `document.querySelector(".reports").textContent.includes(` + strconv.Quote(text) + ")"
}

// untilTrue waits until a JavaScript expression is true.
func (p *tab) untilTrue(expression string) {
	p.Helper()
	for start := time.Now(); p.text("String(Boolean("+expression+"))") != "true"; time.Sleep(20 * time.Millisecond) {
		if time.Since(start) > waitTimeout {
			p.Fatalf("%s is still false: %.2000s", expression, p.text("document.querySelector('main').innerText"))
		}
	}
}

// clickOn activates an element with the Enter key. Unlike follow, it does not tab through the rows, and expects no page load.
func (p *tab) clickOn(selector string) {
	p.Helper()
	p.text("(document.querySelector(" + strconv.Quote(selector) + ").focus(), '')")
	p.press(enterKey)
}

func (p *tab) setField(name, value string) {
	p.Helper()
	p.text(fmt.Sprintf(`document.querySelector(".record-query [name=%s]").value = %q`, name, value))
}

func (p *tab) expandsOptionsOnPhone() {
	p.Helper()
	const visible = `document.querySelector("[name=from]").checkVisibility()`
	p.size(360, 800)
	p.untilTrue("!" + visible)
	p.auditPage("records-collapsed")
	p.size(360, 800)
	p.text(`(document.querySelector(".record-query .more").click(), "")`)
	p.untilTrue(visible)
	p.size(1200, 800)
}

func (p *tab) pagesThroughRecords() {
	p.Helper()
	for _, step := range []struct {
		link string
		top  int
	}{{"next", auditRecords - 51}, {"prev", auditRecords - 1}, {"last", 49}, {"first", auditRecords - 1}} {
		p.awaitLoad(func() { p.clickOn("a[rel~=" + step.link + "]") })
		p.untilTrue(fmt.Sprintf(`%s === "k%d"`, firstKey, step.top))
	}
	p.untilTrue(`document.querySelectorAll("tr.record").length === 50`)
	if lines := p.download(".export a"); strings.Count(lines, "\n") != 50 || !strings.Contains(lines, `"k59950"`) {
		p.Errorf("the download of the page: %.300s", lines)
	}
	p.setField("time", auditStart.Add(30*time.Second).Format("2006-01-02T15:04:05"))
	p.setField("limit", "25")
	p.awaitLoad(func() { p.clickOn(".record-query button") })
	p.untilTrue(firstKey + `=== "k30024"`)
	p.fill(".record-query [name=from]", "7") // Typing an offset clears the time.
	p.setField("partition", "2")
	p.text(`(document.querySelector("[name=committed]").click(), "")`)
	p.awaitLoad(func() { p.clickOn(".record-query button") })
	p.untilTrue(`[...document.querySelector("tr.record").cells].slice(1, 3).map(c => c.textContent).join() === "2,31"`)
	p.untilTrue(`document.querySelector("[name=committed]").checked`)
}

// download returns the content of the file that a link points to.
func (p *tab) download(selector string) string {
	p.Helper()
	return p.text("fetch(document.querySelector(" + strconv.Quote(selector) + ").href).then(r => r.text())")
}

// holdAfterFirstEvent withholds all but the first event of a search from the page, so that the test can cancel it regardless of timing.
const holdAfterFirstEvent = `{
	const original = fetch;
	window.fetch = async (url, options) => {
		window.fetch = original;
		const reader = (await original(url, options)).body.pipeThrough(new TextDecoderStream()).getReader();
		let text = "";
		while (!text.includes("\n")) text += (await reader.read()).value;
		return new Response(new ReadableStream({start(body) {
			body.enqueue(new TextEncoder().encode(text.slice(0, text.indexOf("\n") + 1)));
			options.signal.addEventListener("abort", () => body.error(options.signal.reason));
		}}));
	};
}`

func (p *tab) searchesRecords() {
	p.Helper()
	p.awaitLoad(func() { p.clickOn(".record-query a") }) // Clear
	p.setField("q", "onerror")
	p.setField("filter", "value.lines.0.sku=tea")
	var script struct{ Identifier string }
	p.call("Page.addScriptToEvaluateOnNewDocument", map[string]any{"source": holdAfterFirstEvent}, &script)
	p.awaitLoad(func() { p.clickOn(".record-query button") })
	p.call("Page.removeScriptToEvaluateOnNewDocument", map[string]any{"identifier": script.Identifier}, nil)
	p.untilTrue(`document.querySelector(".report progress")`)
	p.clickOn("[data-action=cancel]")
	p.untilTrue(reportHas("CanceledFound 0 matches") + "&&" + reportHas("Not scanned yet"))
	p.clickOn(".continue")
	p.untilTrue(reportHas("FinishedFound 1 match") + "&&" + firstKey + `=== "k0"`)
	const scanned = `[...document.querySelectorAll(".summary")].reduce((n, e) => n + +e.textContent.match(/in ([\d,]+) rec/)[1].replaceAll(",", ""), 0)`
	p.untilTrue(fmt.Sprint(scanned, "===", auditRecords))
	p.clickOn(".report:last-child summary")
	if lines := p.download(".export a"); strings.Count(lines, "\n") != 1 || !strings.Contains(lines, "9007199254740993") {
		p.Errorf("the download of the matches: %.300s", lines)
	}
}

// inspectsRecord expands the oldest record, which must be in the first row.
func (p *tab) inspectsRecord() {
	p.Helper()
	p.clickOn("tr.record a")
	p.untilTrue(`document.querySelector(".json-number")?.textContent === "9007199254740993"`)
	p.auditPage("records-detail")
	p.clickOn(".json .members summary")
	p.untilTrue(`!document.querySelector(".json").innerText.includes("tea") && document.querySelector(".json").innerText.includes("1 item")`)
	p.text(`(addEventListener("copy", e => { window.copied = e.clipboardData.getData("text/plain"); }), "")`)
	p.clickOn("[data-copy=value]")
	p.untilTrue("window.copied === " + strconv.Quote(oldestAudit))
	if got := p.download(".record-detail a[href$='/value']"); got != oldestAudit {
		p.Errorf("the downloaded value is %s", got)
	}
	p.awaitLoad(func() { p.clickOn(".record-detail a") })
	p.untilTrue(`document.querySelector(".record-headers dd").textContent === ` + strconv.Quote(markup))
}

// TestLiveTailUnderLoad follows a topic that receives 50,000 records per second, and logs how long the page's main thread was blocked.
func TestLiveTailUnderLoad(t *testing.T) {
	testtier.Soak(t)
	const rate, seconds, bursts = 50_000, 15, 10
	b := launch(t)
	s := openShop(t)
	p, host, records := s.openAudit(t, b, byName(s.console()))
	p.visit(records)
	p.clickOn("[data-action=tail]")
	p.untilTrue(reportHas("Live0 new records"))
	p.text(`{
		window.delays = [];
		let last = performance.now();
		setInterval(() => { const now = performance.now(); delays.push(now - last - 20); last = now; }, 20);
		""
	}`)
	p.call("Performance.enable", map[string]any{}, nil)
	start, before := time.Now(), p.mainThreadSeconds()
	var producing sync.WaitGroup
	for i := range seconds * bursts {
		time.Sleep(time.Until(start.Add(time.Duration(i) * time.Second / bursts)))
		producing.Go(func() {
			s.produceAudit(t, 1+i*rate/bursts, 1+(i+1)*rate/bursts, func(int) time.Time { return time.Now() })
		})
	}
	producing.Wait()
	t.Logf("produced %.0f records/s", rate*seconds/time.Since(start).Seconds())
	p.untilTrue(reportHas("750,000 new records") + `&& document.querySelectorAll(".record-table tbody tr").length === 200`)
	t.Logf("the page's main thread used %.2f s of CPU time in %.1f s", p.mainThreadSeconds()-before, time.Since(start).Seconds())
	t.Log(p.text(`document.querySelector(".reports").textContent`))
	t.Log("timer delay in ms (median, p99, max):", p.text(`delays.sort((a, b) => a - b), "" + [.5, .99, 1].map(q => delays.at(q * delays.length - 1) | 0)`))
	p.checkNoErrors(host)
}

// mainThreadSeconds returns the CPU time of the page's main thread. Unlike timer delays, it does not depend on other processes.
func (p *tab) mainThreadSeconds() float64 {
	p.Helper()
	var result struct {
		Metrics []struct {
			Name  string
			Value float64
		}
	}
	p.call("Performance.getMetrics", map[string]any{}, &result)
	for _, m := range result.Metrics {
		if m.Name == "ThreadTime" {
			return m.Value
		}
	}
	p.Fatal("Chromium reports no ThreadTime metric")
	return 0
}
