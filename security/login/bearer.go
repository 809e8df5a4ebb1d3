package login

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"

	"kvorum/config/jaas"
	"kvorum/internal/backoff"
	"kvorum/internal/clock"
	"kvorum/internal/filewait"
	"kvorum/internal/textfile"
)

// tokenSource returns an access token.
type tokenSource interface {
	get(context.Context) (string, error)
}

// unsignedTokens creates tokens from JAAS options.
type unsignedTokens map[string]string

func (u unsignedTokens) get(context.Context) (string, error) { return unsigned(u, time.Now()), nil }

// tokenFile reads the token that another program keeps current.
type tokenFile struct {
	path string
	last atomic.Pointer[string]
}

// get returns the previous token while the file system fails, or while the file is empty because it is being replaced.
func (f *tokenFile) get(context.Context) (string, error) {
	token, err := f.read()
	if last := f.last.Load(); err != nil && last != nil {
		return *last, nil
	}
	return token, err
}

func (f *tokenFile) read() (string, error) {
	token, err := filewait.Do(f.path, textfile.ReadProperties)
	switch token = strings.TrimSpace(token); {
	case err == nil && token == "":
		err = fmt.Errorf("%s is empty", f.path)
	case err == nil:
		f.last.Store(&token)
	case !filewait.IsOutage(err):
		f.last.Store(nil)
	}
	return token, err
}

// bearer builds the OAUTHBEARER mechanism from client properties (OAuthBearerLoginCallbackHandler).
func bearer(p map[string]string) (sasl.Mechanism, error) {
	const handler = "OAuthBearerLoginCallbackHandler"
	if class := p["sasl.login.callback.handler.class"]; class != "" && !strings.HasSuffix(class, "."+handler) {
		return nil, fmt.Errorf("sasl.login.callback.handler.class=%s: Java classes cannot be loaded; only the built-in %s is supported", class, handler)
	}
	options := map[string]string{}
	if text := p["sasl.jaas.config"]; text != "" {
		line, err := jaas.Parse(text)
		if err != nil {
			return nil, fmt.Errorf("sasl.jaas.config: %w", err)
		}
		options = line.Options
	}
	source, err := newTokenSource(p, options)
	if err != nil {
		return nil, err
	}
	extensions := map[string]string{}
	for option, value := range options {
		if name, ok := strings.CutPrefix(option, "extension_"); ok {
			extensions[name] = value
		}
	}
	return bearerMechanism{oauth.Oauth(func(ctx context.Context) (oauth.Auth, error) {
		token, err := source.get(ctx)
		if err != nil {
			return oauth.Auth{}, fmt.Errorf("get a token for OAUTHBEARER: %w", err)
		}
		return oauth.Auth{Token: token, Extensions: extensions}, nil
	}), source}, nil
}

// bearerMechanism is an OAUTHBEARER mechanism that returns a clear error if the server rejects the token.
type bearerMechanism struct {
	sasl.Mechanism
	source tokenSource
}

// Authenticate implements sasl.Mechanism.
func (m bearerMechanism) Authenticate(ctx context.Context, host string) (sasl.Session, []byte, error) {
	s, first, err := m.Mechanism.Authenticate(ctx, host)
	return bearerSession{s}, first, err
}

type bearerSession struct{ sasl.Session }

// Challenge implements sasl.Session. A server that rejects the token responds with a JSON error (RFC 7628, 3.2.2).
func (s bearerSession) Challenge(response []byte) (bool, []byte, error) {
	if len(response) > 0 {
		return false, nil, fmt.Errorf("%w: the server rejected the token; see its log for the reason: %.200q", kerr.SaslAuthenticationFailed, response)
	}
	return s.Session.Challenge(response)
}

const (
	endpointKey = "sasl.oauthbearer.token.endpoint.url"
	// unsecuredClaimPrefix is the prefix of the JAAS options that set the claims of an unsigned token.
	unsecuredClaimPrefix = "unsecuredLoginStringClaim_"
)

// newTokenSource selects the source of tokens. It is a file, an OAuth provider or, for development brokers, the client itself.
func newTokenSource(p, options map[string]string) (tokenSource, error) {
	address := p[endpointKey]
	if file := FileOf(address); file != "" {
		return &tokenFile{path: file}, nil
	}
	if address == "" && options[unsecuredClaimPrefix+"sub"] != "" {
		return unsignedTokens(options), nil
	}
	if address == "" {
		return nil, errors.New(endpointKey + " is not set; set it to your OAuth provider's token endpoint, or to the file:///PATH of a token")
	}
	c := &credentials{
		address: address, id: cmp.Or(p["sasl.oauthbearer.client.credentials.client.id"], options["clientId"]),
		secret: cmp.Or(p["sasl.oauthbearer.client.credentials.client.secret"], options["clientSecret"]),
		scope:  cmp.Or(p["sasl.oauthbearer.scope"], options["scope"]),
	}
	if c.id == "" || c.secret == "" {
		return nil, errors.New("sasl.jaas.config: OAUTHBEARER needs a clientId and a clientSecret, as in " +
			`org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required clientId="ID" clientSecret="SECRET";`)
	}
	if strings.EqualFold(p["sasl.oauthbearer.header.urlencode"], "true") {
		c.id, c.secret = url.QueryEscape(c.id), url.QueryEscape(c.secret)
	}
	var err error
	if c.provider, err = NewProvider(address, options); err != nil {
		return nil, fmt.Errorf("%s: %w", endpointKey, err)
	}
	return c, nil
}

