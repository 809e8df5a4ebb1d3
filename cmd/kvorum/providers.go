package main

import (
	"cmp"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"

	"kvorum/config"
	"kvorum/config/external"
	"kvorum/config/jaas"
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
	all, resolver, err := written.Resolve(external.NewProvider)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", source, err)
	}
	resolvers.Store(source, resolver)
	return all, nil
}

// resolvers maps each properties file that this process has read to its *config.Resolver. Commands pass properties around as plain maps, and any later
// error can quote an address or a path from them.
var resolvers sync.Map

// withoutResolvedValues hides the values of config providers in the text of an error.
func withoutResolvedValues(text string) string {
	for _, r := range resolvers.Range {
		text = r.(*config.Resolver).RedactMessage(text)
	}
	return text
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
