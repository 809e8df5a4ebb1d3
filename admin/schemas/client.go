package schemas

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/sr"

	"kvorum/security/login"
)

// The Confluent client properties that this package reads, in addition to schema.registry.ssl.*.
const (
	// URLKey is the property that holds the registry's URL, or a comma-separated list of URLs of the same registry.
	URLKey         = prefix + "url"
	prefix         = "schema.registry."
	basicSource    = "basic.auth.credentials.source"
	basicUserInfo  = "basic.auth.user.info"
	bearerSource   = "bearer.auth.credentials.source"
	bearerTokenKey = "bearer.auth.token"
)

// Open returns a registry client configured from client properties, or nil if they specify no registry. It sends no request. An unsupported
// authentication method fails only when a schema is needed, so that an application's properties still work for topics without schemas.
func Open(properties map[string]string) (*Registry, error) {
	if strings.Trim(properties[URLKey], " ,") == "" {
		return nil, nil
	}
	if err := checkCredentialsSources(properties); err != nil {
		return &Registry{unsupported: err}, nil
	}
	var urls []string
	hosts := transport{}
	secured, err := login.FromProperties(tlsProperties(properties))
	if err != nil {
		return nil, fmt.Errorf("%sssl: %w", prefix, err)
	}
	for address := range strings.SplitSeq(properties[URLKey], ",") {
		if address = strings.TrimSpace(address); address == "" {
			continue
		}
		if !strings.Contains(address, "://") {
			address = "http://" + address
		}
		at, err := url.Parse(address)
		if err != nil { // The error quotes the whole URL, which may contain a password.
			return nil, fmt.Errorf("%s: invalid URL", URLKey)
		}
		if at.Host == "" || at.Scheme != "https" && at.Scheme != "http" {
			return nil, fmt.Errorf("%s: %s is not an http or https URL", URLKey, at.Redacted())
		}
		urls = append(urls, address)
		hosts[at.Host] = &http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: secured.TLS(at.Hostname()), IdleConnTimeout: requestTimeout}
	}
	options := []sr.ClientOpt{sr.URLs(urls...), sr.UserAgent("kvorum"), sr.HTTPClient(&http.Client{
		Transport: hosts,
		CheckRedirect: func(to *http.Request, _ []*http.Request) error {
			return fmt.Errorf("the schema registry redirects to %s: set %s to that URL", to.URL.Redacted(), URLKey)
		},
	})}
	authorization, err := credentials(properties)
	if err != nil {
		return nil, err
	}
	client, err := sr.NewClient(append(options, authorization...)...)
	return &Registry{client: client, timeout: requestTimeout, schemas: map[string]*schema{}, failed: map[string]error{}}, err
}

// tlsProperties returns the schema.registry.ssl.* properties under the names used for broker connections.
func tlsProperties(properties map[string]string) map[string]string {
	own := map[string]string{"security.protocol": "SSL"}
	for key, value := range properties {
		if name, ok := strings.CutPrefix(key, prefix); ok && strings.HasPrefix(name, "ssl.") {
			own[name] = value
		}
	}
	return own
}

// property returns the value of a property that can be set with or without the schema.registry. prefix.
func property(properties map[string]string, key string) string {
	return cmp.Or(properties[prefix+key], properties[key])
}

// checkCredentialsSources returns an error if the properties select an unsupported authentication method.
func checkCredentialsSources(properties map[string]string) error {
	check := func(key string, supported ...string) error {
		if source := strings.ToUpper(strings.TrimSpace(property(properties, key))); source != "" && !slices.Contains(supported, source) {
			return fmt.Errorf("cannot authenticate to the schema registry: unsupported %s=%s: must be one of %s", key, source, strings.Join(supported, ", "))
		}
		return nil
	}
	return cmp.Or(check(basicSource, "URL", "USER_INFO"), check(bearerSource, "STATIC_TOKEN"))
}

// credentials returns the options for authenticating to the registry. A user name and password in the URL need no option.
func credentials(properties map[string]string) ([]sr.ClientOpt, error) {
	if token := property(properties, bearerTokenKey); token != "" {
		return []sr.ClientOpt{sr.BearerToken(token)}, nil
	}
	if info := property(properties, basicUserInfo); info != "" {
		user, password, ok := strings.Cut(info, ":")
		if !ok {
			return nil, errors.New(basicUserInfo + " must have the form USER:PASSWORD")
		}
		return []sr.ClientOpt{sr.BasicAuth(user, password)}, nil
	}
	return nil, nil
}
