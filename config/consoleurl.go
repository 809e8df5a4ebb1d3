package config

import (
	"errors"
	"fmt"
	"net/url"
	"path"
	"regexp"
	"strings"
)

// PublicURL is the URL at which browsers reach the console through a reverse proxy. The zero value means that none is configured.
type PublicURL struct {
	// Origin has the form of a browser's Origin header: the scheme and host in lower case, and the port unless it is the scheme's default.
	Origin string
	// Host is the host name, without a port.
	Host string
	// Prefix is empty, or a path that starts with a slash and does not end with one.
	Prefix string
}

// prefixSyntax matches paths that need no escaping in a URL or in a cookie's Path attribute.
var prefixSyntax = regexp.MustCompile(`^(/[A-Za-z0-9._~-]+)+$`)

// ParsePublicURL parses a URL such as https://ops.example.com/kafka. It returns the zero value for empty text.
func ParsePublicURL(text string) (PublicURL, error) {
	if text == "" {
		return PublicURL{}, nil
	}
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" || u.User != nil || strings.ContainsAny(text, "?#") {
		return PublicURL{}, errors.New("expected an http or https URL without credentials, query or fragment, such as https://ops.example.com/kafka")
	}
	prefix := strings.TrimSuffix(u.EscapedPath(), "/")
	if prefix != "" && (!prefixSyntax.MatchString(prefix) || path.Clean(prefix) != prefix) {
		return PublicURL{}, fmt.Errorf("invalid path %q: use only letters, digits and -._~ in each segment, and no relative segments", prefix)
	}
	defaultPort := map[string]string{"http": ":80", "https": ":443"}[u.Scheme]
	return PublicURL{Origin: u.Scheme + "://" + strings.TrimSuffix(strings.ToLower(u.Host), defaultPort), Host: u.Hostname(), Prefix: prefix}, nil
}

// HTTPS reports whether browsers connect with TLS.
func (u PublicURL) HTTPS() bool { return strings.HasPrefix(u.Origin, "https:") }

// ParseAuthorizationParameters parses additional parameters for an OAuth authorization request, each as NAME=VALUE. A name can be repeated. It rejects the
// parameters on which the security of the login flow depends.
func ParseAuthorizationParameters(pairs []string) (url.Values, error) {
	values := url.Values{}
	for _, pair := range pairs {
		name, value, ok := strings.Cut(pair, "=")
		if !ok || name == "" {
			return nil, fmt.Errorf("invalid parameter %q: expected NAME=VALUE, such as audience=kafka", pair)
		}
		switch name {
		case "response_type", "response_mode", "client_id", "redirect_uri", "scope", "state", "nonce", "code_challenge", "code_challenge_method":
			return nil, fmt.Errorf("parameter %s is controlled by the console: remove it", name)
		}
		values.Add(name, value)
	}
	return values, nil
}
