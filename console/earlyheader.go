package console

import (
	"bytes"
	"context"
	"net/http"
	"sync"
	"time"

	"kvorum/console/markup"
	"kvorum/console/web"
)

// earlyHeaderDelay is how long a page may load before its header is sent. The rest follows when the cluster responds. A browser needs up to 150 ms to
// lay out a long list, and shows the header during that time.
const earlyHeaderDelay = 25 * time.Millisecond

// pageEnd closes the elements that layout opens.
var pageEnd = []byte("</main></body></html>")

// earlyHeader sends the header of a slow page before its content is ready, followed by placeholders for the content. The style sheet hides an element of
// class waiting as soon as another element follows it, so each placeholder replaces the previous one without a script.
type earlyHeader struct {
	w      http.ResponseWriter
	prefix string
	timer  *time.Timer

	mu          sync.Mutex
	placeholder markup.Part // the latest one
	sent        bool
	over        bool // set once the handler has taken over the writer
}

type earlyHeaderKey struct{}

// startEarlyHeader schedules the page header to be sent, unless finish is called first.
func (c *Console) startEarlyHeader(w http.ResponseWriter, r *http.Request, p *web.Page) *earlyHeader {
	e := &earlyHeader{w: w, prefix: c.options.PublicURL.Prefix,
		placeholder: markup.El("p", markup.Class("waiting"), markup.A("role", "status"), markup.Text("Loading…"))}
	title := p.Title(&web.Request{Request: r})
	e.timer = time.AfterFunc(earlyHeaderDelay, func() {
		e.mu.Lock()
		defer e.mu.Unlock()
		if e.over {
			return
		}
		top, _ := bytes.CutSuffix(markup.Page(e.prefix, c.layout(r, title, p.Under, e.placeholder, p.Assets...)), pageEnd)
		headers(w, http.StatusOK)
		e.send(top)
		e.sent = true
	})
	return e
}

func (e *earlyHeader) send(html []byte) {
	_, _ = e.w.Write(html) // A write error means that the client disconnected.
	_ = http.NewResponseController(e.w).Flush()
}

// attach returns a request whose page can call showPartial.
func (e *earlyHeader) attach(r *http.Request) *http.Request {
	return r.WithContext(context.WithValue(r.Context(), earlyHeaderKey{}, e))
}

// showPartial shows content until the page has loaded. The content must state what is missing. It is not sent for a fast page, a refresh or an API request.
func showPartial(v *web.Request, content func() markup.Part) {
	e, ok := v.Context().Value(earlyHeaderKey{}).(*earlyHeader)
	if !ok {
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.placeholder = markup.El("div", markup.Class("waiting"), markup.A("aria-busy", "true"), content())
	if e.sent && !e.over {
		e.send(markup.Inner(e.prefix, e.placeholder))
	}
}

// finish cancels the early header and reports whether it was already sent. e writes nothing afterwards.
func (e *earlyHeader) finish() bool {
	e.timer.Stop()
	e.mu.Lock()
	defer e.mu.Unlock()
	e.over = true
	return e.sent
}
