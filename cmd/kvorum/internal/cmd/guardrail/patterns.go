package guardrail

import (
	"strings"

	"github.com/spf13/cobra"

	"kvorum/cmd/kvorum/internal/patterns"
	"kvorum/metadatalog/guardrail"
)

// ReportPatterns reports what the patterns of a rule select among topics and principals.
func ReportPatterns(cmd *cobra.Command, r guardrail.Rule, topics, principals patterns.Candidates, detail patterns.Detail) {
	field := func(name string, among patterns.Candidates, plainNames bool) patterns.Input {
		return patterns.Input{Name: "guardrail " + r.Name + ": " + name, Syntax: patterns.Wildcard, Among: among, Detail: detail, PlainNames: plainNames}
	}
	field("topics", topics, true).Report(cmd, r.Topics...)
	field("except_topics", topics, true).Report(cmd, r.ExceptTopics...)
	field("principals", principals, false).Report(cmd, r.Principals...)
	field("except_principals", principals, false).Report(cmd, r.ExceptPrincipals...)
	for _, text := range r.AllowedNames {
		in := field("allowed_names", topics, false)
		if len(text) > 2 && text[0] == '/' { // The rule is valid, so the pattern also ends with a slash.
			in.Syntax, text = patterns.Regex, text[1:len(text)-1]
		}
		in.Matcher = func(text string) func(string) bool { return in.Syntax.Matcher(strings.ReplaceAll(text, "{user}", "*")) }
		in.Report(cmd, text)
	}
}
