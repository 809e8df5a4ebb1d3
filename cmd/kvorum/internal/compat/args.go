package compat

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
)

// The Apache Kafka tools parse their arguments with one of two Java libraries: argparse4j if the tool has subcommands, and JOpt Simple otherwise.
// This file translates both syntaxes to --name=value, which cobra then parses.

// TranslateArgs rewrites the command line of a compat tool. It returns any other command line unchanged.
func TranslateArgs(root *cobra.Command, args []string) ([]string, error) {
	if len(args) < 2 || args[0] != "compat" {
		return args, nil
	}
	args = slices.Concat(args[:1], []string{strings.TrimSuffix(args[1], ".sh")}, args[2:])
	if native, ok := nativeReplacements[args[1]]; ok {
		return nil, exit.UsageError(fmt.Sprintf("kvorum compat does not include %s: use `kvorum %s`", args[1], native))
	}
	tool, _, _ := root.Find(args[:2])
	if tool == nil || tool.Name() != args[1] {
		return args, nil // Cobra reports the unknown tool.
	}
	translate := translateJOpt
	if tool.HasSubCommands() {
		translate = translateArgparse
	}
	rest, err := translate(tool, args[2:])
	return slices.Concat(args[:2], rest), err
}

// nativeReplacements maps the Apache Kafka tools that have no compat command to the equivalent kvorum command.
var nativeReplacements = map[string]string{
	"kafka-leader-election": "partitions elect", "kafka-log-dirs": "cluster log-dirs", "kafka-cluster": "cluster", "kafka-storage": "storage",
	"kafka-metadata-shell": "metadata", "kafka-server-start": "server",
}

// These JOpt Simple options behave differently from what their flag types imply.
var (
	// pairedOptions can be repeated to name both a user and a client.
	pairedOptions = []string{"entity-type", "entity-name"}
	// firstValueOptions can be repeated, but the tools use only the first value.
	firstValueOptions = []string{"to-offset", "to-datetime", "from-file"}
	// optionalListOptions have no effect if their value is omitted.
	optionalListOptions = []string{"principal", "owner-principal", "renewer-principal"}
	// confirmingOptions permit a change, so a stray "false" after them is not ignored.
	confirmingOptions = []string{"--execute", "--force"}
)

// translateJOpt follows JOpt Simple: an option has one or two dashes and cannot be abbreviated, stray values are ignored, and a single-valued option
// cannot have two values. Messages omit the values, which can be passwords.
func translateJOpt(tool *cobra.Command, args []string) (out []string, _ error) {
	values, previous := map[string]string{}, tool.Name()
	for i := 0; i < len(args); i++ {
		if args[i] == "--" {
			if i+1 < len(args) {
				output.Fprintln(tool.ErrOrStderr(), "warning: ignoring the arguments after --")
			}
			break
		}
		if !isOption(args[i]) {
			output.Fprintf(tool.ErrOrStderr(), "warning: ignoring an extra argument after %s\n", previous)
			continue
		}
		option, value, hasValue := strings.Cut(args[i], "=")
		if len(option) > 2 && option[1] != '-' {
			option = "-" + option
		}
		previous = option
		flag := tool.Flag(strings.TrimPrefix(option, "--"))
		if flag == nil || isSwitch(flag) {
			// JOpt Simple ignores the value of a switch, but --execute=false must not execute.
			if hasValue {
				option += "=" + value
			} else if slices.Contains(confirmingOptions, option) && i+1 < len(args) && strings.EqualFold(args[i+1], "false") {
				return nil, exit.UsageError(option + " takes no value: omit the option to disable it")
			}
			out = append(out, option)
			continue
		}
		optional := flag.NoOptDefVal != "" || slices.Contains(optionalListOptions, flag.Name)
		if !hasValue && i+1 < len(args) && (!optional || !isOption(args[i+1])) {
			i++
			value, hasValue = args[i], true
		}
		first, repeated := values[option]
		switch {
		case !hasValue && (slices.Contains(optionalListOptions, flag.Name) || optional && repeated):
		case !hasValue:
			out = append(out, option)
		case !repeated || cli.IsList(flag) || slices.Contains(pairedOptions, flag.Name):
			values[option] = value
			out = append(out, optionWithValue(flag, cmp.Or(value, flag.NoOptDefVal)))
		case value == first:
		case slices.Contains(firstValueOptions, flag.Name):
			output.Fprintf(tool.ErrOrStderr(), "warning: %s is specified more than once; using the first value\n", option)
		default:
			return nil, exit.UsageError(fmt.Sprintf("Found multiple arguments for option %s, but you asked for only one: specify %s once", flag.Name, option))
		}
	}
	return out, nil
}

