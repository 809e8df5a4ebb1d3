package config

import (
	"errors"
	"fmt"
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

// publicURLSyntax captures the scheme, host, port and path. It matches only URLs that need no escaping in an Origin header or a cookie's Path attribute.
var publicURLSyntax = regexp.MustCompile(`^((?i)https?)://([\w.-]+|\[[[:xdigit:]:.]+\])(:\d{1,5})?((?:/[\w.~-]+)*)/?$`)

// ParsePublicURL parses a URL such as https://ops.example.com/kafka. It returns the zero value for empty text.
func ParsePublicURL(text string) (PublicURL, error) {
	if text == "" {
		return PublicURL{}, nil
	}
	parts := publicURLSyntax.FindStringSubmatch(text)
	if parts == nil {
		return PublicURL{}, errors.New("expected http[s]://HOST[:PORT][/PATH] with only letters, digits and -._~/ in the path, such as https://ops.example.com/kafka")
	}
	scheme, host, port, prefix := strings.ToLower(parts[1]), parts[2], parts[3], parts[4]
	if prefix != "" && path.Clean(prefix) != prefix {
		return PublicURL{}, fmt.Errorf("invalid path %q: remove the relative segments", prefix)
	}
	if scheme == "http" && port == ":80" || scheme == "https" && port == ":443" {
		port = ""
	}
	return PublicURL{Origin: scheme + "://" + strings.ToLower(host) + port, Host: strings.Trim(host, "[]"), Prefix: prefix}, nil
}

// HTTPS reports whether browsers connect with TLS.
func (u PublicURL) HTTPS() bool { return strings.HasPrefix(u.Origin, "https:") }

// ParseAuthorizationParameters parses additional parameters for an OAuth authorization request, each as NAME=VALUE. A name can be repeated. It rejects the
// parameters on which the security of the login flow depends.
func ParseAuthorizationParameters(pairs []string) (map[string][]string, error) {
	values := map[string][]string{}
	for _, pair := range pairs {
		name, value, ok := strings.Cut(pair, "=")
		if !ok || name == "" {
			return nil, fmt.Errorf("invalid parameter %q: expected NAME=VALUE, such as audience=kafka", pair)
		}
		switch name {
		case "response_type", "response_mode", "client_id", "redirect_uri", "scope", "state", "nonce", "code_challenge", "code_challenge_method":
			return nil, fmt.Errorf("parameter %s is controlled by the console: remove it", name)
		}
		values[name] = append(values[name], value)
	}
	return values, nil
}
