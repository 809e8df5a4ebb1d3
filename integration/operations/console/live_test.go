//go:build processes

package console

import (
	"context"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"

	"kvorum/integration/kit/loopback"
)

// proxy is a reverse proxy between the browser and the console that a test can stop and restart.
type proxy struct {
	testing.TB
	at     string
	server *http.Server
}

// startProxy starts a proxy that forwards to the host of the URL to.
func startProxy(t testing.TB, to string) *proxy {
	t.Helper()
	target, err := url.Parse(to)
	if err != nil {
		t.Fatal(err)
	}
	p := &proxy{TB: t, at: loopback.Address(t), server: &http.Server{Handler: httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: target.Host})}}
	p.start()
	t.Cleanup(func() { p.server.Close() })
	return p
}

func (p *proxy) start() {
	p.Helper()
	l, err := (&net.ListenConfig{}).Listen(context.Background(), "tcp", p.at)
	if err != nil {
		p.Fatal(err)
	}
	p.server = &http.Server{Handler: p.server.Handler}
	go func(s *http.Server) { _ = s.Serve(l) }(p.server) // Serve returns when the server is closed.
}

// staysUpToDate checks the live updates of an open page. Updates must pause while text is selected, preserve the focus and expanded sections, and
// resume after a connection failure.
func (p *tab) staysUpToDate(address string) {
	p.Helper()
	front := startProxy(p, address)
	_, token, _ := strings.Cut(address, "?")
	host := "http://" + front.at + "/"
	p.visit(host + "?" + token)
	p.visit(host + "topics/orders")
	p.focus("main summary")
	p.press(enterKey)
	// late waits until the stale-data banner satisfies a JavaScript condition, and returns the banner's text.
	late := func(is string) string {
		return p.text(`new Promise(done => {
			const late = document.getElementById("late"), look = () => late.textContent` + is + ` && done(late.textContent);
			new MutationObserver(look).observe(late, {childList: true});
			look();
		})`)
	}
	p.value(`(() => {
		const state = document.querySelector(".state");
		state.textContent = "something else";
		getSelection().selectAllChildren(state);
		dispatchEvent(new Event("online")); // Reconnecting gets an update immediately. A slow page would otherwise refresh rarely.
		return true;
	})()`, new(bool))
	if text := late(` !== ""`); !strings.Contains(text, "paused while you select text") {
		p.Errorf("the banner does not report that a selection pauses updates: %s", text)
	}
	front.server.Close()
	late(`.includes("Retrying")`)
	var now struct{ Before, Focused, Unfolded, Current, Late bool }
	p.value(`(async () => {
		const summary = document.activeElement, state = document.querySelector(".state"), before = state.textContent === "something else";
		const swapped = new Promise(done => document.addEventListener("htmx:after:swap", () => setTimeout(done), {once: true}));
		getSelection().removeAllRanges();
		await swapped;
		return {before, focused: document.activeElement === summary, unfolded: summary.parentElement.open, current: state.textContent === "in sync",
			late: document.getElementById("late").textContent !== ""};
	})()`, &now)
	if !now.Before || !now.Focused || !now.Unfolded || !now.Current || !now.Late {
		p.Errorf("the update lost the user's state of the page, or hid the stale-data banner: %+v", now)
	}
	front.start()
	late(` === ""`)
	p.visit("about:blank")
	p.expectError("net::ERR_")
	p.checkNoErrors(host)
}
