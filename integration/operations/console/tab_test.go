//go:build processes

package console

import (
	"encoding/base64"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// tab is a browser tab and the events recorded for it.
type tab struct {
	testing.TB
	browser *chromium
	session string
	loaded  chan struct{} // receives a value after each page load

	mu       sync.Mutex
	at       string   // URL of the page, set when it has loaded
	loading  string   // URL of the page that is loading
	requests []string // requested URLs
	problems []string // logged errors and opened dialogs
}

// tab opens a blank tab.
func (c *chromium) tab(t testing.TB) *tab {
	t.Helper()
	var target struct{ TargetID, SessionID string }
	// A separate browser context gives each tab its own cookies.
	var context struct{ BrowserContextID string }
	c.call(t, "", "Target.createBrowserContext", map[string]any{}, &context)
	c.call(t, "", "Target.createTarget", map[string]any{"url": "about:blank", "browserContextId": context.BrowserContextID}, &target)
	c.call(t, "", "Target.attachToTarget", map[string]any{"targetId": target.TargetID, "flatten": true}, &target)
	p := &tab{TB: t, browser: c, session: target.SessionID, loaded: make(chan struct{}, 1)}
	c.mu.Lock()
	c.tabs[p.session] = p
	c.mu.Unlock()
	for _, domain := range []string{"Page", "Network", "Runtime", "Log"} {
		p.call(domain+".enable", map[string]any{}, nil)
	}
	p.size(1200, 800)
	// An abandoned tab would keep refreshing its page. An error means that the browser has already exited.
	t.Cleanup(func() {
		_, _ = c.send("", "Target.disposeBrowserContext", map[string]any{"browserContextId": context.BrowserContextID})
	})
	return p
}

func (p *tab) call(method string, params, result any) {
	p.Helper()
	p.browser.call(p.TB, p.session, method, params, result)
}

// handleEvent records a DevTools event of the tab.
func (p *tab) handleEvent(m *message) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if text := pageError(m); text != "" {
		p.problems = append(p.problems, text)
	}
	switch m.Method {
	case "Page.loadEventFired":
		p.at = p.loading
		select {
		case p.loaded <- struct{}{}:
		default:
		}
	case "Page.frameNavigated":
		var n struct{ Frame struct{ URL string } }
		if json.Unmarshal(m.Params, &n) == nil {
			p.at, p.loading = "", n.Frame.URL
		}
	case "Page.javascriptDialogOpening": // An open dialog would block the page.
		_, _ = p.browser.send(p.session, "Page.handleJavaScriptDialog", map[string]any{"accept": false})
	case "Network.requestWillBeSent":
		var r struct{ Request struct{ URL string } }
		if json.Unmarshal(m.Params, &r) == nil {
			p.requests = append(p.requests, r.Request.URL)
		}
	}
}

// awaitLoad calls do and waits for the page load that it causes.
func (p *tab) awaitLoad(do func()) {
	p.Helper()
	select {
	case <-p.loaded:
	default:
	}
	do()
	select {
	case <-p.loaded:
	case <-time.After(waitTimeout):
		p.Fatalf("no page loaded within %v; the browser is at %s", waitTimeout, p.text("location.href"))
	}
}

// awaitURL waits until a chain of redirects has ended at address.
func (p *tab) awaitURL(address string) {
	p.Helper()
	for start := time.Now(); ; time.Sleep(10 * time.Millisecond) {
		p.mu.Lock()
		at := p.at
		p.mu.Unlock()
		if at == address {
			return
		}
		if time.Since(start) > waitTimeout {
			p.Fatalf("the browser is at %s, want %s: %s", at, address, p.text("document.body.innerText"))
		}
	}
}

func (p *tab) visit(address string) {
	p.Helper()
	p.awaitLoad(func() { p.call("Page.navigate", map[string]any{"url": address}, nil) })
}

// value evaluates a JavaScript expression in the page and decodes the result into to. It awaits a promise.
func (p *tab) value(expression string, to any) {
	p.Helper()
	var resp struct {
		Result           struct{ Value json.RawMessage }
		ExceptionDetails *struct{ Exception struct{ Description string } }
	}
	p.call("Runtime.evaluate", map[string]any{"expression": expression, "returnByValue": true, "awaitPromise": true}, &resp)
	if resp.ExceptionDetails != nil {
		p.Fatalf("%s: %s", expression, resp.ExceptionDetails.Exception.Description)
	}
	if err := json.Unmarshal(resp.Result.Value, to); err != nil {
		p.Fatalf("%s: %v in %s", expression, err, resp.Result.Value)
	}
}

