package console

import (
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"kvorum/admin"
	"kvorum/console/browse"
	"kvorum/console/markup"
	"kvorum/console/sealed"
	"kvorum/console/widget"
	"kvorum/internal/printable"
)

// page is one route of the console.
type page struct {
	// pattern is the path of the HTML page, and api is the path of its data under /api/v1.
	pattern, api string
	// under is the navigation entry that the page belongs to.
	under string
	// requires names the permission without which the page has no data.
	requires string
	// ifDenied, if not nil, renders the parts of the page that remain useful without that permission.
	ifDenied func(*pageRequest) markup.Part
	// assets lists the page's own scripts and style sheets, as file names in the assets directory.
	assets []string
	// live determines whether the page refreshes while it is open.
	live liveness
	// took is the duration of the latest load of the page's data, in nanoseconds.
	took  *atomic.Int64
	title func(*pageRequest) string
	load  func(*pageRequest) (any, error)
	show  func(*pageRequest, any) markup.Part
}

// liveness specifies when an open page refreshes.
type liveness int

const (
	never liveness = iota
	always
	whileMarked // while the content includes followMarker
)

// followMarker tells live.js to subscribe to updates of the page.
var followMarker = markup.El("span", markup.A("data-follow", ""))

// pageOf builds a page from load and show functions that agree on the data type.
func pageOf[T any](p page, load func(*pageRequest) (T, error), show func(*pageRequest, T) markup.Part) *page {
	p.took = new(atomic.Int64)
	p.load = func(v *pageRequest) (any, error) {
		start := time.Now()
		defer func() { p.took.Store(int64(time.Since(start))) }()
		return load(v)
	}
	p.show = func(v *pageRequest, data any) markup.Part { return show(v, data.(T)) }
	return &p
}

// refreshDelay returns the time between refreshes of an open page. Pages that take seconds to load on a large cluster refresh less often.
func (p *page) refreshDelay() time.Duration {
	return max(refreshInterval, refreshCostFactor*time.Duration(p.took.Load()))
}

// content returns the page body below the title.
func (p *page) content(shown markup.Part) markup.Part {
	if p.live == always {
		return markup.Parts{shown, followMarker}
	}
	return shown
}

// badRequestError is an error caused by invalid request parameters.
type badRequestError struct{ error }

// notFoundError reports that the resource in a request does not exist.
type notFoundError struct{ error }

func statusOf(err error) int {
	// Advice to list the topics, groups or brokers means that the named one does not exist.
	if a := admin.Advising(nil); errors.As(err, &a) && slices.Contains([]admin.Step{admin.ListTopics, admin.ListGroups, admin.ListBrokers}, a.Advice().Step) {
		return http.StatusNotFound
	}
	if errors.As(err, new(notFoundError)) {
		return http.StatusNotFound
	}
	if errors.Is(err, browse.ErrNoRecord) {
		return http.StatusNotFound
	}
	if bad := (badRequestError{}); errors.As(err, &bad) {
		return http.StatusBadRequest
	}
	if rejected := kafkaErrorOf(err); rejected != nil {
		switch {
		case isDenied(err), strings.HasSuffix(rejected.Message, "AUTHENTICATION_FAILED"):
			return http.StatusForbidden
		case !rejected.Retriable:
			return http.StatusBadRequest
		}
	}
	return http.StatusBadGateway
}

func (c *Console) html(p *page) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if p.live != never && r.Header.Get("Accept") == eventStream {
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
			status = statusOf(err)
			content = loadFailure(r, status, messageOf(r, err), p.under)
			if p.ifDenied != nil && isDenied(err) {
				content = markup.Parts{p.ifDenied(v), content}
			}
		} else {
			c.identity.observe(data)
			content = p.show(v, data)
		}
		content = p.content(markup.Parts{widget.Applied(applied), content})
		if top.finish() {
			_, _ = w.Write(append(markup.Inner(c.options.PublicURL.Prefix, content), pageEnd...)) // A write error means that the client disconnected.
			return
		}
		c.write(w, status, c.layout(r, p.title(&pageRequest{Request: r}), p.under, content, p.assets...))
	}
}

func (c *Console) json(p *page) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		_, data, err := c.load(r, p)
		if err != nil {
			c.fail(w, r, statusOf(err), err.Error())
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

// isAPIRequest reports whether the request is for the JSON API.
func isAPIRequest(r *http.Request) bool { return strings.HasPrefix(r.URL.Path, "/api/") }

func (c *Console) write(w http.ResponseWriter, status int, doc *markup.Element) {
	headers(w, status)
	_, _ = w.Write(markup.Page(c.options.PublicURL.Prefix, doc)) // A write error means that the client disconnected.
}

func headers(w http.ResponseWriter, status int) {
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.WriteHeader(status)
}
