package apply

import (
	"context"
	"slices"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/declared"
	"kvorum/admin/guardrails"
	"kvorum/admin/security"
	"kvorum/cmd/kvorum/internal/cmd/acl"
	guardrailcmd "kvorum/cmd/kvorum/internal/cmd/guardrail"
	"kvorum/cmd/kvorum/internal/patterns"
	"kvorum/metadatalog/guardrail"
)

// reportPatterns reports what the patterns in the files select, including the resources that the files declare. It omits the ACLs that already exist,
// because files can have thousands of them.
func reportPatterns(ctx context.Context, cmd *cobra.Command, c *admin.Cluster, want *declared.Desired, plan *declared.Plan) {
	var topicNames, principalNames, ruleNames []string
	for _, t := range want.Topics {
		topicNames = append(topicNames, t.Name)
	}
	for _, u := range want.Users {
		principalNames = append(principalNames, "User:"+u.Name)
	}
	var created []security.ACL
	for _, a := range plan.ACLs {
		if a.Action == declared.Create {
			created = append(created, security.ACL{ACLResource: security.ACLResource(a.Resource), Principal: a.Principal, Host: a.Host})
			principalNames = append(principalNames, a.Principal)
		}
	}
	topics, principals := patterns.Topics(ctx, c, true).With(topicNames), patterns.Principals(ctx, c).With(principalNames)
	acl.ReportPatterns(ctx, cmd, c, created, topics)
	for _, g := range want.Guardrails {
		detail := patterns.Warnings
		if slices.ContainsFunc(plan.Guardrails, func(change declared.GuardrailChange) bool { return change.Name == g.Rule.Name }) {
			detail = patterns.Selection
		}
		if ruleNames = append(ruleNames, g.Rule.Name); !g.Delete {
			guardrailcmd.ReportPatterns(cmd, g.Rule, topics, principals, detail)
		}
	}
	owns := func(field string, among patterns.Candidates, matcher func(string) func(string) bool, texts []string) {
		patterns.Input{Name: "owns." + field, Syntax: patterns.Prefix, Among: among, Matcher: matcher}.Report(cmd, texts...)
	}
	owns("topics", patterns.Topics(ctx, c, false).With(topicNames), ownedTopics, want.Owns.Topics)
	owns("users", principals, func(text string) func(string) bool { return patterns.Prefix.Matcher("User:" + text) }, want.Owns.Users)
	owns("guardrails", existingGuardrails(ctx, c).With(ruleNames), nil, want.Owns.Guardrails)
}

// ownedTopics matches like pruning, which spares the topics that applications create for themselves.
func ownedTopics(pattern string) func(string) bool {
	return (&declared.Desired{Owns: declared.Owned{Topics: []string{pattern}}}).Needs().Topic
}

func existingGuardrails(ctx context.Context, c *admin.Cluster) patterns.Candidates {
	return patterns.Fetch(ctx, "guardrail", func(ctx context.Context) ([]guardrail.Rule, error) {
		d, err := guardrails.Describe(ctx, c, guardrail.Query{})
		if err != nil {
			return nil, err
		}
		return d.Rules, nil
	}, func(r guardrail.Rule) string { return r.Name })
}
