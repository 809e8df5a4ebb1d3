// Package external reads what a configuration refers to outside of itself: the files and environment variables of config providers, and the JAAS file
// that KAFKA_OPTS names. It is the shell around package config, and nodes and commands share it.
package external

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"kvorum/config"
	"kvorum/internal/bounded/regex"
	"kvorum/internal/filewait"
	"kvorum/internal/textfile"
)

// NewProvider is the config.ProviderFactory of the built-in providers.
func NewProvider(class string, params map[string]string) (config.Provider, error) {
	if class == config.EnvironmentProvider {
		return environment(params)
	}
	allowed, err := parseAllowedPaths(params[config.AllowedPaths])
	if err != nil {
		return nil, err
	}
	if class == config.DirectoryProvider {
		return allowed.fileInDirectory, nil
	}
	return allowed.property, nil
}

func environment(params map[string]string) (config.Provider, error) {
	pattern, set := params[config.AllowlistPattern]
	if !set {
		pattern = ".*"
	}
	allowed, err := regex.Local.CompileWhole(pattern)
	if err != nil {
		return nil, err
	}
	return func(_, name string) (string, error) {
		if !allowed.MatchString(name) {
			return "", errors.New("the variable does not match the provider's " + config.AllowlistPattern)
		}
		value, ok := os.LookupEnv(name)
		if !ok {
			return "", errors.New("environment variable is not set")
		}
		return value, nil
	}, nil
}

// allowedPaths holds the files and directories that a provider can read. If it is empty, the provider can read any file.
type allowedPaths []string

func parseAllowedPaths(text string) (allowedPaths, error) {
	if text == "" {
		return nil, nil
	}
	var all allowedPaths
	for path := range strings.SplitSeq(text, ",") {
		if path = strings.TrimSpace(path); !filepath.IsAbs(path) {
			return nil, fmt.Errorf("%q is not an absolute path", path)
		}
		all = append(all, filepath.Clean(path))
	}
	return all, nil
}

// property implements FileConfigProvider.
func (a allowedPaths) property(path, key string) (string, error) {
	content, err := filewait.Do(path, a.read)
	if err != nil {
		return "", err
	}
	text, err := textfile.DecodeProperties(path, content)
	if err != nil {
		return "", err
	}
	properties, err := config.Parse(text)
	if err != nil {
		return "", err
	}
	value, ok := properties.Get(key)
	if !ok {
		return "", errors.New("key not found in the file")
	}
	return value, nil
}

// fileInDirectory implements DirectoryConfigProvider.
func (a allowedPaths) fileInDirectory(path, key string) (string, error) {
	if filepath.Base(key) != key {
		return "", errors.New("not the name of a file in the directory")
	}
	content, err := filewait.Do(filepath.Join(path, key), a.read)
	return strings.TrimRight(string(content), "\r\n"), err
}

// maxFileBytes limits the size of a file that a provider reads. It is also the limit of a Kubernetes Secret.
const maxFileBytes = 1 << 20

// read reads a regular file. A client can choose the path, so a pipe, a device or a log segment must neither block the node nor exhaust its memory.
func (a allowedPaths) read(path string) ([]byte, error) {
	f, err := a.open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if info, err := f.Stat(); err != nil || !info.Mode().IsRegular() {
		return nil, errors.New("not a regular file")
	}
	content, err := io.ReadAll(io.LimitReader(f, maxFileBytes+1))
	if len(content) > maxFileBytes {
		return nil, fmt.Errorf("the file exceeds the limit of %d bytes", maxFileBytes)
	}
	return content, err
}

var errNotAllowed = errors.New("the path is outside the provider's " + config.AllowedPaths)

// open opens a file if it is under an allowed path after all symbolic links are followed. The allowed paths are evaluated each time, because
// Kubernetes updates a mounted Secret by replacing a link.
func (a allowedPaths) open(path string) (*os.File, error) {
	const flags = os.O_RDONLY | syscall.O_NONBLOCK
	if len(a) == 0 {
		return os.OpenFile(path, flags, 0)
	}
	path = filepath.Clean(path)
	target, missing := filepath.EvalSymlinks(path)
	for _, allowed := range a {
		if _, inside := relative(allowed, path); inside && missing != nil { // the error must not reveal which files exist elsewhere
			if e := (*fs.PathError)(nil); errors.As(missing, &e) {
				return nil, e.Err
			}
			return nil, missing
		}
		allowed, err := filepath.EvalSymlinks(allowed)
		name, inside := relative(allowed, target)
		if err != nil || missing != nil || !inside {
			continue
		}
		if name == "." {
			return os.OpenFile(target, flags, 0)
		}
		root, err := os.OpenRoot(allowed) // a link that has appeared since the check cannot lead out of a root
		if err != nil {
			return nil, err
		}
		f, err := root.OpenFile(name, flags, 0)
		_ = root.Close() // nothing was written
		return f, err
	}
	return nil, errNotAllowed
}

// relative returns path relative to dir, and reports whether path is dir or lies under it.
func relative(dir, path string) (string, bool) {
	name, err := filepath.Rel(dir, path)
	return name, err == nil && filepath.IsLocal(name)
}
