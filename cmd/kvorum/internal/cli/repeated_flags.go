package cli

import (
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"kvorum/cmd/kvorum/internal/output"
)

// keyedFlags are the repeatable KEY=VALUE flags that keep one value for each key.
var keyedFlags = []string{"option", "override", "topic-config", "set", "feature"}

// WarnOfRepeatedFlags warns if a later value of a flag replaces an earlier one. This is not an error, because scripts and aliases rely on it to
// override their defaults. The warning omits the values, which can be passwords.
func WarnOfRepeatedFlags(root *cobra.Command, args []string) {
	cmd, args, err := root.Find(args)
	if err != nil {
		return
	}
	flags := pflag.NewFlagSet(cmd.Name(), pflag.ContinueOnError)
	flags.SetOutput(io.Discard)
	flags.SetNormalizeFunc(cmd.Flags().GetNormalizeFunc())
	flags.AddFlagSet(cmd.LocalFlags())
	flags.AddFlagSet(cmd.InheritedFlags())
	values := map[string]string{}
	// This pass sets no flag. Cobra reports syntax errors when it parses the same arguments.
	_ = flags.ParseAll(args, func(flag *pflag.Flag, value string) error {
		name := "--" + flag.Name
		if key, _, ok := strings.Cut(value, "="); ok && slices.Contains(keyedFlags, flag.Name) {
			name += " " + key
		} else if IsList(flag) || flag.Value.Type() == "func" || flag.Name == "offset" && value == output.JSON { // topic consume accepts -o json too
			return nil
		}
		if earlier, ok := values[name]; ok && earlier != value {
			output.Fprintf(root.ErrOrStderr(), "warning: %s is specified more than once; using the last value\n", name)
		}
		values[name] = value
		return nil
	})
}

// IsList reports whether a flag collects the values of all its occurrences.
func IsList(flag *pflag.Flag) bool {
	_, ok := flag.Value.(pflag.SliceValue)
	return ok
}
