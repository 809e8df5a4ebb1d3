package bucket

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"kvorum/config"
	"kvorum/config/objectstore"
	"kvorum/internal/textfile"
)

const (
	// credentialsTimeout limits each request of the IAM provider.
	credentialsTimeout = 10 * time.Second
	// reloadInterval is how long credentials from a file are used before the file is read again.
	reloadInterval = 10 * time.Second
)

// provider is one source of credentials.
type provider struct {
	name string
	credentials.Provider
	// reload is true if the source can change without its credentials expiring.
	reload bool
}

// providers returns the sources of credentials in order of precedence.
func (c S3Config) providers(host string) []provider {
	environment := provider{"the environment", &credentials.EnvAWS{}, false}
	profile := provider{"the shared credentials file", &credentials.FileAWSCredentials{}, true}
	role := provider{"the IAM role", &credentials.IAM{Client: &http.Client{Timeout: min(c.StallTimeout, credentialsTimeout)}}, false}
	switch {
	case c.AccessKeyID != "":
		return []provider{{"the configuration", &credentials.Static{Value: signed(c.AccessKeyID, c.SecretAccessKey, c.SessionToken)}, false}}
	case c.CredentialsFile != "":
		return []provider{{"the credentials file", &propertiesFile{path: c.CredentialsFile}, true}}
	case c.Credentials == objectstore.Environment:
		return []provider{environment}
	case c.Credentials == objectstore.Profile:
		return []provider{profile}
	case c.Credentials == objectstore.Role:
		return []provider{role}
	case strings.HasSuffix(host, ".amazonaws.com") || strings.HasSuffix(host, ".amazonaws.com.cn"):
		return []provider{environment, profile, role}
	}
	// Another service would not accept the role's credentials, and must not receive its session token.
	return []provider{environment, profile}
}

func signed(id, secret, token string) credentials.Value {
	return credentials.Value{AccessKeyID: id, SecretAccessKey: secret, SessionToken: token, SignerType: credentials.SignatureV4}
}

// credentialChain uses the first provider that has credentials. The S3 client's own chain never reads a file again, and sends anonymous requests if it
// finds no credentials, which hides the reason.
type credentialChain struct {
	providers []provider
	now       func() time.Time

	// The S3 client serializes the calls that use current and loaded.
	current *provider
	loaded  time.Time

	mu    sync.Mutex
	value credentials.Value
}

func (c *credentialChain) Retrieve() (credentials.Value, error) {
	return c.RetrieveWithCredContext(nil)
}

func (c *credentialChain) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	var reasons []string
	for i := range c.providers {
		p := &c.providers[i]
		value, err := p.RetrieveWithCredContext(cc)
		if err == nil && value.AccessKeyID != "" && value.SecretAccessKey != "" {
			c.current, c.loaded = p, c.now()
			c.mu.Lock()
			defer c.mu.Unlock()
			c.value = value
			return value, nil
		}
		if p == c.current && p.reload {
			// The file may be in the middle of a rewrite. Falling through to the next provider would change the identity.
			c.loaded = c.now()
			return c.value, nil
		}
		reasons = append(reasons, fmt.Sprintf("%s (%s)", p.name, reason(p, err)))
	}
	return credentials.Value{}, fmt.Errorf("%w: found no credentials in %s", ErrDenied, strings.Join(reasons, " or "))
}

// reason explains why a provider has no credentials. It omits the syntax errors of the shared credentials file, because they quote lines that may hold
// a secret.
func reason(p *provider, err error) string {
	_, quotesLines := p.Provider.(*credentials.FileAWSCredentials)
	if _, unreadable := errors.AsType[*os.PathError](err); err != nil && (unreadable || !quotesLines) {
		return err.Error()
	}
	return "no access key ID and secret access key"
}

func (c *credentialChain) IsExpired() bool {
	switch {
	case c.current == nil:
		return true
	case c.current.reload:
		expiration := c.value.Expiration
		return c.now().Sub(c.loaded) >= reloadInterval && expiration.IsZero() || !expiration.IsZero() && c.current.IsExpired()
	}
	return c.current.IsExpired()
}

// redact hides the current secrets in a message.
func (c *credentialChain) redact(message string) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, secret := range []string{c.value.SecretAccessKey, c.value.SessionToken} {
		if secret != "" {
			message = strings.ReplaceAll(message, secret, "[hidden]")
		}
	}
	return message
}

// propertiesFile provides the credentials in the file that the plugin's aws.credentials.file names.
type propertiesFile struct{ path string }

func (f *propertiesFile) Retrieve() (credentials.Value, error) {
	text, err := textfile.ReadProperties(f.path)
	if err != nil {
		return credentials.Value{}, err
	}
	properties, err := config.Parse(text)
	if err != nil {
		return credentials.Value{}, fmt.Errorf("%s: %w", f.path, err)
	}
	values := properties.Map()
	get := func(name string) string {
		return strings.TrimSpace(cmp.Or(values["rsm.config.storage.aws."+name], values["aws."+name]))
	}
	id, secret := get("access.key.id"), get("secret.access.key")
	if id == "" || secret == "" {
		return credentials.Value{}, fmt.Errorf("%s must set aws.access.key.id and aws.secret.access.key", f.path)
	}
	return signed(id, secret, get("session.token")), nil
}

func (f *propertiesFile) RetrieveWithCredContext(*credentials.CredContext) (credentials.Value, error) {
	return f.Retrieve()
}

func (f *propertiesFile) IsExpired() bool { return false }