// globalToolOptions are the options that precede the subcommand in an argparse4j tool. kvorum also accepts them after it.
var globalToolOptions = []string{"--bootstrap-controller", "--bootstrap-server", "--command-config", "--version"}

// translateArgparse follows argparse4j, which accepts any unambiguous prefix of a subcommand or a long option. Cobra already matches it in rejecting
// stray values and in using the last value of a repeated option.
func translateArgparse(tool *cobra.Command, args []string) (out []string, err error) {
	var verbs []string
	for _, sub := range tool.Commands() {
		verbs = append(verbs, sub.Name())
	}
	// Every subcommand has the global options, so any of them can stand in until the subcommand is known.
	sub, chosen := tool.Commands()[0], false
	for i := 0; i < len(args); i++ {
		option, value, hasValue := strings.Cut(args[i], "=")
		switch {
		case option == "--":
			return append(out, args[i:]...), nil
		case !chosen && !isOption(option):
			verb, err := expandPrefix("command", args[i], verbs)
			if err != nil {
				return nil, err
			}
			if at := slices.Index(verbs, verb); at >= 0 {
				sub, chosen = tool.Commands()[at], true
			}
			out = append(out, verb)
			continue
		case !strings.HasPrefix(option, "--"):
			out = append(out, args[i])
			continue
		}
		if option, err = expandOption(sub, chosen, option); err != nil {
			return nil, err
		}
		flag := sub.Flag(option[2:])
		switch {
		case flag == nil && !chosen && option != "--help": // An option of the subcommand precedes it, which only cobra's syntax allows.
			return append(out, args[i:]...), nil
		case flag != nil && hasValue:
			option = optionWithValue(flag, value)
		case flag != nil && !isSwitch(flag):
			if i++; i == len(args) || strings.HasPrefix(args[i], "--") {
				return nil, exit.UsageError(fmt.Sprintf("argument %s: expected one argument", option))
			}
			option = optionWithValue(flag, args[i])
		}
		out = append(out, option)
	}
	return out, nil
}

// expandOption expands an abbreviated option. After the subcommand, its own options take precedence over the global ones.
func expandOption(sub *cobra.Command, afterSubcommand bool, option string) (string, error) {
	own := []string{"--help"}
	sub.Flags().VisitAll(func(f *pflag.Flag) {
		if afterSubcommand && !slices.Contains(globalToolOptions, "--"+f.Name) {
			own = append(own, "--"+f.Name)
		}
	})
	option, err := expandPrefix("option", option, own)
	if err != nil {
		return "", err
	}
	return expandPrefix("option", option, slices.DeleteFunc(slices.Clone(globalToolOptions), func(o string) bool { return sub.Flag(o[2:]) == nil }))
}

// expandPrefix returns the name that prefix abbreviates, or prefix itself if no name starts with it.
func expandPrefix(kind, prefix string, names []string) (string, error) {
	matches := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !strings.HasPrefix(name, prefix) })
	switch {
	case len(matches) == 0 || slices.Contains(matches, prefix):
		return prefix, nil
	case len(matches) > 1:
		return "", exit.UsageError(fmt.Sprintf("ambiguous %s: %s could match %s", kind, prefix, strings.Join(matches, ", ")))
	}
	return matches[0], nil
}

// optionWithValue returns --name=value. It removes leading zeros from integers, which are decimal in Java but would be octal in pflag.
func optionWithValue(flag *pflag.Flag, value string) string {
	if n, err := strconv.ParseInt(value, 10, 64); err == nil && strings.HasPrefix(flag.Value.Type(), "int") {
		value = output.Decimal(n)
	}
	return "--" + flag.Name + "=" + value
}

func isOption(arg string) bool { return len(arg) > 1 && arg[0] == '-' }

func isSwitch(flag *pflag.Flag) bool { return strings.HasPrefix(flag.Value.Type(), "bool") }
