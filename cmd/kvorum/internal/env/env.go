// Package env holds the environment variables of one invocation of a command. Package main passes them in along with the standard streams, and commands read
// them here instead of from package os. Several commands can therefore run in one process, each with its own profile and secrets.
//
// Code that the commands share with a running node still reads the process's environment: config providers, Kerberos and the S3 client.
package env

import (
	"context"
	"errors"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// Vars lists environment variables as NAME=VALUE, like os.Environ. If a name is repeated, its last value applies.
type Vars []string

type contextKey struct{}

// NewContext returns a context that carries vars. Execute the root command with it.
func NewContext(ctx context.Context, vars Vars) context.Context {
	return context.WithValue(ctx, contextKey{}, vars)
}

// FromContext returns the variables that ctx carries. It never falls back to the process's environment.
func FromContext(ctx context.Context) Vars {
	vars, _ := ctx.Value(contextKey{}).(Vars)
	return vars
}

// Of returns the variables of a running command.
func Of(cmd *cobra.Command) Vars {
	if cmd.Context() == nil {
		return nil
	}
	return FromContext(cmd.Context())
}

// Lookup is like os.LookupEnv.
func (v Vars) Lookup(name string) (value string, set bool) {
	for _, variable := range slices.Backward(v) {
		if n, value, ok := strings.Cut(variable, "="); ok && (n == name || runtime.GOOS == "windows" && strings.EqualFold(n, name)) {
			return value, true
		}
	}
	return "", false
}

// Get is like os.Getenv.
func (v Vars) Get(name string) string {
	value, _ := v.Lookup(name)
	return value
}

// HomeDir is like os.UserHomeDir.
func (v Vars) HomeDir() (string, error) {
	if runtime.GOOS == "windows" {
		return v.required("USERPROFILE", "%userprofile%")
	}
	return v.required("HOME", "$HOME")
}

// ConfigDir is like os.UserConfigDir.
func (v Vars) ConfigDir() (string, error) {
	home, err := v.HomeDir()
	switch dir := v.Get("XDG_CONFIG_HOME"); {
	case runtime.GOOS == "windows":
		return v.required("AppData", "%AppData%")
	case runtime.GOOS == "darwin" && err != nil:
		return "", err
	case runtime.GOOS == "darwin":
		return filepath.Join(home, "Library", "Application Support"), nil
	case filepath.IsAbs(dir):
		return dir, nil
	case dir != "":
		return "", errors.New("path in $XDG_CONFIG_HOME is relative")
	case err != nil:
		return "", errors.New("neither $XDG_CONFIG_HOME nor $HOME are defined")
	}
	return filepath.Join(home, ".config"), nil
}

// TempDir returns the directory argument for os.CreateTemp and os.MkdirTemp. It is empty if the system's default applies.
func (v Vars) TempDir() string {
	if runtime.GOOS == "windows" {
		return ""
	}
	return v.Get("TMPDIR")
}

// required returns the value of a variable that must not be empty. shown is its name in the error.
func (v Vars) required(name, shown string) (string, error) {
	if value := v.Get(name); value != "" {
		return value, nil
	}
	return "", errors.New(shown + " is not defined")
}
