package console

import (
	"net/http"
	"net/url"
	"slices"
	"strings"
)

const (
	// returnParameter is the query parameter of the login routes that names the page to show after the login.
	returnParameter = "next"
	// maxReturnBytes limits that page's URL, which must fit into the cookie of an OAuth login.
	maxReturnBytes = 1024
)

// returnPage returns the route to show after the login that a request starts or continues.
func returnPage(r *http.Request) string {
	switch {
	case strings.HasPrefix(r.URL.Path, loginPath):
		return localPage(r.URL.Query().Get(returnParameter))
	case r.Method == http.MethodGet:
		return localPage(r.URL.RequestURI())
	}
	return "/"
}

// withReturnPage adds the page to show afterwards to the URL of a login route.
func withReturnPage(address, page string) string {
	if page == "/" {
		return address
	}
	return address + "?" + url.Values{returnParameter: {page}}.Encode()
}

// localPage returns target if it is the path and query of a page of this console, and otherwise "/". Any site can choose target with a link, so the result
// must leave neither the origin nor the path prefix.
func localPage(target string) string {
	path, _, _ := strings.Cut(target, "?")
	if len(target) > maxReturnBytes {
		target = path
	}
	// Browsers read a backslash as a slash, and ignore tabs and line breaks.
	if len(target) > maxReturnBytes || !strings.HasPrefix(path, "/") || strings.Contains(path, "//") || strings.Contains(path, `\`) ||
		strings.ContainsFunc(target, func(r rune) bool { return r <= ' ' || r > '~' || r == '#' }) {
		return "/"
	}
	decoded, err := url.PathUnescape(path) // Browsers and proxies also resolve encoded dots.
	if err != nil {
		return "/"
	}
	segments := strings.Split(decoded, "/")
	if slices.Contains(segments, "..") || slices.Contains([]string{"", ".", "login", "logout", "api"}, segments[1]) && decoded != "/" {
		return "/"
	}
	return target
}
