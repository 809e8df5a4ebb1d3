package mirror

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"
)

// Limits on the Credentials of one mirror. They are enough for a truststore with all public CAs.
const (
	MaxCredentialsBytes = 512 << 10
	// maxPropertyBytes applies to the properties that hold no PEM text.
	maxPropertyBytes = 4 << 10
)

const (
	jaasProperty          = "sasl.jaas.config"
	tokenEndpointProperty = "sasl.oauthbearer.token.endpoint.url"
)

// properties maps each allowed property to its size limit. The JAAS entry can hold the stores for an OAuth provider.
var properties = map[string]int{
	"security.protocol":                     maxPropertyBytes,
	"ssl.enabled.protocols":                 maxPropertyBytes,
	"ssl.endpoint.identification.algorithm": maxPropertyBytes,
	"ssl.truststore.type":                   maxPropertyBytes,
	"ssl.truststore.certificates":           MaxCredentialsBytes,
	"ssl.keystore.type":                     maxPropertyBytes,
	"ssl.keystore.key":                      MaxCredentialsBytes,
	"ssl.keystore.certificate.chain":        MaxCredentialsBytes,
	"ssl.key.password":                      maxPropertyBytes,

	"sasl.mechanism":                    maxPropertyBytes,
	jaasProperty:                        MaxCredentialsBytes,
	"sasl.kerberos.service.name":        maxPropertyBytes,
	"sasl.login.callback.handler.class": maxPropertyBytes,

	tokenEndpointProperty:                               maxPropertyBytes,
	"sasl.oauthbearer.client.credentials.client.id":     maxPropertyBytes,
	"sasl.oauthbearer.client.credentials.client.secret": maxPropertyBytes,
	"sasl.oauthbearer.scope":                            maxPropertyBytes,
	"sasl.oauthbearer.header.urlencode":                 maxPropertyBytes,
}

// IsCredential reports whether Credentials may have the client property with the given name.
func IsCredential(name string) bool { return properties[name] > 0 }

// Validate returns an error if c has a property that is not allowed or is too large, or if it would make a broker read a file other than a Kerberos
// keytab. The error contains no value. A broker validates the credentials again after it has resolved their placeholders, and then also checks the
// options of the parsed JAAS entry with ValidateJAASOptions.
func (c Credentials) Validate() error {
	total := 0
	for _, name := range slices.Sorted(maps.Keys(c)) {
		value := c[name]
		total += len(value)
		switch {
		case strings.HasSuffix(name, ".location"):
			return fileError(name)
		case !IsCredential(name):
			return fmt.Errorf("%.100q is not a supported client security property; remove it", name)
		case len(value) > properties[name]:
			return fmt.Errorf("%s exceeds the limit of %d bytes", name, properties[name])
		case !utf8.ValidString(value):
			return fmt.Errorf("%s is not valid UTF-8; specify keys and certificates in PEM format", name)
		}
	}
	if total > MaxCredentialsBytes {
		return fmt.Errorf("the credentials exceed the limit of %d bytes; remove the CA certificates that the source does not need", MaxCredentialsBytes)
	}
	if address := strings.ToLower(strings.TrimSpace(c[tokenEndpointProperty])); address != "" && !hasPrefix(address, "https://", "http://", "${") {
		return errors.New(tokenEndpointProperty + " must be an https or http URL, because brokers do not read token files for a mirror")
	}
	return nil
}

// ValidateJAASOptions returns an error if the options of sasl.jaas.config would make a broker read a file other than a Kerberos keytab.
func ValidateJAASOptions(options map[string]string) error {
	for _, name := range slices.Sorted(maps.Keys(options)) {
		if strings.HasSuffix(name, ".location") {
			return fmt.Errorf("%s: %w", jaasProperty, fileError(name))
		}
	}
	// The ticket cache on a broker belongs to the broker's own account.
	if options["keyTab"] == "" && (options["ticketCache"] != "" || strings.EqualFold(options["useTicketCache"], "true")) {
		return errors.New(jaasProperty + ": a mirror cannot use a Kerberos ticket cache; set principal, and set keyTab to a path that exists on every broker")
	}
	return nil
}

func fileError(name string) error {
	return fmt.Errorf("%.100q is not allowed, because brokers do not read stores for a mirror; specify the content in PEM format with "+
		"ssl.truststore.certificates, ssl.keystore.key and ssl.keystore.certificate.chain, or use a config provider", name)
}

func hasPrefix(text string, prefixes ...string) bool {
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(text, prefix) })
}
