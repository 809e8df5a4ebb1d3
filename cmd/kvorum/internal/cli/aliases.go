package cli

import (
	"slices"

	"github.com/spf13/cobra"
)

// habits lists the verbs that users know from other tools. Each one stands for the first of its commands that a group has.
var habits = []struct {
	alias    string
	commands []string
}{
	{"ls", []string{"list"}},
	{"rm", []string{"delete", "remove"}},
	{"get", []string{"describe", "print", "list"}},
}

// AddAliases adds the aliases ls, rm and get to group and to the groups below it, unless a command already has that name.
func AddAliases(group *cobra.Command) {
	for _, habit := range habits {
		if subcommand(group, habit.alias) != nil {
			continue
		}
		for _, name := range habit.commands {
			if cmd := subcommand(group, name); cmd != nil {
				cmd.Aliases = append(cmd.Aliases, habit.alias)
				break
			}
		}
	}
	for _, sub := range group.Commands() {
		AddAliases(sub)
	}
}

// subcommand returns the command in group that has a name or an alias, or nil if there is none.
func subcommand(group *cobra.Command, name string) *cobra.Command {
	all := group.Commands()
	if i := slices.IndexFunc(all, func(c *cobra.Command) bool { return c.Name() == name || c.HasAlias(name) }); i >= 0 {
		return all[i]
	}
	return nil
}
