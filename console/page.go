package console

import (
	"encoding/json"
	"net/http"
	"time"

	"kvorum/console/markup"
	"kvorum/console/sealed"
	"kvorum/console/web"
	"kvorum/console/widget"
	"kvorum/internal/printable"
)

// refreshDelay returns the time between refreshes of an open page. Pages that take seconds to load on a large cluster refresh less often.
func refreshDelay(loadTime time.Duration) time.Duration {
	return max(refreshInterval, refreshCostFactor*loadTime)
}

func (c *Console) html(p *web.Page) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if p.Live != web.Never && r.Header.Get("Accept") == eventStream {
			c.follow(w, r, p)
			return
		}
		c.identify(r)
		applied := sealed.TakeNotice(w, r, c.newCookie(r, noticeCookie), sessionOf(r.Context()).secret)
		top := c.startEarlyHeader(w, r, p)
		defer top.finish() // If the page panics, the timer must not write the header afterwards.
		v, data, err := c.load(top.attach(r), p)
		status, content := http.StatusOK, markup.Part(nil)
		if err != nil { // A live page keeps refreshing, because the cluster may recover.
			status = web.StatusOf(err)
			content = loadFailure(r, status, messageOf(r, err), p.Under)
			if p.IfDenied != nil && web.IsDenied(err) {
				content = markup.Parts{p.IfDenied(v), content}
			}
		} else {
			c.identity.observe(data)
			content = p.Show(v, data)
		}
		content = p.Content(markup.Parts{widget.Applied(applied), content})
		if top.finish() {
			_, _ = w.Write(append(markup.Inner(c.options.PublicURL.Prefix, content), pageEnd...)) // A write error means that the client disconnected.
			return
		}
		c.write(w, status, c.layout(r, p.Title(&web.Request{Request: r}), p.Under, content, p.Assets...))
	}
}

func (c *Console) json(p *web.Page) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		_, data, err := c.load(r, p)
		if err != nil {
			c.fail(w, r, web.StatusOf(err), err.Error())
			return
		}
		writeJSON(w, http.StatusOK, data)
	}
}

func writeJSON(w http.ResponseWriter, status int, data any) {
	text, err := json.Marshal(data)
	if err != nil {
		writeJSON(w, http.StatusInternalServerError, map[string]string{"error": "encode the response: " + err.Error()})
		return
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_, _ = w.Write(append(printable.JSON(text), '\n')) // A write error means that the client disconnected.
}

func (c *Console) write(w http.ResponseWriter, status int, doc *markup.Element) {
	headers(w, status)
	_, _ = w.Write(markup.Page(c.options.PublicURL.Prefix, doc)) // A write error means that the client disconnected.
}

func headers(w http.ResponseWriter, status int) {
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.WriteHeader(status)
}
