//go:build processes

package console

import "strings"

// charts tests hovering, zooming and keyboard navigation on a chart of the overview page. It injects an hour of synthetic samples, because collecting
// real ones would take too long.
func (p *tab) charts() {
	p.Helper()
	p.value(`(async () => {
		const began = Date.parse("2026-01-31T12:00:00Z"), realFetch = window.fetch;
		window.fetch = async () => new Response(JSON.stringify(Array.from({length: 61}, (_, i) => ({time_ms: began + i * 60000, lag: i}))));
		document.querySelector(".charts")?.remove();
		document.getElementById("main").insertAdjacentHTML("beforeend", '<section class="charts" data-latest="' + (began + 3600000) + '">' +
			'<fieldset hidden><input type="radio" value="6"><button>Zoom out</button><span class="hint"></span></fieldset>' +
			'<figure data-field="lag" data-unit="records"><figcaption>Lag</figcaption><div class="plot"></div></figure></section>');
		document.dispatchEvent(new Event("htmx:after:swap"));
		await new Promise(done => new MutationObserver((_, all) => document.querySelector(".plot output") && (all.disconnect(), done()))
			.observe(document.querySelector(".plot"), {childList: true, subtree: true}));
		window.fetch = realFetch;
		document.querySelector(".charts").scrollIntoView();
		return true;
	})()`, new(bool))
	var at struct{ X, Y, Width float64 }
	p.value(`document.querySelector(".u-over").getBoundingClientRect().toJSON()`, &at)
	mouse := func(kind string, part float64) {
		p.call("Input.dispatchMouseEvent", map[string]any{"type": kind, "x": at.X + part*at.Width, "y": at.Y + 9, "button": "left", "clickCount": 1}, nil)
	}
	const reading = `new Promise(done => requestAnimationFrame(() => setTimeout(() => done(document.querySelector(".plot output").textContent))))`
	mouse("mouseMoved", 0.5)
	if text := p.text(reading); text != "12:30 UTC: 30 records" {
		p.Errorf("at the middle of the hour, the chart shows %q", text)
	}
	mouse("mousePressed", 0.49)
	mouse("mouseMoved", 0.99)
	mouse("mouseReleased", 0.99)
	mouse("mouseMoved", 0.5)
	if text := p.text(reading); !strings.HasPrefix(text, "12:44 UTC") {
		p.Errorf("at the middle of the zoomed second half, the chart shows %q", text)
	}
	p.focus(".plot")
	p.press(map[string]any{"key": "Home", "code": "Home", "windowsVirtualKeyCode": 36})
	if text := p.text(`document.activeElement.getAttribute("aria-valuetext")`); !strings.HasPrefix(text, "12:30 UTC") {
		p.Errorf("after pressing Home in the zoomed range, the chart shows %q", text)
	}
}
