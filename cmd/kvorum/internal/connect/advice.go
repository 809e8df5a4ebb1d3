package connect

import (
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"kvorum/cmd/kvorum/internal/output"
)

var recommendedCommand = regexp.MustCompile("`kvorum [^`]+`")

// AddToAdvice adds the connection options of the running command to each command that text recommends. Without them,
// a copied command would act on the default profile's cluster instead of the one that was checked. The root of cmd must have all commands.
func (f *BrokerFlags) AddToAdvice(cmd *cobra.Command, text string) string {
	var options strings.Builder
	add := func(flag, value string) {
		if value == "" {
			return
		}
		options.WriteString(" " + flag + " " + output.ShellQuote(value))
	}
	add("-b", f.Brokers)
	add("--profile", f.profile)
	add("--command-config", f.CommandConfig)
	for _, o := range f.options {
		// A literal password is not repeated. The recommended command prompts for it.
		if key, value, _ := strings.Cut(o, "="); key != "pass" || strings.HasPrefix(value, "env:") || strings.HasPrefix(value, "file:") {
			add("-X", o)
		}
	}
	return recommendedCommand.ReplaceAllStringFunc(text, func(quoted string) string {
		line := strings.Trim(quoted, "`")
		words := strings.Fields(line)[1:]
		target, _, err := cmd.Root().Find(words)
		if err != nil || target.Flag("brokers") == nil || slices.Contains(words, "server.properties") {
			return quoted // It runs on a node, or does not connect to a cluster.
		}
		return "`" + line + options.String() + "`"
	})
}
