package login

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"kvorum/security/expiry"
)

const (
	// maxResponseBytes limits the size of an OAuth provider's response. The JWKS of a large provider is about 10 KiB.
	maxResponseBytes = 1 << 20
	// maxErrorBytes limits what an error quotes of a response.
	maxErrorBytes = 1000
	// requestTimeout limits one request to the provider.
	requestTimeout = 10 * time.Second
)

// Provider is an HTTP client for an OAuth provider's JWKS and token endpoints.
type Provider struct {
	certificates expiry.Inventory
	client       http.Client
}

// NewProvider returns a Provider for a URL. It configures TLS from the ssl.* options of the JAAS entry.
func NewProvider(address string, options map[string]string) (*Provider, error) {
	at, err := url.Parse(address)
	if err != nil { // err contains the whole URL, which may include a password
		return nil, errors.New("malformed URL")
	}
	if at.Host == "" || at.Scheme != "https" && at.Scheme != "http" {
		return nil, fmt.Errorf("%s is not an http or https URL", at.Redacted())
	}
	secured := &Settings{}
	if err := secured.configureTLS(options); err != nil {
		return nil, err
	}
	return &Provider{secured.inventory(), http.Client{
		Timeout: requestTimeout,
		// Connections are not reused, because the next request may be an hour away.
		Transport: &http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: secured.TLS(at.Hostname()), DisableKeepAlives: true},
		CheckRedirect: func(to *http.Request, _ []*http.Request) error {
			return fmt.Errorf("redirected to %s; configure that URL instead", to.URL.Redacted())
		},
	}}, nil
}

// Do sends a request and returns the status and the whole body of the response.
func (p *Provider) Do(req *http.Request) (status int, body []byte, err error) {
	req.Header.Set("Accept", "application/json")
	resp, err := p.client.Do(req)
	if err != nil && len(err.Error()) > maxErrorBytes { // The error can quote a redirect or a malformed header.
		err = fmt.Errorf("request to %s failed: %.*s (truncated)", req.URL.Redacted(), maxErrorBytes, cmp.Or(errors.Unwrap(err), err))
	}
	if err != nil {
		return 0, nil, err
	}
	defer resp.Body.Close()
	body, err = io.ReadAll(io.LimitReader(resp.Body, maxResponseBytes+1))
	if err == nil && len(body) > maxResponseBytes {
		err = fmt.Errorf("response from %s exceeds the limit of %d bytes", req.URL.Redacted(), maxResponseBytes)
	}
	return resp.StatusCode, body, err
}

// FileOf returns the path of a file: URL, or "" for any other URL.
func FileOf(address string) string {
	if scheme, path, _ := strings.Cut(address, ":"); strings.EqualFold(scheme, "file") {
		if at, err := url.Parse(address); err == nil && at.Path != "" {
			return at.Path
		}
		return path
	}
	return ""
}
