package apply

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/declared"
	"kvorum/admin/reconcile"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/cmd/kvorum/internal/patterns"
)

// exportParts lists the valid values of --only.
var exportParts = []string{"topics", "users", "acls", "quotas", "guardrails"}

// ExportCommand returns the `kvorum export` command.
func ExportCommand() *cobra.Command {
	var flags connect.BrokerFlags
	var only []string
	out := output.Printer{Format: output.YAML}
	cmd := &cobra.Command{
		Use: "export [TOPIC]...", Short: "Export topics, users, ACLs, quotas and guardrails for `kvorum apply`",
		Long: "Export topics with their config overrides, users, ACLs, quotas and guardrails, in the format that\n" +
			"`kvorum apply` reads. Give topic names, or prefixes such as 'orders-*', to export only those topics.\n\n" +
			"The output contains no passwords. Instead, it names the environment variables from which\n" +
			"`kvorum apply` reads the passwords of new users.",
		Example: "  kvorum export > cluster.yaml\n  kvorum export 'orders-*' > orders.yaml\n  kvorum export --only acls,quotas -o json",
		RunE: func(cmd *cobra.Command, topics []string) error {
			needs, err := exportNeeds(only, topics)
			if err != nil {
				return err
			}
			if len(topics) > 0 {
				needs.Topic = func(name string) bool { return declared.MatchesAny(topics, name) }
			}
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				state, err := reconcile.State(ctx, c, needs)
				if err != nil {
					return err
				}
				patterns.Input{Name: "pattern", Syntax: patterns.Prefix, Among: patterns.Topics(ctx, c, false), Detail: patterns.Warnings}.Report(cmd, topics...)
				if len(topics) > 0 && len(state.Topics) == 0 {
					return fmt.Errorf("topic %s not found: list the topics with `kvorum topic list`", strings.Join(topics, " or "))
				}
				if err := checkExportedGuardrails(cmd, state, slices.Contains(only, "guardrails")); err != nil {
					return err
				}
				return out.Print(cmd, declared.Export(state), nil)
			})
		},
	}
	flags.Add(cmd)
	cmd.Flags().StringSliceVar(&only, "only", nil, "export only these comma-separated resource types: "+strings.Join(exportParts, ", "))
	cmd.Flags().StringVarP(&out.Format, "output", "o", output.YAML, "output format: yaml or json")
	cmd.PreRunE = func(*cobra.Command, []string) error {
		if out.IsTable() {
			return exit.UsageError("--output table is not supported because it cannot be applied: use yaml or json")
		}
		return out.Check()
	}
	return cli.Declare(cli.ReadOnly, cmd)
}

// exportNeeds returns the resource types to export. If topics are named, the default is topics only.
func exportNeeds(only, topics []string) (declared.Needs, error) {
	if len(only) == 0 {
		only = exportParts
		if len(topics) > 0 {
			only = exportParts[:1]
		}
	}
	for _, part := range only {
		if !slices.Contains(exportParts, part) {
			return declared.Needs{}, exit.UsageError(fmt.Sprintf("invalid --only %q: must be one of %s", part, strings.Join(exportParts, ", ")))
		}
	}
	has := func(part string) bool { return slices.Contains(only, part) }
	return declared.Needs{Topics: has("topics"), Users: has("users"), ACLs: has("acls"), Quotas: has("quotas"), Guardrails: has("guardrails")}, nil
}
