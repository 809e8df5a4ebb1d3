package config

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// Provider is a config provider. It returns the value stored under key at path.
type Provider func(path, key string) (string, error)

// The built-in config providers, identified by Apache Kafka's class names.
const (
	FileProvider        = "org.apache.kafka.common.config.provider.FileConfigProvider"
	DirectoryProvider   = "org.apache.kafka.common.config.provider.DirectoryConfigProvider"
	EnvironmentProvider = "org.apache.kafka.common.config.provider.EnvVarConfigProvider"
)

const providersKey = "config.providers"

// placeholder matches ${provider:path:key} or ${provider:key}.
var placeholder = regexp.MustCompile(`\$\{([^}:]*):(?:([^}:]*):)?([^}]*)\}`)

// Fill resolves the ${...} placeholders in the values (ConfigTransformer). config.providers names the providers, and lookups holds their
// implementations by class name. The error lists every failed lookup (see NodeErrors).
func (p Properties) Fill(lookups map[string]Provider) (Properties, error) {
	named := map[string]Provider{}
	names, _ := p.Get(providersKey)
	for _, name := range splitList(names) {
		class, _ := p.Get(classKey(name))
		named[name] = lookups[strings.TrimSpace(class)] // ParseNode rejects unknown classes
	}
	out := slices.Clone(p)
	var errs []error
	for i := range out {
		property := &out[i]
		property.Value = placeholder.ReplaceAllStringFunc(property.Value, func(text string) string {
			parts := placeholder.FindStringSubmatch(text)
			lookup := named[parts[1]]
			if lookup == nil {
				return text
			}
			value, err := lookup(parts[2], parts[3])
			if err != nil {
				errs = append(errs, &NodeError{Key: property.Name, Line: property.Line, From: property.From, Err: fmt.Errorf("%s: %s: %w", property.Name, text, err)})
			}
			return value
		})
	}
	return out, errors.Join(errs...)
}

func classKey(provider string) string { return providersKey + "." + provider + ".class" }

// providerLine validates a config.providers.* property. It returns false for any other property.
func (p *nodeParser) providerLine(property Property) bool {
	if !strings.HasPrefix(property.Name, providersKey+".") {
		return false
	}
	if strings.HasSuffix(property.Name, ".class") &&
		!slices.Contains([]string{FileProvider, DirectoryProvider, EnvironmentProvider}, strings.TrimSpace(property.Value)) {
		p.fail(property.Name, "%s: kvorum cannot load Java classes; the built-in providers are %s, %s and %s",
			property.Name, FileProvider, DirectoryProvider, EnvironmentProvider)
	} else if !strings.HasSuffix(property.Name, ".class") {
		p.fail(property.Name, "%s: config provider parameters are not supported; remove the line", property.Name)
	}
	return true
}

// providers checks that every provider in config.providers has a class.
func (p *nodeParser) providers() {
	for _, name := range p.value(providersKey).List {
		if !p.set(classKey(name)) {
			p.fail(providersKey, "%s: provider %s has no class; set %s", providersKey, name, classKey(name))
		}
	}
}
