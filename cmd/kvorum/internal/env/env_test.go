package env

import (
	"fmt"
	"os"
	"testing"

	"github.com/spf13/cobra"
)

func TestLookup(t *testing.T) {
	vars := Vars{"A=first", "EMPTY=", "A=x=y", "BARE"}
	for name, want := range map[string]string{"A": `"x=y" true`, "EMPTY": `"" true`, "BARE": `"" false`, "B": `"" false`} {
		if value, set := vars.Lookup(name); fmt.Sprintf("%q %t", value, set) != want {
			t.Errorf("%s: got %q and %t, want %s", name, value, set, want)
		}
	}
}

func TestCommandSeesOnlyItsOwnVariables(t *testing.T) {
	t.Setenv("A", "process")
	cmd := &cobra.Command{}
	if vars := Of(cmd); vars != nil {
		t.Errorf("without a context: got %q", vars)
	}
	if cmd.SetContext(t.Context()); Of(cmd) != nil {
		t.Errorf("without variables in the context: got %q", Of(cmd))
	}
	if cmd.SetContext(NewContext(t.Context(), Vars{"A=command"})); Of(cmd).Get("A") != "command" {
		t.Errorf("got %q, want the variable in the context", Of(cmd))
	}
}

// TestDirectoriesMatchPackageOS protects the location of users' existing profiles and development data.
func TestDirectoriesMatchPackageOS(t *testing.T) {
	for _, home := range []string{"", t.TempDir()} {
		for _, config := range []string{"", "relative", t.TempDir()} {
			t.Setenv("HOME", home)
			t.Setenv("XDG_CONFIG_HOME", config)
			vars := Vars(os.Environ())
			if got, want := fmt.Sprint(vars.HomeDir()), fmt.Sprint(os.UserHomeDir()); got != want {
				t.Errorf("HOME=%s: got the home directory %s, want %s", home, got, want)
			}
			if got, want := fmt.Sprint(vars.ConfigDir()), fmt.Sprint(os.UserConfigDir()); got != want {
				t.Errorf("HOME=%s XDG_CONFIG_HOME=%s: got the configuration directory %s, want %s", home, config, got, want)
			}
		}
	}
}
