//go:build processes

package console

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"kvorum/internal/testkit/testtier"
)

// waitTimeout limits the wait for one browser response or one page load.
const waitTimeout = 30 * time.Second

// crossSiteHost is a second loopback address, which the browser treats as a different site.
const crossSiteHost = "127.0.0.2"

// consoleHost is a name that the browser resolves to 127.0.0.1 but does not treat as loopback. On plain HTTP it then sends no Sec-Fetch headers and rejects
// Secure cookies, as with a remote host.
const consoleHost = "console.kvorum.test"

// byName replaces the loopback address in a URL with consoleHost.
func byName(address string) string { return strings.Replace(address, "127.0.0.1", consoleHost, 1) }

// chromium is a headless browser. It is controlled with the DevTools protocol over two pipes, so that no other process can connect to it.
type chromium struct {
	to io.Writer

	mu      sync.Mutex
	last    int
	waiting map[int]chan message
	tabs    map[string]*tab // keyed by session ID
}

// message is a DevTools protocol request, response or event.
type message struct {
	ID      int             `json:"id,omitempty"`
	Method  string          `json:"method,omitempty"`
	Session string          `json:"sessionId,omitempty"`
	Params  json.RawMessage `json:"params,omitempty"`
	Result  json.RawMessage `json:"result,omitempty"`
	Error   *struct {
		Message string `json:"message"`
	} `json:"error,omitempty"`
}

// launch starts a Chromium that can reach only 127.0.0.1 and crossSiteHost. The browser exits when the test ends.
func launch(t testing.TB) *chromium {
	t.Helper()
	testtier.Peers(t)
	path, err := exec.LookPath("chromium")
	testtier.Needs(t, "chromium", err)
	args := []string{
		"--headless", "--remote-debugging-pipe", "--user-data-dir=" + filepath.Join(t.TempDir(), "profile"),
		"--no-proxy-server", "--host-resolver-rules=MAP " + consoleHost + " 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1, EXCLUDE " + crossSiteHost,
		"--disable-background-networking", "--disable-component-update", "--disable-sync",
		"--disable-quic", "--disable-gpu", "--disable-dev-shm-usage", "--hide-scrollbars", "--no-first-run", "--force-color-profile=srgb",
	}
	if os.Geteuid() == 0 { // Chromium runs as root only without its sandbox.
		args = append(args, "--no-sandbox")
	}
	in, to, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	from, out, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(path, append(args, "about:blank")...)
	cmd.ExtraFiles = []*os.File{in, out} // file descriptors 3 and 4
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	in.Close()
	out.Close()
	c := &chromium{to: to, waiting: map[int]chan message{}, tabs: map[string]*tab{}}
	read := make(chan struct{})
	go func() { defer close(read); c.read(from) }()
	t.Cleanup(func() {
		to.Close() // Chromium exits when its control pipe is closed.
		over := time.AfterFunc(waitTimeout, func() { _ = cmd.Process.Kill() })
		_ = cmd.Wait() // The exit status does not matter.
		over.Stop()
		<-read
		from.Close()
	})
	return c
}

// read dispatches the browser's responses and events until the browser exits.
func (c *chromium) read(from io.Reader) {
	for messages := bufio.NewReaderSize(from, 1<<20); ; {
		text, err := messages.ReadBytes(0)
		if err != nil {
			break
		}
		var m message
		if err := json.Unmarshal(text[:len(text)-1], &m); err != nil {
			break
		}
		c.mu.Lock()
		resp, tab := c.waiting[m.ID], c.tabs[m.Session]
		delete(c.waiting, m.ID)
		c.mu.Unlock()
		switch {
		case resp != nil:
			resp <- m
		case tab != nil:
			tab.handleEvent(&m)
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, resp := range c.waiting {
		close(resp)
	}
	c.waiting = nil
}

// send sends a command to the browser. The returned channel receives the response.
func (c *chromium) send(session, method string, params any) (chan message, error) {
	text, err := json.Marshal(params)
	if err != nil {
		return nil, err
	}
	resp := make(chan message, 1)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.waiting == nil {
		return nil, fmt.Errorf("%s: the browser has exited", method)
	}
	c.last++
	c.waiting[c.last] = resp
	text, err = json.Marshal(message{ID: c.last, Method: method, Session: session, Params: text})
	if err == nil {
		_, err = c.to.Write(append(text, 0))
	}
	return resp, err
}

// call sends a command and waits for its response.
func (c *chromium) call(t testing.TB, session, method string, params, result any) {
	t.Helper()
	resp, err := c.send(session, method, params)
	if err != nil {
		t.Fatal(err)
	}
	select {
	case m, found := <-resp:
		switch {
		case !found:
			t.Fatalf("%s: the browser has exited", method)
		case m.Error != nil:
			t.Fatalf("%s: %s", method, m.Error.Message)
		case result != nil:
			if err := json.Unmarshal(m.Result, result); err != nil {
				t.Fatalf("%s: %v", method, err)
			}
		}
	case <-time.After(waitTimeout):
		t.Fatalf("%s: no response within %v", method, waitTimeout)
	}
}

// pageError summarizes an event that reports an error or a dialog. It returns "" for any other event.
func pageError(m *message) string {
	var p struct {
		Type string
		Args []struct {
			Value       any
			Description string
		}
		Entry            struct{ Level, Text, URL string }
		ExceptionDetails struct {
			Text      string
			Exception struct{ Description string }
		}
		Message string
	}
	_ = json.Unmarshal(m.Params, &p) // Missing fields stay empty.
	switch m.Method {
	case "Log.entryAdded":
		if p.Entry.Level != "error" {
			return ""
		}
		return strings.TrimSpace(p.Entry.Text + " " + p.Entry.URL)
	case "Runtime.exceptionThrown":
		return p.ExceptionDetails.Text + " " + p.ExceptionDetails.Exception.Description
	case "Runtime.consoleAPICalled":
		if p.Type != "error" && p.Type != "assert" {
			return ""
		}
		return fmt.Sprint(p.Args)
	case "Page.javascriptDialogOpening":
		return "dialog: " + p.Message
	}
	return ""
}
