package main_test

import (
	"fmt"
	"os"
	"testing"

	"github.com/spf13/cobra"

	"kvorum/cmd/kvorum/internal/env"
)

func TestLookup(t *testing.T) {
	vars := env.Vars{"A=first", "EMPTY=", "A=x=y", "BARE"}
	for name, want := range map[string]string{"A": `"x=y" true`, "EMPTY": `"" true`, "BARE": `"" false`, "B": `"" false`} {
		if value, set := vars.Lookup(name); fmt.Sprintf("%q %t", value, set) != want {
			t.Errorf("%s: got %q and %t, want %s", name, value, set, want)
		}
	}
}

func TestCommandSeesOnlyItsOwnVariables(t *testing.T) {
	t.Setenv("A", "process")
	cmd := &cobra.Command{}
	if vars := env.Of(cmd); vars != nil {
		t.Errorf("without a context: got %q", vars)
	}
	if cmd.SetContext(t.Context()); env.Of(cmd) != nil {
		t.Errorf("without variables in the context: got %q", env.Of(cmd))
	}
	if cmd.SetContext(env.NewContext(t.Context(), env.Vars{"A=command"})); env.Of(cmd).Get("A") != "command" {
		t.Errorf("got %q, want the variable in the context", env.Of(cmd))
	}
}

// TestDirectoriesMatchPackageOS protects the location of users' existing profiles and development data.
func TestDirectoriesMatchPackageOS(t *testing.T) {
	for _, home := range []string{"", t.TempDir()} {
		for _, config := range []string{"", "relative", t.TempDir()} {
			t.Setenv("HOME", home)
			t.Setenv("XDG_CONFIG_HOME", config)
			vars := env.Vars(os.Environ())
			if got, want := fmt.Sprint(vars.HomeDir()), fmt.Sprint(os.UserHomeDir()); got != want {
				t.Errorf("HOME=%s: got the home directory %s, want %s", home, got, want)
			}
			if got, want := fmt.Sprint(vars.ConfigDir()), fmt.Sprint(os.UserConfigDir()); got != want {
				t.Errorf("HOME=%s XDG_CONFIG_HOME=%s: got the configuration directory %s, want %s", home, config, got, want)
			}
		}
	}
}
