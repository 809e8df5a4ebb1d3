package web

import (
	"sync/atomic"
	"time"

	"kvorum/console/markup"
)

// Page is one route of the console.
type Page struct {
	// Pattern is the path of the HTML page, and API is the path of its data under /api/v1.
	Pattern, API string
	// Under is the navigation entry that the page belongs to.
	Under string
	// Requires names the permission without which the page has no data.
	Requires string
	// IfDenied, if not nil, renders the parts of the page that remain useful without that permission.
	IfDenied func(*Request) markup.Part
	// Assets lists the page's own scripts and style sheets, as file names in the assets directory.
	Assets []string
	// Live determines whether the page refreshes while it is open.
	Live Liveness
	// took is the duration of the latest load of the page's data, in nanoseconds.
	took  *atomic.Int64
	Title func(*Request) string
	Load  func(*Request) (any, error)
	Show  func(*Request, any) markup.Part
}

// Liveness specifies when an open page refreshes.
type Liveness int

// The values of Liveness.
const (
	Never Liveness = iota
	Always
	WhileMarked // while the content includes FollowMarker
)

// FollowMarker tells live.js to subscribe to updates of the page.
var FollowMarker = markup.El("span", markup.A("data-follow", ""))

// PageOf builds a page from load and show functions that agree on the data type.
func PageOf[T any](p Page, load func(*Request) (T, error), show func(*Request, T) markup.Part) *Page {
	p.took = new(atomic.Int64)
	p.Load = func(v *Request) (any, error) {
		start := time.Now()
		defer func() { p.took.Store(int64(time.Since(start))) }()
		return load(v)
	}
	p.Show = func(v *Request, data any) markup.Part { return show(v, data.(T)) }
	return &p
}

// Content returns the page body below the title.
func (p *Page) Content(shown markup.Part) markup.Part {
	if p.Live == Always {
		return markup.Parts{shown, FollowMarker}
	}
	return shown
}

// LoadTime returns the duration of the latest load of the page's data.
func (p *Page) LoadTime() time.Duration { return time.Duration(p.took.Load()) }

// Routes holds the pages and actions of one part of the console.
type Routes struct {
	Pages   []*Page
	Actions []*Action
}

// Named returns the title function of a page with a fixed title.
func Named(title string) func(*Request) string { return func(*Request) string { return title } }

// ValueOf returns the title function of a page that is named after a segment of its path.
func ValueOf(name string) func(*Request) string {
	return func(v *Request) string { return v.PathValue(name) }
}
