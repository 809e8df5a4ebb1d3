// Package guardrail implements `kvorum guardrail`, which manages the rules that the controller enforces on topics.
package guardrail

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/failure"
	"kvorum/admin/guardrails"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/metadatalog/guardrail"
)

// Command returns the `kvorum guardrail` command.
func Command() *cobra.Command {
	var flags connect.BrokerFlags
	cmd := &cobra.Command{
		Use: "guardrail", Aliases: []string{"guardrails"}, Short: "Manage rules for topic names, sizes, configs and deletion",
		Args: cobra.NoArgs, RunE: cli.NeedSubcommand,
		Long: "Manage guardrails, which are rules for topic names, replication, partition counts, configs and\n" +
			"deletion. The controller applies them to every client, including super users, and rejects a request\n" +
			"that violates one with POLICY_VIOLATION. In warn mode, it only logs and counts the violation.\n\n" +
			"Guardrails replace Apache Kafka's create.topic.policy.class.name and alter.config.policy.class.name.\n" +
			"They require kvorum controllers.",
	}
	flags.Add(cmd)
	cmd.AddCommand(setCommand(&flags), listCommand(&flags), describeCommand(&flags), checkCommand(&flags), deleteCommand(&flags), setOwnerCommand(&flags))
	return cmd
}

// selectors are the fields of a rule that are not constraints.
var selectors = []string{"description", "mode", "topics", "except_topics", "principals", "except_principals"}

func listCommand(flags *connect.BrokerFlags) *cobra.Command {
	var out output.Printer
	cmd := &cobra.Command{
		Use: "list", Short: "List guardrails", Args: cobra.NoArgs,
		Example: "  kvorum guardrail list\n  kvorum guardrail list -o json",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				d, err := guardrails.Describe(ctx, c, guardrail.Query{})
				if err != nil {
					return err
				}
				warnOfInvalid(cmd, d.Invalid)
				rows := [][]string{{"GUARDRAIL", "MODE", "TOPICS", "PRINCIPALS", "CONSTRAINTS"}}
				for _, r := range d.Rules {
					var constraints []string
					for _, f := range guardrail.Fields(r) {
						if !slices.Contains(selectors, f.Name) {
							constraints = append(constraints, f.Name+": "+f.Value)
						}
					}
					rows = append(rows, []string{
						r.Name, string(r.Mode), selection(r.Topics, r.ExceptTopics), selection(r.Principals, r.ExceptPrincipals), strings.Join(constraints, "; "),
					})
				}
				return out.PrintOr(cmd, "no guardrails found", d.Rules, rows)
			})
		},
	}
	out.Add(cmd)
	return cli.Declare(cli.ReadOnly, cmd)
}

func selection(patterns, except []string) string {
	text := "*"
	if len(patterns) > 0 {
		text = strings.Join(patterns, " ")
	}
	if len(except) > 0 {
		text += " except " + strings.Join(except, " ")
	}
	return text
}

func warnOfInvalid(cmd *cobra.Command, invalid []guardrail.Invalid) {
	for _, r := range invalid {
		output.Fprintf(cmd.ErrOrStderr(), "warning: the cluster cannot decode guardrail %s, and enforces only its deletion protection: %s\n", r.Name, r.Error)
	}
}

// described is the output of `kvorum guardrail describe`.
type described struct {
	guardrail.Rule
	Status       guardrail.Summary `json:"status"`
	Usage        []guardrail.Usage `json:"usage,omitempty"`
	OmittedUsage int               `json:"omitted_usage,omitempty"`
}

