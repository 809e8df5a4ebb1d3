package acl

import (
	"context"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin"
	"kvorum/admin/groups"
	"kvorum/admin/security"
	"kvorum/admin/transactions"
	"kvorum/cmd/kvorum/internal/patterns"
)

// ReportPatterns reports the resources that the patterns of new ACLs select.
func ReportPatterns(ctx context.Context, cmd *cobra.Command, c *admin.Cluster, entries []security.ACL, topics patterns.Candidates) {
	listGroups := func(ctx context.Context) ([]groups.Listed, error) { return groups.List(ctx, c) }
	listTransactions := func(ctx context.Context) ([]transactions.ListedTransaction, error) { return transactions.List(ctx, c) }
	reportPatterns(cmd, entries, map[kmsg.ACLResourceType]patterns.Candidates{
		kmsg.ACLResourceTypeTopic:           topics,
		kmsg.ACLResourceTypeGroup:           patterns.Fetch(ctx, "group", listGroups, func(g groups.Listed) string { return g.Name }),
		kmsg.ACLResourceTypeTransactionalId: patterns.Fetch(ctx, "transactional ID", listTransactions, func(t transactions.ListedTransaction) string { return t.ID }),
		kmsg.ACLResourceTypeUser:            patterns.Principals(ctx, c),
	})
}

// reportPatterns reports the patterns of ACLs or ACL filters. It checks only the syntax for the resource types that among lacks.
func reportPatterns(cmd *cobra.Command, entries []security.ACL, among map[kmsg.ACLResourceType]patterns.Candidates) {
	for _, r := range ResourcesOf(entries) {
		in, text := patterns.Input{Name: "ACL resource", Syntax: patterns.Prefix, Among: among[r.Type]}, r.Name
		if r.Pattern == kmsg.ACLResourcePatternTypePrefixed {
			text += "*"
		} else if strings.HasSuffix(text, "*") {
			in.Syntax = patterns.Literal
		}
		in.Report(cmd, text)
	}
	var principals, hosts []string
	for _, a := range entries {
		_, name, _ := strings.Cut(a.Principal, ":")
		if !strings.Contains(name, "=*.") { // The subject of a wildcard certificate has a literal *.
			principals = append(principals, name)
		}
		hosts = append(hosts, a.Host)
	}
	patterns.Check(cmd, "ACL principal", patterns.Literal, principals...)
	patterns.Check(cmd, "ACL host", patterns.Literal, hosts...)
}
