package console

import (
	"bytes"
	"net/http"
	"sync"
	"time"

	"kvorum/console/markup"
)

// earlyHeaderDelay is how long a page may load before its header is sent. The rest follows when the cluster responds. A browser needs up to 150 ms to
// lay out a long list, and shows the header during that time.
const earlyHeaderDelay = 25 * time.Millisecond

// pageEnd closes the elements that layout opens.
var pageEnd = []byte("</main></body></html>")

// earlyHeader sends the header of a slow page before its content is ready.
type earlyHeader struct {
	w     http.ResponseWriter
	timer *time.Timer

	mu   sync.Mutex
	sent bool
	over bool // set once the handler has taken over the writer
}

// startEarlyHeader schedules the page header to be sent, unless finish is called first.
func (c *Console) startEarlyHeader(w http.ResponseWriter, r *http.Request, p *page) *earlyHeader {
	e := &earlyHeader{w: w}
	title := p.title(&pageRequest{Request: r})
	e.timer = time.AfterFunc(earlyHeaderDelay, func() {
		e.mu.Lock()
		defer e.mu.Unlock()
		if e.over {
			return
		}
		waiting := markup.El("p", markup.Class("waiting"), markup.A("role", "status"), markup.Text("Loading…"))
		top, _ := bytes.CutSuffix(markup.Page(c.options.PublicURL.Prefix, c.layout(r, title, p.under, waiting, p.assets...)), pageEnd)
		headers(w, http.StatusOK)
		_, _ = w.Write(top) // A write error means that the client disconnected.
		_ = http.NewResponseController(w).Flush()
		e.sent = true
	})
	return e
}

// finish cancels the early header and reports whether it was already sent. e writes nothing afterwards.
func (e *earlyHeader) finish() bool {
	e.timer.Stop()
	e.mu.Lock()
	defer e.mu.Unlock()
	e.over = true
	return e.sent
}
