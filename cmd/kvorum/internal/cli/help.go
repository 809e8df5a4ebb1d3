package cli

import (
	"cmp"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// HelpWidth is the maximum number of columns in a line of help.
const HelpWidth = 100

// SetHelp makes root and its subcommands print help that fits HelpWidth, so that authors do not need to count columns.
func SetHelp(root *cobra.Command) {
	root.SetHelpFunc(func(cmd *cobra.Command, _ []string) {
		_, _ = io.WriteString(cmd.OutOrStdout(), help(cmd)) // Cobra offers no way to return the error.
	})
}

func help(cmd *cobra.Command) string {
	sections := []string{wrapText(strings.TrimSpace(cmp.Or(cmd.Long, cmd.Short)))}
	add := func(title, body string) {
		if body = strings.TrimRight(body, "\n"); body != "" {
			sections = append(sections, title+":\n"+body)
		}
	}
	add("Usage", usage(cmd))
	if len(cmd.Aliases) > 0 {
		add("Aliases", "  "+cmd.NameAndAliases())
	}
	add("Examples", foldExamples(cmd.Example))
	others := "Commands"
	for _, group := range cmd.Groups() {
		add(group.Title, commandList(cmd, group.ID))
		others = "Other commands"
	}
	add(others, commandList(cmd, ""))
	add("Flags", FlagList(cmd.LocalFlags()))
	add("Global Flags", FlagList(cmd.InheritedFlags()))
	if cmd.HasAvailableSubCommands() {
		sections = append(sections, wrapText(fmt.Sprintf("Run `%s COMMAND --help` for more information about a command.", cmd.CommandPath())))
	}
	return strings.Join(sections, "\n\n") + "\n"
}

func usage(cmd *cobra.Command) string {
	line := fill("  ", "    ", strings.Fields(cmd.UseLine()))
	if cmd.HasAvailableSubCommands() {
		line += "\n  " + cmd.CommandPath() + " COMMAND"
	}
	return line
}

// commandList lists the subcommands of one group with their summaries.
func commandList(cmd *cobra.Command, groupID string) string {
	var lines []string
	for _, sub := range cmd.Commands() {
		if sub.GroupID == groupID && (sub.IsAvailableCommand() || sub.Name() == "help") {
			name := fmt.Sprintf("  %-*s  ", sub.NamePadding(), sub.Name())
			lines = append(lines, fill(name, strings.Repeat(" ", len(name)), strings.Fields(sub.Short)))
		}
	}
	return strings.Join(lines, "\n")
}

// maxFlagColumn is the maximum indentation of flag descriptions. The description of a longer flag starts on the next line, so that one long name
// does not squeeze all the descriptions.
const maxFlagColumn = 36

// FlagList describes the visible flags, as --help shows them.
func FlagList(flags *pflag.FlagSet) string {
	var names, descriptions []string
	column := 0
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Hidden {
			return
		}
		// pflag formats the placeholder and the default. It puts three spaces between the flag and its description.
		one := pflag.NewFlagSet("", pflag.ContinueOnError)
		one.AddFlag(f)
		line := one.FlagUsages()
		start := strings.Index(line, "--")
		name, description, _ := strings.Cut(line[start:], "   ")
		name = line[:start] + strings.TrimSuffix(name, "[=true|false]") + "  " // A switch needs no value.
		if len(name) <= maxFlagColumn {
			column = max(column, len(name))
		}
		names, descriptions = append(names, name), append(descriptions, description)
	})
	var lines []string
	indent := strings.Repeat(" ", cmp.Or(column, maxFlagColumn))
	for i, name := range names {
		if len(name) > len(indent) {
			lines, name = append(lines, strings.TrimRight(name, " ")), ""
		}
		lines = append(lines, fill(name+indent[len(name):], indent, strings.Fields(descriptions[i])))
	}
	return strings.Join(lines, "\n")
}
