package config

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"kvorum/config/configdef"
)

// Provider is a config provider. It returns the value stored under key at path. It must be safe for concurrent use, and its errors must not quote
// anything that it has read.
type Provider func(path, key string) (string, error)

// ProviderFactory creates a built-in provider from its class name and its config.providers.NAME.param.* properties. Package config/external has the
// implementation, because this package performs no I/O.
type ProviderFactory func(class string, params map[string]string) (Provider, error)

// The built-in config providers, identified by Apache Kafka's class names.
const (
	FileProvider        = "org.apache.kafka.common.config.provider.FileConfigProvider"
	DirectoryProvider   = "org.apache.kafka.common.config.provider.DirectoryConfigProvider"
	EnvironmentProvider = "org.apache.kafka.common.config.provider.EnvVarConfigProvider"
)

// The parameters that restrict what the built-in providers can read (KIP-993, KIP-887).
const (
	AllowedPaths     = "allowed.paths"
	AllowlistPattern = "allowlist.pattern"
)

// providerParams holds the only parameter of each built-in provider.
var providerParams = map[string]string{FileProvider: AllowedPaths, DirectoryProvider: AllowedPaths, EnvironmentProvider: AllowlistPattern}

const providersKey = "config.providers"

// maxResolvedBytes limits what the providers contribute to one value, because a short value can refer to a large file many times.
const maxResolvedBytes = 4 << 20

// placeholder matches ${provider:path:key} or ${provider:key}.
var placeholder = regexp.MustCompile(`\$\{([^}:]*):(?:([^}:]*):)?([^}]*)\}`)

// HasPlaceholder reports whether a value has the syntax of a reference to a config provider.
func HasPlaceholder(value string) bool { return placeholder.MatchString(value) }

// Resolver resolves placeholders with the providers that one properties file declares (ConfigTransformer). A node uses the Resolver of its static
// configuration for its dynamic configs too, so a client can neither add a provider nor lift its restrictions. A Resolver is immutable, and a nil
// *Resolver has no providers.
type Resolver struct {
	providers map[string]Provider
	// invalid holds the errors of the providers that could not be created. They stop a node, but stop a client only if it uses the provider.
	invalid []error
	static  resolutions
	// deferred is true if only the brokers resolve the dynamic configs (see Deferred).
	deferred bool
}

// resolution records how the placeholders in one value were resolved.
type resolution struct {
	written string   // the value with its placeholders
	value   string   // the value with the placeholders replaced
	parts   []string // what the providers returned
	err     error    // the first failure
}

// resolutions holds the configs of one layer that contain placeholders, by name.
type resolutions map[string]resolution

// Resolve returns the properties with their placeholders resolved. As in Apache Kafka, text that names no declared provider is not a placeholder.
// The error lists every property that cannot be resolved (see NodeErrors). Such a property is returned as it was written.
func (p Properties) Resolve(factory ProviderFactory) (Properties, *Resolver, error) {
	r := &Resolver{providers: map[string]Provider{}, static: resolutions{}}
	names, _ := p.Get(providersKey)
	for _, name := range configdef.SplitList(strings.TrimSpace(names)) {
		provider, err := p.provider(name, factory)
		if err != nil {
			r.invalid = append(r.invalid, err)
			provider = func(_, _ string) (string, error) { return "", errors.Unwrap(err) }
		}
		r.providers[name] = provider
	}
	out := slices.Clone(p)
	var errs []error
	for i, property := range p {
		if isProviderConfig(property.Name) {
			continue
		}
		switch res := r.resolve(property.Value, nil); {
		case res.err != nil:
			errs = append(errs, p.errorAt(property.Name, "%w", res.err))
		case len(res.parts) > 0:
			out[i].Value, r.static[property.Name] = res.value, res
		}
	}
	return out, r, errors.Join(errs...)
}