func (p *tab) text(expression string) (s string) {
	p.Helper()
	p.value(expression, &s)
	return s
}

// size sets the viewport size. A narrow viewport emulates a phone.
func (p *tab) size(width, height int) {
	p.Helper()
	p.call("Emulation.setDeviceMetricsOverride", map[string]any{"width": width, "height": height, "deviceScaleFactor": 1, "mobile": width < 600}, nil)
}

// colors sets the preferred color scheme, light or dark.
func (p *tab) colors(scheme string) {
	p.Helper()
	p.call("Emulation.setEmulatedMedia", map[string]any{"features": []any{map[string]any{"name": "prefers-color-scheme", "value": scheme}}}, nil)
}

// picture returns a PNG screenshot of the viewport.
func (p *tab) picture() []byte {
	p.Helper()
	var shot struct{ Data string }
	p.call("Page.captureScreenshot", map[string]any{"format": "png"}, &shot)
	text, err := base64.StdEncoding.DecodeString(shot.Data)
	if err != nil {
		p.Fatal(err)
	}
	return text
}

// The keys that the tests navigate with.
var (
	tabKey   = map[string]any{"key": "Tab", "code": "Tab", "windowsVirtualKeyCode": 9}
	enterKey = map[string]any{"key": "Enter", "code": "Enter", "windowsVirtualKeyCode": 13, "text": "\r"}
	allKeys  = map[string]any{"key": "a", "code": "KeyA", "windowsVirtualKeyCode": 65, "modifiers": 2, "commands": []string{"selectAll"}}
)

func (p *tab) press(key map[string]any) {
	p.Helper()
	p.key("keyDown", key)
	p.key("keyUp", key)
}

func (p *tab) key(does string, key map[string]any) {
	p.Helper()
	event := maps.Clone(key)
	event["type"] = does
	p.call("Input.dispatchKeyEvent", event, nil)
}

// focus gives the focus to the next element that matches selector and that the Tab key can reach. It does not press the key, because each press takes a
// frame; the test of the shell does.
func (p *tab) focus(selector string) {
	p.Helper()
	quoted, err := json.Marshal(selector)
	if err != nil {
		p.Fatal(err)
	}
	var found bool
	p.value(`(() => {
		const all = [...document.querySelectorAll(`+string(quoted)+`)].filter(e => e.tabIndex >= 0 && e.checkVisibility());
		const following = all.filter(e => document.activeElement.compareDocumentPosition(e) & Node.DOCUMENT_POSITION_FOLLOWING);
		return [...following, ...all].some(e => (e.focus(), document.activeElement === e));
	})()`, &found)
	if !found {
		p.Fatalf("%s: the keyboard cannot reach %s: %s", p.text("location.href"), selector, p.text("document.body.innerText"))
	}
}

// follow activates a link or button and waits for the next page.
func (p *tab) follow(selector string) {
	p.Helper()
	p.focus(selector)
	p.awaitLoad(func() { p.press(enterKey) })
}

// fill replaces the content of a form field with text.
func (p *tab) fill(selector, text string) {
	p.Helper()
	p.focus(selector)
	p.press(allKeys)
	p.call("Input.insertText", map[string]any{"text": text}, nil)
}

// expectError removes the browser log entries that contain status, and fails the test if there is none.
func (p *tab) expectError(status string) {
	p.Helper()
	p.mu.Lock()
	defer p.mu.Unlock()
	n := len(p.problems)
	p.problems = slices.DeleteFunc(p.problems, func(text string) bool { return strings.Contains(text, status) })
	if len(p.problems) == n {
		p.Errorf("no request failed with %s", status)
	}
}

// checkNoErrors fails the test if the page logged an error, or sent a request to a host other than host and the redirect targets in sent.
func (p *tab) checkNoErrors(host string, sent ...string) {
	p.Helper()
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, text := range p.problems {
		p.Errorf("error in the browser log: %s", text)
	}
	others := slices.DeleteFunc(slices.Clone(p.requests), func(url string) bool {
		known := func(host string) bool { return strings.HasPrefix(url, host) }
		return known(host) || slices.ContainsFunc(sent, known) || strings.HasPrefix(url, "data:") || url == "about:blank"
	})
	if len(others) > 0 {
		p.Errorf("requests to other hosts: %v", others)
	}
	p.problems, p.requests = nil, nil
}
