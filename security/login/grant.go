package login

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"kvorum/internal/bounded/jsondoc"
)

// Grant is the token response of an OAuth provider.
type Grant struct {
	// Access is the access token for brokers. Life is its lifetime, or 0 if the provider does not specify one.
	Access string
	Life   time.Duration
	// Refresh is the refresh token, which may be empty.
	Refresh string
}

// PermanentError is a permanent error from the provider. Retrying does not help.
type PermanentError struct{ text string }

func (r *PermanentError) Error() string { return r.text }

// MaxTokenLifetime caps the token lifetime that a provider reports.
const MaxTokenLifetime = 24 * time.Hour

// grant makes a single token request. The as function adds the client's credentials to it.
func (p *Provider) grant(ctx context.Context, address string, form url.Values, as func(*http.Request)) (*Grant, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, address, strings.NewReader(form.Encode()))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	as(req)
	status, body, err := p.Do(req)
	if err != nil {
		return nil, err
	}
	var response struct {
		Access  string      `json:"access_token"`
		Expires json.Number `json:"expires_in"`
		Error   string      `json:"error"`
		Why     string      `json:"error_description"`
	}
	unread := jsondoc.Request(maxResponseBytes).NewDecoder(body).Decode(&response)
	seconds, _ := strconv.ParseFloat(response.Expires.String(), 64)
	if status != http.StatusOK && status != http.StatusCreated || unread != nil || response.Access == "" {
		return nil, TokenError(req.URL, status, response.Error, response.Why)
	}
	return &Grant{Access: response.Access, Life: time.Duration(min(seconds, MaxTokenLifetime.Seconds()) * float64(time.Second))}, nil
}

// TokenError describes a response without a usable token, given its HTTP status and its OAuth error code and description. The result is a
// *PermanentError unless a retry can succeed.
func TokenError(endpoint *url.URL, status int, code, description string) error {
	switch {
	case status == http.StatusTooManyRequests || status >= http.StatusInternalServerError:
		return fmt.Errorf("%s returned HTTP status %d", endpoint.Redacted(), status)
	case status != http.StatusOK && status != http.StatusCreated:
		return &PermanentError{fmt.Sprintf("%s returned HTTP status %d %.100s %.200s", endpoint.Redacted(), status, code, description)}
	}
	return &PermanentError{fmt.Sprintf("response from %s has no access_token", endpoint.Redacted())}
}
