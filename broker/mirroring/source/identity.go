package source

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"kvorum/config"
	"kvorum/config/external"
	"kvorum/config/jaas"
	"kvorum/protocol/mirror"
	"kvorum/security/login"
)

const (
	jaasProperty   = "sasl.jaas.config"
	maxKeytabBytes = 1 << 20
	// maxErrorBytes limits an error message, which can quote the source.
	maxErrorBytes = 1000
)

// identity holds the credentials with their placeholders resolved, and the client settings that were built from them.
type identity struct {
	resolved mirror.Credentials
	// options holds the JAAS entry's options.
	options  map[string]string
	resolver *config.Resolver // hides the resolved values
	settings *login.Settings
}

// currentIdentity resolves the placeholders again, so that a new connection uses a rotated secret.
func (c *Cluster) currentIdentity() (*identity, error) {
	next, err := resolve(c.cfg.Credentials, c.cfg.Static)
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.identity == nil || !maps.Equal(c.identity.resolved, next.resolved) {
		if err := next.load(); err != nil {
			return nil, next.redact(err)
		}
		c.identity = next
	}
	return c.identity, nil
}

// mirrorProviders returns the declarations of the config providers that a mirror may use, which are those named mirror or mirror-*. The creator of a
// mirror chooses the address that receives the resolved values, and must not be able to send the broker's own secrets there.
func mirrorProviders(static map[string]string) config.Properties {
	const key = "config.providers"
	var names []string
	for name := range strings.SplitSeq(static[key], ",") {
		if name = strings.TrimSpace(name); name == "mirror" || strings.HasPrefix(name, "mirror-") {
			names = append(names, name)
		}
	}
	declared := config.Properties{{Name: key, Value: strings.Join(names, ",")}}
	for name, value := range static {
		if strings.HasPrefix(name, key+".") {
			declared = append(declared, config.Property{Name: name, Value: value})
		}
	}
	return declared
}

// resolve replaces the placeholders in credentials.
func resolve(credentials mirror.Credentials, static map[string]string) (*identity, error) {
	if err := credentials.Validate(); err != nil { // In particular, the credentials must not declare providers.
		return nil, err
	}
	var written config.Properties
	for _, name := range slices.Sorted(maps.Keys(credentials)) {
		written = append(written, config.Property{Name: name, Value: credentials[name]})
	}
	properties, resolver, err := append(written, mirrorProviders(static)...).Resolve(external.NewProvider)
	if err != nil {
		return nil, err
	}
	id := &identity{resolved: mirror.Credentials{}, resolver: resolver}
	for _, p := range properties[:len(credentials)] {
		id.resolved[p.Name] = p.Value
	}
	return id, nil
}

// load validates the resolved credentials and builds the settings.
func (id *identity) load() (err error) {
	if text := id.resolved[jaasProperty]; text != "" {
		entry, err := jaas.Parse(text)
		if err != nil { // The parser's error can quote a part of a secret.
			return errors.New(jaasProperty + ` is not a valid JAAS entry; use the form MODULE required NAME="VALUE"; and check the secrets for quotes ` +
				"and line breaks")
		}
		id.options = entry.Options
	}
	for _, values := range []map[string]string{id.resolved, id.options} {
		for name, value := range values {
			if strings.HasPrefix(value, "${") && strings.HasSuffix(value, "}") && config.HasPlaceholder(value) {
				return fmt.Errorf("%s has a placeholder for an unknown config provider; a mirror can use only a provider that is named mirror or "+
					"mirror-*, and that every broker declares in config.providers", name)
			}
		}
	}
	if err := id.resolved.Validate(); err != nil {
		return err
	}
	if err := mirror.ValidateJAASOptions(id.options); err != nil {
		return err
	}
	if err := id.checkKeytab(); err != nil {
		return err
	}
	id.settings, err = login.FromProperties(id.resolved)
	return err
}

// checkKeytab keeps Kerberos from using the ticket cache of the broker's account, and from reading a device or a pipe.
func (id *identity) checkKeytab() error {
	protocol, err := login.Protocol(id.resolved)
	if mechanism := strings.TrimSpace(id.resolved["sasl.mechanism"]); err != nil || !protocol.SASL() || mechanism != "" && mechanism != config.GSSAPI {
		return err
	}
	path := strings.TrimPrefix(id.options["keyTab"], "FILE:")
	if path == "" {
		return errors.New("set sasl.mechanism, or for Kerberos, set principal and keyTab in " + jaasProperty)
	}
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() || info.Size() > maxKeytabBytes {
		return fmt.Errorf("the keytab %s must be a regular file of at most %d bytes on every broker", path, maxKeytabBytes)
	}
	return nil
}

// Redact returns an error whose message is safe to show: it has no secret of the mirror, no control character, and a bounded length. The errors of Dial
// and Metadata are already redacted. Use Redact for the errors of a connection, which can come from reauthentication.
func (c *Cluster) Redact(err error) error {
	c.mu.Lock()
	id := cmp.Or(c.identity, &identity{})
	c.mu.Unlock()
	return id.redact(err)
}

// secretName matches the properties and JAAS options whose values are secret.
var secretName = regexp.MustCompile(`(?i)(password|secret|secretAccessKey|sessionToken)$`)

func (id *identity) redact(err error) error {
	if err == nil {
		return nil
	}
	text := err.Error()
	for _, values := range []map[string]string{id.resolved, id.options} {
		for name, value := range values {
			if secretName.MatchString(name) && len(value) >= minHidden {
				text = strings.ReplaceAll(text, value, "[hidden]")
			}
		}
	}
	if id.resolver != nil {
		text = id.resolver.RedactMessage(text)
	}
	return &redactedError{Printable(text, maxErrorBytes), err}
}

// minHidden is the length from which a secret is hidden. Replacing a shorter one within ordinary words would reveal it.
const minHidden = 6

// Printable truncates a text from the source to limit bytes, and replaces its control characters and invalid bytes.
func Printable(text string, limit int) string {
	if len(text) > limit {
		text = text[:limit] + "..."
	}
	return strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return ' '
		}
		return r
	}, text)
}

type redactedError struct {
	text  string
	cause error
}

func (e *redactedError) Error() string { return e.text }
func (e *redactedError) Unwrap() error { return e.cause }
