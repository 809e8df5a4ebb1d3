package configfile

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"kvorum/cmd/kvorum/internal/env"
	"kvorum/cmd/kvorum/internal/redact"
	"kvorum/config"
	"kvorum/config/external"
	"kvorum/internal/textfile"
)

// JavaOptions returns the JVM options that Apache Kafka's scripts would use. They can name a JAAS file.
func JavaOptions(vars env.Vars) string { return vars.Get("KAFKA_OPTS") }

// ResolvedProperties reads a client properties file, if there is one, applies the overrides, and resolves the placeholders in both.
func ResolvedProperties(file string, overrides map[string]string) (all config.Properties, err error) {
	if file != "" {
		if all, err = ReadProperties(file); err != nil {
			return nil, err
		}
	}
	for _, name := range slices.Sorted(maps.Keys(overrides)) {
		all = all.With(config.Properties{{Name: name, Value: overrides[name]}})
	}
	return resolveProperties(cmp.Or(file, "client properties"), all)
}

// ZooKeeperProperties reads the ZooKeeper configs of a broker's file. The broker's other secrets need not be available to this process.
func ZooKeeperProperties(file string) (config.Properties, error) {
	all, err := ReadProperties(file)
	if err != nil {
		return nil, err
	}
	return resolveProperties(file, slices.DeleteFunc(all, func(p config.Property) bool {
		return !strings.Contains(p.Name, "zookeeper.") && !strings.HasPrefix(p.Name, "password.encoder.") && !strings.HasPrefix(p.Name, "config.providers")
	}))
}

func resolveProperties(source string, written config.Properties) (config.Properties, error) {
	all, resolver, err := written.Resolve(external.NewProvider)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", source, err)
	}
	redact.Register(source, resolver)
	return all, nil
}

// ClientProperties reads the --command-config file and resolves its placeholders. It returns nil if no file is given. The tools use the security
// properties and ignore those that tune the Java client.
func ClientProperties(file string) (map[string]string, error) {
	if file == "" {
		return nil, nil
	}
	found, err := ResolvedProperties(file, nil)
	if err != nil {
		return nil, err
	}
	return found.Map(), nil
}

// ReadProperties parses a properties file without resolving its placeholders.
func ReadProperties(file string) (config.Properties, error) {
	text, err := textfile.ReadProperties(file)
	if err != nil {
		return nil, err
	}
	found, err := config.Parse(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	return found, nil
}
