package web

import (
	"context"
	"net/http"
	"net/url"
	"strings"

	"kvorum/admin"
)

// Request is one HTTP request together with its cluster connection. When a page's title is requested, only the HTTP request is set.
type Request struct {
	*http.Request
	// Ctx limits the time that the page may spend on requests to the cluster.
	Ctx context.Context
	// Access holds the user's credentials, and Cluster is connected with them.
	Access  admin.Access
	Cluster *admin.Cluster
	// Principal is the user's principal, or "" if only the brokers know it.
	Principal string
	// AllowChanges is false in a read-only console.
	AllowChanges bool
	// FormToken is the CSRF token that every form that changes the cluster includes.
	FormToken string
}

// IsAPIRequest reports whether the request is for the JSON API.
func IsAPIRequest(r *http.Request) bool { return strings.HasPrefix(r.URL.Path, "/api/") }

// Posted returns a form field. For browsers, which always submit line endings as \r\n, it converts them to \n.
func (v *Request) Posted(name string) string {
	if IsAPIRequest(v.Request) {
		return v.PostForm.Get(name)
	}
	return strings.ReplaceAll(v.PostForm.Get(name), "\r\n", "\n")
}

// PostedValues returns all form fields, converted as Posted does.
func (v *Request) PostedValues() url.Values {
	values := url.Values{}
	for name := range v.PostForm {
		values.Set(name, v.Posted(name))
	}
	return values
}
