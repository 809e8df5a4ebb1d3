package main

import (
	"errors"
	"os"
	"path/filepath"
	"strings"

	"kvorum/config"
)

// configProviders holds the config providers that resolve ${...} references in server.properties, so that the file does not need to contain secrets.
var configProviders = map[string]config.Provider{
	config.FileProvider: func(path, key string) (string, error) {
		properties, err := readFile(path)
		value, ok := properties.Get(key)
		if err == nil && !ok {
			err = errors.New("key not found in the file")
		}
		return value, err
	},
	config.DirectoryProvider: func(path, key string) (string, error) {
		if filepath.Base(key) != key {
			return "", errors.New("not the name of a file in the directory")
		}
		text, err := os.ReadFile(filepath.Join(path, key))
		return strings.TrimRight(string(text), "\r\n"), err
	},
	config.EnvironmentProvider: func(_, key string) (string, error) {
		value, ok := os.LookupEnv(key)
		if !ok {
			return "", errors.New("environment variable is not set")
		}
		return value, nil
	},
}