// unsigned creates an unsigned token (OAuthBearerUnsecuredLoginCallbackHandler).
func unsigned(options map[string]string, now time.Time) string {
	claims := map[string]any{"iat": now.Unix(), "exp": now.Add(time.Hour).Unix()}
	for option, value := range options {
		if name, ok := strings.CutPrefix(option, unsecuredClaimPrefix); ok {
			claims[name] = value
		}
	}
	text, _ := json.Marshal(claims) // cannot fail for strings and numbers
	return base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"none"}`)) + "." + base64.RawURLEncoding.EncodeToString(text) + "."
}

// credentials obtains tokens with the client credentials grant (RFC 6749, 4.4).
type credentials struct {
	provider          *Provider
	address           string
	id, secret, scope string

	mu    sync.Mutex
	token string
	fresh time.Time // the token is reused until this time
	// expiry is shortly before the token expires. Until then, the token bridges an outage of the provider.
	expiry time.Time
	// refreshAt is when RefreshToken sends its next request.
	refreshAt time.Time

	failure atomic.Pointer[tokenFailure] // nil if the latest request succeeded
}

type tokenFailure struct {
	err             error
	at, tokenExpiry time.Time
}

// While the previous token is valid, a connection waits at most renewalTimeout for a new token, and only one connection per renewalPause does so.
const (
	renewalTimeout = time.Second
	renewalPause   = 5 * time.Second
)

// providerCheckInterval is the time between two requests of RefreshToken if the provider specifies no token lifetime.
const providerCheckInterval = 30 * time.Second

// These are the retry settings for a failing provider. They match Apache Kafka's clients.
const (
	initialBackoff = 100 * time.Millisecond
	maxRetryTime   = 10 * time.Second
)

// get returns a token that has at least a fifth of its lifetime left, or the previous token if the provider fails.
func (c *credentials) get(ctx context.Context) (string, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if now := time.Now(); now.Before(c.expiry) {
		ctx, cancel := context.WithTimeout(ctx, renewalTimeout)
		defer cancel()
		if !now.Before(c.fresh) && c.renew(ctx) != nil {
			c.fresh = time.Now().Add(renewalPause)
		}
		return c.token, nil
	}
	start := time.Now()
	retry := backoff.Schedule{Initial: initialBackoff, Max: maxRetryTime}
	for attempt := 1; ; attempt++ {
		err := c.renew(ctx)
		if err == nil {
			return c.token, nil
		}
		pause := retry.Delay(attempt)
		if final := (*PermanentError)(nil); errors.As(err, &final) || time.Since(start)+pause > maxRetryTime || !clock.Sleep(ctx, pause) {
			return "", err
		}
	}
}

// renew makes a single token request. The caller must hold mu.
func (c *credentials) renew(ctx context.Context) error { return c.store(c.request(ctx)) }

// RefreshToken obtains an OAuth token in advance, and replaces it after half of its lifetime. It does nothing unless the tokens come from a provider.
// Connections do not wait for it, and CredentialProblems reports its failures.
func (s *Settings) RefreshToken(ctx context.Context) {
	m, _ := s.SASL().(bearerMechanism)
	c, ok := m.source.(*credentials)
	if !ok {
		return
	}
	c.mu.Lock()
	due := !time.Now().Before(c.refreshAt)
	c.mu.Unlock()
	if !due {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, maxRetryTime)
	defer cancel()
	token, life, err := c.request(ctx)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.store(token, life, err) != nil {
		c.refreshAt = time.Now().Add(renewalPause)
	}
}

func (c *credentials) request(ctx context.Context) (token string, life time.Duration, err error) {
	form := url.Values{"grant_type": {"client_credentials"}}
	if c.scope != "" {
		form.Set("scope", c.scope)
	}
	g, err := c.provider.grant(ctx, c.address, form, func(r *http.Request) { r.SetBasicAuth(c.id, c.secret) })
	if err != nil {
		return "", 0, err
	}
	return g.Access, g.Life, nil
}

// store records the result of a request, and returns err. The caller must hold mu.
func (c *credentials) store(token string, life time.Duration, err error) error {
	now := time.Now()
	switch {
	case err == nil:
		c.token, c.fresh, c.expiry = token, now.Add(life*4/5), now.Add(max(life*4/5, life-renewalPause))
		c.refreshAt = now.Add(max(cmp.Or(life/2, providerCheckInterval), renewalPause))
		c.failure.Store(nil)
	case !errors.Is(err, context.Canceled):
		c.failure.Store(&tokenFailure{err, now, c.expiry})
	}
	return err
}
