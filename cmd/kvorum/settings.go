package main

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"kvorum/config"
	"kvorum/config/external"
	"kvorum/config/jaas"
	"kvorum/internal/textfile"
)

// settings holds the node's configuration and its sources. The order of precedence is flags, environment variables, the file, and the defaults.
type settings struct {
	// file is the path of server.properties, or empty if there is none.
	file        string
	node        *config.Node
	environment config.Environment
	overrides   config.Properties
}

// readNode reads a node's configuration without overrides. path may be empty.
func readNode(path string) (*config.Node, error) {
	s, err := readSettings(path, nil)
	return s.node, err
}

// readSettings reads a node's configuration from the file at path, if any, the process environment, and the KEY=VALUE overrides.
func readSettings(path string, overrides []string) (s settings, err error) {
	for _, text := range overrides {
		property, err := config.ParseOverride(text)
		if err != nil {
			return s, usageError(err.Error())
		}
		s.overrides = s.overrides.With(config.Properties{property})
	}
	variables, unread := withStores(os.Environ(), secretsDir)
	var mistakes error
	s.environment, mistakes = config.ReadEnvironment(variables)
	wrong := errors.Join(mistakes, unread)
	if s.file = path; path == "" {
		s.file = imageFile("/", wrong == nil && !identified(s.environment.Properties) && !identified(s.overrides))
	}
	if s.file == "" && wrong != nil {
		return s, wrong
	}
	s.environment.IgnoreErrors(mistakes)
	s.environment.IgnoreErrors(unread)
	if s.file == "" && len(s.environment.Properties) == 0 && len(s.overrides) == 0 {
		return s, usageError("no node configuration found: specify server.properties with --config, or set environment variables such as KAFKA_NODE_ID; `kvorum " +
			"dev` needs neither")
	}
	file, err := readFile(s.file)
	if err != nil {
		return s, err
	}
	s.node, err = external.LoadNode(file.With(s.environment.Properties).With(s.overrides).WithListeners(), javaOptions())
	if err == nil {
		resolvers.Store(s.file, s.node.Resolver)
	}
	return s, withConfigSource(s.file, err)
}

// readFile reads a server.properties file. It returns nil if path is empty.
func readFile(path string) (config.Properties, error) {
	if path == "" {
		return nil, nil
	}
	text, err := textfile.ReadProperties(path)
	if err != nil {
		return nil, fmt.Errorf("read the configuration: %w", err)
	}
	properties, err := config.Parse(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return properties, nil
}

// Config file locations in the Apache Kafka container image. The kvorum image also contains defaultFile, which identifies it as a container. Outside
// these images, a node without --config reads no file.
const (
	mountedFile = "mnt/shared/config/server.properties" // mounted by the user
	defaultFile = "etc/kafka/docker/server.properties"  // configures a single-node cluster
)

// imageFile returns the config file under root that a containerized node reads by default, or "" if there is none. alone is true if no other setting
// assigns the node to a particular cluster.
func imageFile(root string, alone bool) string {
	exists := func(file string) bool {
		_, err := os.Stat(filepath.Join(root, file))
		return err == nil
	}
	switch {
	case !exists(defaultFile):
		return ""
	case exists(mountedFile):
		return filepath.Join(root, mountedFile)
	case alone:
		return filepath.Join(root, defaultFile)
	}
	return ""
}

// identified reports whether properties set the node's identity or cluster, as opposed to only tuning its behavior.
func identified(properties config.Properties) bool {
	return slices.ContainsFunc(properties, func(p config.Property) bool {
		switch p.Name {
		case "process.roles", "node.id", "broker.id", "controller.quorum.voters", "controller.quorum.bootstrap.servers", "zookeeper.connect":
			return true
		}
		return false
	})
}

// withConfigSource attributes each config error to its source: the file, an environment variable or a flag.
func withConfigSource(path string, err error) error {
	var file, others []error
	for _, e := range config.NodeErrors(err) {
		switch {
		case path == "" && e.From == "" && e.Key != "": // a missing config: name the variable that would set it
			e.From = config.Variable(e.Key)
			others = append(others, e)
		case path == "" || e.From != "":
			others = append(others, e)
		default:
			file = append(file, e)
		}
	}
	if len(file) > 0 {
		others = append([]error{fmt.Errorf("%s: %w", path, errors.Join(file...))}, others...)
	}
	return errors.Join(others...)
}

// log logs the sources of the configuration, without values because some are secret. It also warns about settings that have no effect, so that none
// is ignored silently.
func (s *settings) log(logger *slog.Logger) {
	if s.file != "" {
		logger.Info("loaded config file", "file", s.file)
	}
	var variables, overrides []string
	for _, p := range s.environment.Properties {
		variables = append(variables, p.From)
	}
	for _, p := range s.overrides {
		overrides = append(overrides, p.Name)
		if config.IsSecret(p.Name) {
			logger.Warn("secret is visible in the process list; set it in the file or in an environment variable", "key", p.Name)
		}
	}
	if len(variables) > 0 {
		logger.Info("loaded configs from environment variables", "variables", strings.Join(variables, " "))
	}
	if len(overrides) > 0 {
		logger.Info("loaded configs from --override", "keys", strings.Join(overrides, " "))
	}
	for _, v := range s.environment.Ignored {
		switch {
		case v.Name == "KAFKA_OPTS" && jaas.FileOf(javaOptions()) != "": // logExternalSources reports the JAAS file
		case v.Reason != "":
			logger.Warn("ignoring environment variable", "variable", v.Name, "reason", v.Reason)
		case v.Suggestion != "":
			logger.Warn("ignoring environment variable", "variable", v.Name, "did_you_mean", v.Suggestion)
		default:
			logger.Info("ignoring environment variable", "variable", v.Name)
		}
	}
	logExternalSources(logger, s.node)
	warnOfIgnoredConfigs(logger, s.node)
}
