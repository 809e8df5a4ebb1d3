package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"kvorum/config"
)

// topLevelHints maps the words with which the commands of other tools start to the equivalent in kvorum.
var topLevelHints = map[string]string{
	"get": objectFirst, "ls": objectFirst, "list": objectFirst, "describe": objectFirst, "create": objectFirst, "delete": objectFirst, "rm": objectFirst,
	"config": whichConfig, "configs": whichConfig, "consumer-group": "did you mean group?", "consumer-groups": "did you mean group?",
}

const (
	objectFirst = "a command starts with the type of object, as in `kvorum topic list`"
	whichConfig = "use `kvorum cluster config`, `kvorum topic config` or `kvorum group config`"
)

// changes reports whether cmd changes something by default. A guess must be safe to accept, so such a command is never suggested.
func changes(cmd *cobra.Command) bool {
	return EffectOf(cmd) == Changes || EffectOf(cmd) == Irreversible
}

// commandHint returns a suggestion for an unknown subcommand, or an empty string if there is none.
func commandHint(group *cobra.Command, word string) string {
	if hint := topLevelHints[word]; hint != "" && !group.HasParent() {
		return hint
	}
	group.SuggestionsMinimumDistance = 2
	var meant []string
	for _, name := range slices.Compact(group.SuggestionsFor(word)) {
		if !changes(subcommand(group, name)) {
			meant = append(meant, name)
		} else if strings.HasPrefix(name, word) {
			return "" // The word abbreviates this command, so the other suggestions would be misleading.
		}
	}
	if len(meant) == 0 {
		return ""
	}
	return "did you mean " + strings.Join(meant, " or ") + "?"
}

// foreignFlags maps the flags of other tools to the flags that have the same purpose.
var foreignFlags = map[string]string{"max-messages": "num", "force": yesFlag, "no-confirm": yesFlag, "partitions": "total", "num": "total"}

// flagHint returns a suggestion for an unknown flag, or an empty string if there is none.
func flagHint(cmd *cobra.Command, name string) string {
	if sub := subcommand(cmd, name); sub != nil && !changes(sub) {
		return fmt.Sprintf("did you mean `%s`?", sub.CommandPath())
	}
	if usage := strings.Fields(cmd.Use); len(usage) > 1 && strings.Trim(usage[1], "[].") == strings.ToUpper(name) {
		return fmt.Sprintf("specify the %s as an argument: `%s %s`", name, cmd.CommandPath(), strings.Join(usage[1:], " "))
	}
	if meant := foreignFlags[name]; cmd.Flag(meant) != nil {
		return "did you mean --" + meant + "?"
	}
	if meant, ok := likelyFlag(cmd, name); ok {
		return "did you mean --" + meant + "?"
	}
	return ""
}

// maxSuggestions is the maximum number of flags to suggest for one name.
const maxSuggestions = 3

// likelyFlag suggests flags for an unknown name. It first looks for flags that contain the name as a hyphen-separated word, preferring the command's
// own flags to inherited ones, and then for a flag with a similar spelling.
func likelyFlag(cmd *cobra.Command, name string) (string, bool) {
	if len(name) < 2 {
		return "", false // a single letter is too ambiguous
	}
	var names []string
	for _, flags := range []*pflag.FlagSet{cmd.LocalNonPersistentFlags(), cmd.Flags()} {
		var partly []string
		flags.VisitAll(func(f *pflag.Flag) {
			names = append(names, f.Name)
			if slices.Contains(strings.Split(f.Name, "-"), strings.TrimSuffix(name, "s")) {
				partly = append(partly, f.Name)
			}
		})
		if len(partly) > 0 && len(partly) <= maxSuggestions {
			return strings.Join(partly, " or --"), true
		}
	}
	return config.Nearest(name, names)
}
