package main

import (
	"cmp"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"slices"
	"strings"

	"kvorum/config"
	"kvorum/config/external"
	"kvorum/security/jaas"
)

// javaOptions returns the JVM options that Apache Kafka's scripts would use. They can name a JAAS file.
func javaOptions() string { return os.Getenv("KAFKA_OPTS") }

// resolvedProperties reads a client properties file, if there is one, applies the overrides, and resolves the placeholders in both.
func resolvedProperties(file string, overrides map[string]string) (all config.Properties, err error) {
	if file != "" {
		if all, err = readProperties(file); err != nil {
			return nil, err
		}
	}
	for _, name := range slices.Sorted(maps.Keys(overrides)) {
		all = all.With(config.Properties{{Name: name, Value: overrides[name]}})
	}
	return resolveProperties(cmp.Or(file, "client properties"), all)
}

// zooKeeperProperties reads the ZooKeeper configs of a broker's file. The broker's other secrets need not be available to this process.
func zooKeeperProperties(file string) (config.Properties, error) {
	all, err := readProperties(file)
	if err != nil {
		return nil, err
	}
	return resolveProperties(file, slices.DeleteFunc(all, func(p config.Property) bool {
		return !strings.Contains(p.Name, "zookeeper.") && !strings.HasPrefix(p.Name, "password.encoder.") && !strings.HasPrefix(p.Name, "config.providers")
	}))
}

func resolveProperties(source string, written config.Properties) (config.Properties, error) {
	all, _, err := written.Resolve(external.NewProvider)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", source, err)
	}
	return all, nil
}

// withoutResolvedValues hides the values of a file's placeholders in an error. It reads the file again, so that the commands can pass properties
// around as plain maps. A pipe cannot be read twice.
func withoutResolvedValues(file string, err error) error {
	if info, missing := os.Stat(file); err == nil || missing != nil || !info.Mode().IsRegular() {
		return err
	}
	written, _ := readProperties(file) // the first read has reported any error
	_, resolver, _ := written.Resolve(external.NewProvider)
	return resolver.RedactError(err)
}

// logExternalSources logs the node's JAAS file, and the static configs that look like placeholders but are used literally.
func logExternalSources(logger *slog.Logger, cfg *config.Node) {
	path := jaas.FileOf(javaOptions())
	if _, err := external.ReadJAAS(path, javaOptions()); err != nil {
		logger.Warn("ignoring the JAAS file in KAFKA_OPTS", "error", err)
	} else if path != "" {
		logger.Info("loaded the JAAS file in KAFKA_OPTS", "file", path)
	}
	for _, name := range slices.Sorted(maps.Keys(cfg.Static)) {
		if config.HasPlaceholder(cfg.Static[name]) {
			logger.Warn("using ${...} as literal text, because config.providers declares no such provider", "key", name)
		}
	}
}
