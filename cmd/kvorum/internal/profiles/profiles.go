// Package profiles stores named connection settings in profiles.yaml. `kvorum profile` edits them, and package connect applies them.
package profiles

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"go.yaml.in/yaml/v3"

	"kvorum/cmd/kvorum/internal/env"
	"kvorum/internal/bounded/readall"
)

// Variable is the environment variable that selects a profile.
const Variable = "KVORUM_PROFILE"

// Profile holds the connection settings of one cluster.
type Profile struct {
	Brokers     []string `json:"brokers,omitempty" yaml:"brokers,omitempty"`
	Controllers []string `json:"controllers,omitempty" yaml:"controllers,omitempty"`
	Metrics     []string `json:"metrics,omitempty" yaml:"metrics,omitempty"`
	// CommandConfig is the absolute path of the client properties file for the brokers.
	CommandConfig string `json:"command_config,omitempty" yaml:"command_config,omitempty"`
	// ControllerConfig is the absolute path of the client properties file for the controllers.
	ControllerConfig string `json:"controller_config,omitempty" yaml:"controller_config,omitempty"`
}

// File is the content of profiles.yaml in the user's configuration directory.
type File struct {
	Current  string             `json:"current,omitempty" yaml:"current,omitempty"`
	Profiles map[string]Profile `json:"profiles" yaml:"profiles"`

	vars env.Vars // locate the file and select a profile
}

// Write replaces the file atomically, so that a concurrent command never reads a partial file. It does not fsync, so the old file may reappear after
// a power loss.
func (p *File) Write() error {
	path, err := Path(p.vars)
	if err != nil {
		return err
	}
	text, err := yaml.Marshal(p)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	next := path + ".new"
	if err := os.WriteFile(next, text, 0o600); err != nil {
		return fmt.Errorf("write the profiles: %w", err)
	}
	if err := os.Rename(next, path); err != nil {
		return fmt.Errorf("write the profiles: %w", err)
	}
	return nil
}

// named returns the profile with the given name, which must exist.
func (p *File) named(name string) (Profile, error) {
	found, ok := p.Profiles[name]
	if !ok {
		return Profile{}, fmt.Errorf("profile %q not found: list the profiles with `kvorum profile list`", name)
	}
	return found, nil
}

// Select returns the profile that a command uses: the named profile, or the one in the environment variable, or the current profile. It returns an
// empty profile if none is selected.
func (p *File) Select(name string) (string, Profile, error) {
	for _, n := range []string{name, p.vars.Get(Variable), p.Current} {
		if n != "" {
			found, err := p.named(n)
			return n, found, err
		}
	}
	return "", Profile{}, nil
}

// Use makes an existing profile the current profile.
func (p *File) Use(name string) error {
	_, err := p.named(name)
	p.Current = name
	return err
}

// Delete removes an existing profile.
func (p *File) Delete(name string) error {
	_, err := p.named(name)
	delete(p.Profiles, name)
	if p.Current == name {
		p.Current = ""
	}
	return err
}

// Path returns the path of profiles.yaml.
func Path(vars env.Vars) (string, error) {
	dir, err := vars.ConfigDir()
	if err != nil {
		return "", fmt.Errorf("find the user's configuration directory: %w", err)
	}
	return filepath.Join(dir, "kvorum", "profiles.yaml"), nil
}

// Read reads profiles.yaml. It returns no profiles if the file does not exist, or if there is no configuration directory, because services
// and containers often have no $HOME.
func Read(vars env.Vars) (*File, error) {
	p := &File{Profiles: map[string]Profile{}, vars: vars}
	path, err := Path(vars)
	if err != nil {
		return p, nil
	}
	text, err := readall.File(path)
	if errors.Is(err, fs.ErrNotExist) {
		return p, nil
	}
	if err == nil {
		err = yaml.Unmarshal(text, p)
	}
	if invalid, ok := errors.AsType[*yaml.TypeError](err); ok { // The library's message has several lines and names Go types.
		problem := invalid.Errors[0]
		if line, _, ok := strings.Cut(problem, "cannot unmarshal"); ok {
			problem = line + "wrong type of value: a profile is a mapping, and its brokers, controllers and metrics are lists"
		}
		err = errors.New(problem)
	}
	if err != nil {
		return nil, fmt.Errorf("read the profiles in %s: %w", path, err)
	}
	if p.Profiles == nil {
		p.Profiles = map[string]Profile{}
	}
	return p, nil
}

// Load reads profiles.yaml and returns the profile that File.Select selects for name.
func Load(vars env.Vars, name string) (Profile, error) {
	p, err := Read(vars)
	if err != nil {
		return Profile{}, err
	}
	_, found, err := p.Select(name)
	return found, err
}