func describeCommand(flags *connect.BrokerFlags) *cobra.Command {
	var out output.Printer
	cmd := &cobra.Command{
		Use: "describe GUARDRAIL", Short: "Show a guardrail, its violation count and the partitions of each owner", Args: cobra.ExactArgs(1),
		Example: "  kvorum guardrail describe production\n  kvorum guardrail describe teams -o json",
		RunE: func(cmd *cobra.Command, names []string) error {
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				d, err := guardrails.Describe(ctx, c, guardrail.Query{Names: names, Check: true})
				switch {
				case err != nil:
					return err
				case len(d.Invalid) > 0:
					return fmt.Errorf("the cluster cannot decode guardrail %s, and enforces only its deletion protection: %s", names[0], d.Invalid[0].Error)
				case len(d.Rules) != 1 || len(d.Report.Summaries) != 1:
					return fmt.Errorf("the response does not describe guardrail %s", names[0])
				}
				fields := [][]string{{"FIELD", "VALUE"}}
				for _, f := range guardrail.Fields(d.Rules[0]) {
					fields = append(fields, []string{f.Name, f.Value})
				}
				usage := [][]string{{"OWNER", "PARTITIONS", "LIMIT"}}
				for _, u := range d.Report.Usage {
					usage = append(usage, []string{u.Owner, fmt.Sprint(u.Partitions), fmt.Sprint(u.Limit)})
				}
				if omitted := d.Report.OmittedUsage; omitted > 0 {
					usage = append(usage, []string{fmt.Sprintf("and %d more", omitted), "", ""})
				}
				value := described{d.Rules[0], d.Report.Summaries[0], d.Report.Usage, d.Report.OmittedUsage}
				return out.PrintTables(cmd, value, fields, summaryRows(d.Report), usage)
			})
		},
	}
	out.Add(cmd)
	return cli.Declare(cli.ReadOnly, cmd)
}

func deleteCommand(flags *connect.BrokerFlags) *cobra.Command {
	var dryRun bool
	cmd := &cobra.Command{
		Use: "delete GUARDRAIL...", Short: "Delete guardrails", Args: cobra.MinimumNArgs(1),
		Long:    "Delete guardrails. The command asks for confirmation on a terminal. --yes skips the prompt.",
		Example: "  kvorum guardrail delete production --dry-run\n  kvorum guardrail delete production teams",
		RunE: func(cmd *cobra.Command, names []string) error {
			if slices.Contains(names, "") {
				return exit.UsageError("the name of a guardrail must not be empty")
			}
			names = slices.Compact(slices.Sorted(slices.Values(names)))
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				if err := cli.ConfirmOnCluster(ctx, cmd, c, "Delete "+cli.Named("guardrail", names)); err != nil {
					return err
				}
				failed := failure.Failures{}
				for _, name := range names {
					if err := guardrails.Delete(ctx, c, name, dryRun); err != nil {
						failed[name] = err
					}
				}
				return output.ReportEach(cmd, dryRun, "delete", "deleted", names, failed.Err())
			})
		},
	}
	cli.AddYes(cmd, nil)
	cli.AddDryRun(cmd, &dryRun)
	output.AddResults(cmd)
	return cmd
}

func setOwnerCommand(flags *connect.BrokerFlags) *cobra.Command {
	var dryRun bool
	cmd := &cobra.Command{
		Use: "set-owner PRINCIPAL TOPIC...", Short: "Set the principal whose partition limit topics count toward", Args: cobra.MinimumNArgs(2),
		Long: "Set the owner of topics. The partitions of a topic count toward the limit of its owner.\n\n" +
			"The controller records the creator of a topic as its owner while any guardrail depends on principals.\n" +
			"Older topics have no owner until this command sets one. The command may take an owner over its limit.",
		Example: "  kvorum guardrail set-owner User:billing invoices payments",
		RunE: func(cmd *cobra.Command, args []string) error {
			owner, topics := args[0], args[1:]
			if owner == "" {
				return exit.UsageError("the principal must not be empty")
			}
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				if err := guardrails.SetOwner(ctx, c, owner, topics, dryRun); err != nil {
					return err
				}
				return output.ReportResult(cmd, dryRun, "set owner", "owned by "+owner, topics)
			})
		},
	}
	cli.AddDryRun(cmd, &dryRun)
	output.AddResults(cmd)
	return cmd
}
