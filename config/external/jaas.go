package external

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"kvorum/config"
	"kvorum/config/jaas"
	"kvorum/internal/textfile"
)

// ReadJAAS reads a JAAS file, and expands its references to the system properties in javaOptions. It returns nil if path is empty.
func ReadJAAS(path, javaOptions string) (jaas.File, error) {
	if path == "" {
		return nil, nil
	}
	text, err := textfile.ReadProperties(path)
	if err != nil {
		return nil, fmt.Errorf("read the JAAS file: %w", err)
	}
	file, err := jaas.ParseFile(text)
	if err == nil {
		home, _ := os.UserHomeDir() // an unknown directory is an undefined property
		dir, _ := os.Getwd()
		predefined := map[string]string{"/": string(os.PathSeparator), "user.home": home, "user.dir": dir, "user.name": os.Getenv("USER")}
		err = file.Expand(func(name string) string { return cmp.Or(jaas.Option(javaOptions, name), predefined[name]) })
	}
	if err != nil {
		return nil, fmt.Errorf("invalid JAAS file %s: %w", path, err)
	}
	return file, nil
}

// LoadNode parses a node's properties with the built-in providers and the JAAS file that javaOptions name. An unusable JAAS file stops only a node
// that lacks credentials without it, because KAFKA_OPTS often outlives the file.
func LoadNode(properties config.Properties, javaOptions string) (*config.Node, error) {
	path := jaas.FileOf(javaOptions)
	file, unusable := ReadJAAS(path, javaOptions)
	n, err := config.LoadNode(properties, config.Sources{Providers: NewProvider, JAAS: file})
	all := config.NodeErrors(err)
	i := slices.IndexFunc(all, func(e *config.NodeError) bool { _, set := properties.Get(e.Key); return config.IsJAAS(e.Key) && !set })
	if i >= 0 && path != "" {
		hint := fmt.Errorf("or complete the listener's KafkaServer section in the JAAS file %s", path)
		all[i].Err = fmt.Errorf("%w (%w)", all[i].Err, cmp.Or(unusable, hint))
	}
	return n, err
}

// WithClientJAAS returns a client's properties with sasl.jaas.config taken from the KafkaClient section of the JAAS file that javaOptions name. The
// file is read only if the client uses SASL and does not set the property (JaasContext.loadClientContext).
func WithClientJAAS(properties map[string]string, javaOptions string) (map[string]string, error) {
	const key = "sasl.jaas.config"
	path := jaas.FileOf(javaOptions)
	if path == "" || strings.TrimSpace(properties[key]) != "" || !strings.Contains(strings.ToUpper(properties["security.protocol"]), "SASL_") {
		return properties, nil
	}
	file, err := ReadJAAS(path, javaOptions)
	if err != nil {
		return nil, fmt.Errorf("KAFKA_OPTS: %w", err)
	}
	mechanism := cmp.Or(strings.TrimSpace(properties["sasl.mechanism"]), config.GSSAPI)
	login, ok := file.Client(mechanism)
	switch {
	case ok:
		properties = maps.Clone(properties)
		properties[key] = login.Line()
	case mechanism == config.Plain || strings.HasPrefix(mechanism, "SCRAM-"): // the other mechanisms have further sources of credentials
		return nil, errors.New(key + " is not set, and the JAAS file " + path + " in KAFKA_OPTS has no KafkaClient section with a user name and password")
	}
	return properties, nil
}