// provider creates the named provider. An unknown parameter is an error, because a misspelled restriction would allow everything.
func (p Properties) provider(name string, factory ProviderFactory) (Provider, error) {
	prefix := providersKey + "." + name + "."
	class, set := p.Get(prefix + "class")
	class = strings.TrimSpace(class)
	param := providerParams[class]
	switch {
	case !set:
		return nil, p.errorAt(providersKey, "provider %s has no class; set %sclass", name, prefix)
	case param == "":
		return nil, p.errorAt(prefix+"class", "%w", errProviderClass)
	}
	params := map[string]string{}
	for _, property := range p {
		switch given, ok := strings.CutPrefix(property.Name, prefix+"param."); {
		case ok && given != param:
			return nil, p.errorAt(property.Name, "the only parameter of this provider is %s", param)
		case ok:
			params[param] = strings.TrimSpace(property.Value)
		}
	}
	provider, err := factory(class, params)
	if err != nil {
		return nil, p.errorAt(prefix+"param."+param, "%w", err)
	}
	return provider, nil
}

var errProviderClass = fmt.Errorf("kvorum cannot load Java classes; the built-in providers are %s, %s and %s", FileProvider, DirectoryProvider,
	EnvironmentProvider)

// errorAt returns an error for the named property, along with where the property was set.
func (p Properties) errorAt(name, format string, args ...any) error {
	e := &NodeError{Key: name, Err: fmt.Errorf("%s: %w", name, fmt.Errorf(format, args...))}
	if i := slices.IndexFunc(p, func(property Property) bool { return property.Name == name }); i >= 0 {
		e.Line, e.From = p[i].Line, p[i].From
	}
	return e
}

// unresolvedMark replaces a placeholder that cannot be resolved. It is a Unicode noncharacter, so no legitimate value contains it.
const unresolvedMark = "\uffff"

// resolve replaces the placeholders in one value. The replacements are not searched for further placeholders. Text that names an undeclared provider
// stays as it is, unless required reports that it was meant as a placeholder.
func (r *Resolver) resolve(written string, required func(text, provider string) bool) resolution {
	res, size := resolution{written: written}, 0
	value := placeholder.ReplaceAllStringFunc(written, func(text string) string {
		match := placeholder.FindStringSubmatch(text)
		var part string
		var err error
		switch {
		case size > maxResolvedBytes:
			err = fmt.Errorf("the value exceeds the limit of %d bytes", maxResolvedBytes)
		case r.isDeferred() && (r.providers[match[1]] != nil || required(text, match[1])):
			err = errDeferred
		case r != nil && r.providers[match[1]] != nil:
			part, err = r.providers[match[1]](match[2], match[3])
		case required != nil && required(text, match[1]):
			err = errors.New("the provider is not declared in config.providers in the node's server.properties")
		default:
			return text
		}
		if err != nil {
			if res.err == nil {
				res.err = fmt.Errorf("%s: %w", text, err)
			}
			return unresolvedMark
		}
		res.parts, size = append(res.parts, part), size+len(part)
		return part
	})
	res.value = value
	return res
}

func isProviderConfig(name string) bool { return strings.HasPrefix(name+".", providersKey+".") }

// providerLine validates a config.providers.* property in isolation. It returns false for any other property.
func (p *nodeParser) providerLine(property Property) bool {
	switch name := property.Name; {
	case !isProviderConfig(name):
		return false
	case strings.HasSuffix(name, ".class"):
		if providerParams[strings.TrimSpace(property.Value)] == "" {
			p.fail(name, "%s: %w", name, errProviderClass)
		}
	case !strings.HasSuffix(name, ".param."+AllowedPaths) && !strings.HasSuffix(name, ".param."+AllowlistPattern):
		p.fail(name, "%s: unknown provider config; use class, param.%s or param.%s after the provider's name", name, AllowedPaths, AllowlistPattern)
	}
	return true
}

// providers checks that every provider has a class, and that every parameter belongs to a provider.
func (p *nodeParser) providers(properties Properties) {
	for _, name := range p.value(providersKey).List {
		if class := providersKey + "." + name + ".class"; !p.set(class) {
			p.fail(providersKey, "%s: provider %s has no class; set %s", providersKey, name, class)
		}
	}
	for _, property := range properties {
		if owner, _, ok := strings.Cut(property.Name, ".param."); ok && isProviderConfig(owner) && !p.set(owner+".class") {
			p.fail(property.Name, "%s restricts no provider, because %s.class is not set; correct the provider's name", property.Name, owner)
		}
	}
}
