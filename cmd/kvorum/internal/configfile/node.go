// Package configfile reads a node's server.properties and environment variables, and client properties files, for the server and the other commands. It
// resolves config provider placeholders and registers their values with package redact.
package configfile

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"kvorum/cmd/kvorum/internal/env"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/redact"
	"kvorum/config"
	"kvorum/config/external"
	"kvorum/internal/textfile"
)

// Settings holds the node's configuration and its sources. The order of precedence is flags, environment variables, the file, and the defaults.
type Settings struct {
	// File is the path of server.properties, or empty if there is none.
	File        string
	Node        *config.Node
	Environment config.Environment
	Overrides   config.Properties
	// JavaOptions is the value of KAFKA_OPTS.
	JavaOptions string
}

// ReadNode reads a node's configuration without overrides. path may be empty.
func ReadNode(vars env.Vars, path string) (*config.Node, error) {
	s, err := ReadSettings(vars, path, nil)
	return s.Node, err
}

// ReadSettings reads a node's configuration from the file at path, if any, the environment variables, and the KEY=VALUE overrides.
func ReadSettings(vars env.Vars, path string, overrides []string) (s Settings, err error) {
	for _, text := range overrides {
		property, err := config.ParseOverride(text)
		if err != nil {
			return s, exit.UsageError(err.Error())
		}
		s.Overrides = s.Overrides.With(config.Properties{property})
	}
	s.JavaOptions = JavaOptions(vars)
	variables, storesErr := withStores(slices.Clone(vars), secretsDir)
	var envErr error
	s.Environment, envErr = config.ReadEnvironment(variables)
	invalid := errors.Join(envErr, storesErr)
	if s.File = path; path == "" {
		s.File = imageFile("/", invalid == nil && !identified(s.Environment.Properties) && !identified(s.Overrides))
	}
	if s.File == "" && invalid != nil {
		return s, invalid
	}
	s.Environment.IgnoreErrors(envErr)
	s.Environment.IgnoreErrors(storesErr)
	if s.File == "" && len(s.Environment.Properties) == 0 && len(s.Overrides) == 0 {
		return s, exit.UsageError("no node configuration found: specify server.properties with --config, or set environment variables such " +
			"as KAFKA_NODE_ID; `kvorum " +
			"dev` needs neither")
	}
	file, err := readFile(s.File)
	if err != nil {
		return s, err
	}
	s.Node, err = external.LoadNode(file.With(s.Environment.Properties).With(s.Overrides).WithListeners(), s.JavaOptions)
	if err == nil {
		redact.Register(s.File, s.Node.Resolver)
	}
	return s, withConfigSource(s.File, err)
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
