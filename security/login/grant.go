package login

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"
)

// Grant is the token response of an OAuth provider.
type Grant struct {
	// Access is the access token for brokers. Life is its lifetime, or 0 if the provider does not specify one.
	Access string
	Life   time.Duration
	// Refresh is the refresh token and ID is the ID token. Either may be empty.
	Refresh, ID string
}

// PermanentError is a permanent error from the provider. Retrying does not help.
type PermanentError struct{ text string }

func (r *PermanentError) Error() string { return r.text }

// maxTokenLifetime caps the token lifetime that a provider reports.
const maxTokenLifetime = 24 * time.Hour

// Grant makes a single token request. The as function adds the client's credentials to it.
func (p *Provider) Grant(ctx context.Context, address string, form url.Values, as func(*http.Request)) (*Grant, error) {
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
		Refresh string      `json:"refresh_token"`
		ID      string      `json:"id_token"`
		Expires json.Number `json:"expires_in"`
		Error   string      `json:"error"`
		Why     string      `json:"error_description"`
	}
	unread := json.NewDecoder(bytes.NewReader(body)).Decode(&response)
	seconds, _ := strconv.ParseFloat(response.Expires.String(), 64)
	switch {
	case status == http.StatusTooManyRequests || status >= http.StatusInternalServerError:
		return nil, fmt.Errorf("%s returned HTTP status %d", req.URL.Redacted(), status)
	case status != http.StatusOK && status != http.StatusCreated:
		return nil, &PermanentError{fmt.Sprintf("%s returned HTTP status %d %.100s %.200s", req.URL.Redacted(), status, response.Error, response.Why)}
	case unread != nil || response.Access == "":
		return nil, &PermanentError{fmt.Sprintf("response from %s has no access_token", req.URL.Redacted())}
	}
	life := time.Duration(min(seconds, maxTokenLifetime.Seconds()) * float64(time.Second))
	return &Grant{Access: response.Access, Life: life, Refresh: response.Refresh, ID: response.ID}, nil
}
