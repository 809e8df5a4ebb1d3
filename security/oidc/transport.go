package oidc

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"regexp"

	gooidc "github.com/coreos/go-oidc/v3/oidc"

	"kvorum/security/login"
)

// transport sends the libraries' requests through login.Provider, which limits their duration and response size and rejects redirects.
type transport struct{ trusted string }

// withTransport returns the context for a call to go-oidc or x/oauth2, which would otherwise use http.DefaultClient.
func (p *Provider) withTransport(ctx context.Context) context.Context {
	return gooidc.ClientContext(ctx, &http.Client{Transport: transport{p.settings.Trusted}})
}

// fractionalLifetime matches an expires_in such as 3599.5, which x/oauth2 rejects.
var fractionalLifetime = regexp.MustCompile(`("expires_in"\s*:\s*"?\d+)\.\d+(["\s,}])`)

// RoundTrip implements http.RoundTripper. It labels every response as JSON, because x/oauth2 would parse text/plain as a form.
func (t transport) RoundTrip(req *http.Request) (*http.Response, error) {
	status, body, err := t.do(req.Clone(req.Context()))
	if err != nil {
		return nil, err
	}
	body = fractionalLifetime.ReplaceAll(body, []byte("$1$2"))
	return &http.Response{StatusCode: status, Header: http.Header{"Content-Type": {"application/json"}}, Body: io.NopCloser(bytes.NewReader(body))}, nil
}

// do sends a request. It reports a failed GET request itself, because go-oidc would quote the whole response.
func (t transport) do(req *http.Request) (status int, body []byte, err error) {
	client, err := newClient(req.URL.String(), t.trusted)
	if err != nil {
		return 0, nil, err
	}
	status, body, err = client.Do(req)
	if err == nil && req.Method == http.MethodGet && status != http.StatusOK {
		err = fmt.Errorf("%s returned HTTP status %d", req.URL.Redacted(), status)
	}
	return status, body, err
}

func newClient(address, trusted string) (*login.Provider, error) {
	options := map[string]string{}
	if trusted != "" {
		options["ssl.truststore.location"] = trusted
	}
	return login.NewProvider(address, options)
}
