package mirror

import (
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"kvorum/cmd/kvorum/internal/configfile"
	"kvorum/cmd/kvorum/internal/env"
	"kvorum/config"
	"kvorum/config/external"
	"kvorum/config/jaas"
	"kvorum/internal/bounded/readall"
	"kvorum/protocol/mirror"
	"kvorum/security/login"
	"kvorum/security/stores"
)

func addKeepPlaceholders(cmd *cobra.Command, keep *bool) {
	cmd.Flags().BoolVar(keep, "keep-placeholders", false, "store config provider placeholders unresolved, for each broker to resolve")
}

// readCredentials returns the properties of a client properties file that brokers need to connect to another cluster. It returns empty credentials,
// which mean plaintext, if file is empty.
func readCredentials(cmd *cobra.Command, file string, keepPlaceholders bool) (mirror.Credentials, error) {
	read := configfile.ClientProperties
	if keepPlaceholders && file != "" {
		read = readUnresolved
	}
	properties, err := read(file)
	if err == nil {
		properties, err = external.WithClientJAAS(properties, configfile.JavaOptions(env.Of(cmd)))
	}
	if err != nil {
		return nil, err
	}
	credentials, ignored, err := credentialsOf(properties)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	if len(ignored) > 0 {
		warnf(cmd, "%s: mirrors do not support %s", file, strings.Join(ignored, ", "))
	}
	return credentials, nil
}

// readUnresolved reads a client properties file, and resolves only the placeholders that this command needs to open the keystore and the truststore.
func readUnresolved(file string) (map[string]string, error) {
	written, err := configfile.ReadProperties(file)
	if err != nil {
		return nil, err
	}
	properties := written.Map()
	local := slices.DeleteFunc(slices.Clone(written), func(p config.Property) bool {
		return !strings.HasPrefix(p.Name, "config.providers") &&
			(properties["ssl.truststore.location"] == "" || !strings.HasPrefix(p.Name, "ssl.truststore.")) &&
			(properties["ssl.keystore.location"] == "" || !strings.HasPrefix(p.Name, "ssl.key"))
	})
	resolved, _, err := local.Resolve(external.NewProvider)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	maps.Copy(properties, resolved.Map())
	return properties, nil
}

// credentialsOf selects the security properties, and replaces the paths of stores with their contents. ignored lists the other security properties.
func credentialsOf(properties map[string]string) (_ mirror.Credentials, ignored []string, _ error) {
	all := map[string]string{}
	for name, value := range properties {
		all[name] = strings.TrimSpace(value)
	}
	if err := inlineStores(all); err != nil {
		return nil, nil, err
	}
	// The options of the JAAS entry can name the stores for an OAuth provider.
	if entry, err := jaas.Parse(all["sasl.jaas.config"]); err == nil && entry.Options["ssl.truststore.location"]+entry.Options["ssl.keystore.location"] != "" {
		if err := inlineStores(entry.Options); err != nil {
			return nil, nil, fmt.Errorf("sasl.jaas.config: %w", err)
		}
		all["sasl.jaas.config"] = entry.Line()
	}
	credentials := mirror.Credentials{}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if mirror.IsCredential(name) {
			credentials[name] = all[name]
		} else if strings.HasPrefix(name, "ssl.") || strings.HasPrefix(name, "sasl.") && !login.IsIAMHandler(all[name]) {
			ignored = append(ignored, name)
		}
	}
	return credentials, ignored, credentials.Validate()
}

// inlineStores replaces the keystore and truststore files in p with PEM text, because the brokers do not have the files.
func inlineStores(p map[string]string) error {
	if p["ssl.key.password"] == "" && p["ssl.keystore.password"] != "" {
		p["ssl.key.password"] = p["ssl.keystore.password"]
	}
	for _, store := range []struct {
		prefix, inline string
		convert        func(p map[string]string, parser *stores.Parser, content []byte) error
	}{{"ssl.truststore.", "certificates", inlineTruststore}, {"ssl.keystore.", "key", inlineKeystore}} {
		if location := store.prefix + "location"; p[location] != "" {
			if p[store.prefix+store.inline] != "" {
				return fmt.Errorf("%s and %s%s are both set; remove one of them", location, store.prefix, store.inline)
			}
			var parser stores.Parser
			content, err := readall.File(p[location])
			if err == nil {
				err = store.convert(p, &parser, content)
			}
			if err != nil {
				return fmt.Errorf("%s: %w", location, err)
			}
			login.WarnSkipped(location, parser.Skipped)
			p[store.prefix+"type"] = "PEM"
		}
		delete(p, store.prefix+"location")
		delete(p, store.prefix+"password")
	}
	return nil
}

func inlineTruststore(p map[string]string, parser *stores.Parser, content []byte) error {
	trusted, err := parser.Trusted(content, p["ssl.truststore.password"])
	var text strings.Builder
	for _, c := range trusted {
		text.WriteString(pemText("CERTIFICATE", c.Raw))
	}
	p["ssl.truststore.certificates"] = text.String()
	return err
}

func inlineKeystore(p map[string]string, parser *stores.Parser, content []byte) error {
	pairs, err := parser.Keys(content, p["ssl.keystore.password"], p["ssl.key.password"])
	if err != nil {
		return err
	}
	if len(pairs) != 1 {
		return errors.New("the keystore of a mirror must have exactly one key pair")
	}
	key, err := x509.MarshalPKCS8PrivateKey(pairs[0].PrivateKey)
	var chain strings.Builder
	for _, c := range pairs[0].Certificate {
		chain.WriteString(pemText("CERTIFICATE", c))
	}
	p["ssl.keystore.key"], p["ssl.keystore.certificate.chain"] = pemText("PRIVATE KEY", key), chain.String()
	delete(p, "ssl.key.password")
	return err
}

func pemText(kind string, der []byte) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
}
