package cli

import (
	"cmp"
	"errors"
	"fmt"
	"math/big"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"kvorum/cmd/kvorum/internal/exit"
)

// AddUsageHints makes cmd and its subcommands report invalid arguments with a usage hint or a suggestion.
func AddUsageHints(cmd *cobra.Command) {
	check := cmd.Args
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		switch {
		case cmd.HasSubCommands() && len(args) > 0:
			return unknownCommand(cmd, args[0])
		case check == nil || check(cmd, args) == nil:
			return nil
		}
		return argCountError(cmd, args)
	}
	for _, sub := range cmd.Commands() {
		AddUsageHints(sub)
	}
}

func unknownCommand(group *cobra.Command, word string) error {
	hint := cmp.Or(commandHint(group, word), fmt.Sprintf("run `%s --help` for a list of commands", group.CommandPath()))
	return exit.UsageError(fmt.Sprintf("unknown command %q for %q: %s", word, group.CommandPath(), hint))
}

// HidePlaceholderDefaults applies to the integer flags of cmd and its subcommands whose description already states the default. It keeps the help
// from also printing the value that stands for that default, such as "(default -1)" or "(default [])".
func HidePlaceholderDefaults(cmd *cobra.Command) {
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if strings.Contains(f.Usage, "(default: ") && strings.HasPrefix(f.Value.Type(), "int") {
			f.DefValue = "0" // pflag does not print a zero default
		}
	})
	for _, sub := range cmd.Commands() {
		HidePlaceholderDefaults(sub)
	}
}

// argCountError returns the error for too few or too many arguments, with the command's usage.
func argCountError(cmd *cobra.Command, args []string) error {
	_, wanted, _ := strings.Cut(cmd.Use, " ")
	usage := fmt.Sprintf("usage is `%s`, see --help", strings.TrimSpace(cmd.CommandPath()+" "+wanted))
	switch {
	case len(args) == 0:
		first, _, _ := strings.Cut(wanted, " ")
		return exit.UsageError("missing argument " + strings.Trim(first, "[].") + ": " + usage)
	case wanted == "":
		return exit.UsageError(fmt.Sprintf("unexpected argument %q: %s", args[0], usage))
	}
	return exit.UsageError(fmt.Sprintf("unexpected argument %q: %s", args[len(args)-1], usage))
}

// ExplainFlag adds a hint or a suggestion to a flag parsing error.
func ExplainFlag(cmd *cobra.Command, err error) error {
	if words := cmd.Flags().Args(); cmd.HasSubCommands() && len(words) > 0 {
		return unknownCommand(cmd, words[0]) // the flag belongs to the misspelled subcommand
	}
	var unknown *pflag.NotExistError
	var value *pflag.InvalidValueError
	switch {
	case errors.As(err, &unknown):
		hint := cmp.Or(flagHint(cmd, unknown.GetSpecifiedName()), fmt.Sprintf("run `%s --help` for a list of flags", cmd.CommandPath()))
		return exit.UsageError(fmt.Sprintf("%v: %s", err, hint))
	case errors.As(err, &value):
		return exit.UsageError(fmt.Sprintf("--%s %q: %s", value.GetFlag().Name, value.GetValue(), expectedValue(value)))
	}
	return exit.UsageError(err.Error())
}

// expectedValue describes the kind of value that a flag expects.
func expectedValue(e *pflag.InvalidValueError) string {
	switch kind := e.GetFlag().Value.Type(); {
	case kind == "duration":
		return "expected a duration with a unit, such as 500ms, 30s or 2m"
	case strings.HasSuffix(kind, "Slice"):
		return "expected comma-separated integers"
	case strings.HasPrefix(kind, "int"), strings.HasPrefix(kind, "uint"):
		if _, integer := new(big.Int).SetString(e.GetValue(), 0); integer {
			return "value out of range"
		}
		return "expected an integer"
	case kind == "bool":
		return "expected true or false"
	}
	return errors.Unwrap(e).Error()
}
