package console

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"kvorum/console/markup"
	"kvorum/console/web"
)

const (
	// eventStream is the media type that an open page requests from its own URL to receive updates.
	eventStream = "text/event-stream"
	// heartbeatInterval is the interval between keep-alive messages. The timeout in live.js exceeds heartbeatInterval plus pageTimeout.
	heartbeatInterval = 15 * time.Second
	// streamLifetime is the time after which a browser must reconnect. Access is checked on connect, and authentication may have been enabled on the
	// node's cluster since then.
	streamLifetime = time.Minute
	// streamWriteTimeout limits the time to write one event to a browser.
	streamWriteTimeout = 10 * time.Second
)

// follower streams updates to one open browser tab.
type follower struct {
	c           *Console
	p           *web.Page
	r           *http.Request
	w           http.ResponseWriter
	shared      *livePage
	last        int    // latest version that was handled
	lastEventID string // ID of the content that the browser shows; "" if unknown
}

// follow streams the content of a page each time it changes. A reconnecting browser sends the ID of its content. A browser that just loaded the page
// is assumed to be up to date.
func (c *Console) follow(w http.ResponseWriter, r *http.Request, p *web.Page) {
	ctx, evict := context.WithCancel(r.Context())
	defer evict()
	slot := c.followers.Admit(ownerOf(r), evict)
	if slot == nil {
		http.Error(w, "too many pages are open", http.StatusServiceUnavailable)
		return
	}
	defer slot.Release()
	r = r.WithContext(ctx)
	lastEventID, returning := r.Header["Last-Event-Id"]
	shared, last := c.livePages.join(sessionOf(r.Context()).secret+" "+r.URL.RequestURI(), returning, time.Now(), refreshDelay(p.LoadTime()))
	defer c.livePages.leave(shared)
	f := &follower{c: c, p: p, r: r, w: w, shared: shared, last: last}
	if returning {
		f.lastEventID = lastEventID[0]
	}
	connection := http.NewResponseController(w)
	_ = connection.SetReadDeadline(time.Time{}) // An error means that the server has no deadline to clear.
	defer func() { _ = connection.SetWriteDeadline(time.Time{}) }()
	w.Header().Set("Content-Type", eventStream)
	w.Header().Set("X-Accel-Buffering", "no") // Otherwise nginx buffers the events.
	f.run(r.Context())
}

func (f *follower) run(ctx context.Context) {
	heartbeat, life := time.NewTicker(heartbeatInterval), time.NewTimer(streamLifetime)
	defer heartbeat.Stop()
	defer life.Stop()
	for connected := f.write([]byte(":\n\n")); connected && f.c.sessionActive(sessionOf(ctx)); {
		now := f.c.livePages.now(f.shared)
		if now.version > f.last {
			connected, f.last = f.send(now.snapshot), now.version
			continue
		}
		due := time.NewTimer(time.Until(now.due))
		select {
		case <-now.updated:
		case <-due.C:
			f.refresh(ctx, now)
		case <-heartbeat.C:
			connected = f.write([]byte(":\n\n"))
		case <-life.C:
			connected = false
		case <-f.c.livePages.over:
			connected = false
		case <-ctx.Done():
			connected = false
		}
		due.Stop()
	}
}

// send sends a snapshot, or a "current" event if a reconnecting browser already has it. It reports whether the browser is still connected.
func (f *follower) send(s snapshot) bool {
	event := s.event
	if s.id == f.lastEventID {
		if f.last > 0 {
			return true
		}
		event = []byte("event: current\ndata:\n\n")
	}
	f.lastEventID = s.id
	return f.write(event)
}

func (f *follower) write(event []byte) bool {
	connection := http.NewResponseController(f.w)
	_ = connection.SetWriteDeadline(time.Now().Add(streamWriteTimeout)) // An error means that deadlines are unsupported.
	_, err := f.w.Write(event)
	return err == nil && connection.Flush() == nil
}

// refresh reloads the page for all its followers, unless another follower is already doing so.
func (f *follower) refresh(ctx context.Context, before pageState) {
	select {
	case f.shared.refreshSlot <- struct{}{}:
		defer func() { <-f.shared.refreshSlot }()
	case <-before.updated:
		return
	case <-ctx.Done():
		return
	}
	if f.c.livePages.now(f.shared).version != before.version {
		return
	}
	f.c.markViewed()
	s := f.c.render(f.r, f.p)
	if ctx.Err() == nil { // If this follower disconnected, another one refreshes.
		f.c.livePages.put(f.shared, s, time.Now().Add(refreshDelay(f.p.LoadTime())))
	}
}

// render loads a page and returns its current content.
func (c *Console) render(r *http.Request, p *web.Page) snapshot {
	if err := sessionOf(r.Context()).renew(r.Context()); err != nil { // A short-lived token can expire during the stream.
		return newSnapshot("failure", err.Error())
	}
	v, data, err := c.load(r, p)
	if err != nil {
		return newSnapshot("failure", err.Error())
	}
	return newSnapshot("page", string(markup.Inner(c.options.PublicURL.Prefix, heading(r, p.Title(v), p.Under), p.Content(p.Show(v, data)))))
}

// sessionActive reports whether a session is still valid. Streaming does not extend the session, because the tab may be unattended.
func (c *Console) sessionActive(s *session) bool {
	return len(c.options.Login) == 0 || c.sessions.find(s.secret, true, time.Now()) != nil
}

// newSnapshot returns an event that carries text. The event ID is a hash of the content, so unchanged content is not sent again.
func newSnapshot(event, text string) snapshot {
	var data bytes.Buffer
	as := json.NewEncoder(&data) // JSON escapes newlines, which would otherwise end the event.
	as.SetEscapeHTML(false)
	_ = as.Encode(text) // Encoding a string cannot fail.
	sum := sha256.Sum256(data.Bytes())
	id := hex.EncodeToString(sum[:12])
	return snapshot{id, fmt.Appendf(nil, "event: %s\nid: %s\ndata: %s\n", event, id, data.Bytes())}
}
