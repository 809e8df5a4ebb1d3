package guardrail

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/guardrails"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/cmd/kvorum/internal/patterns"
	"kvorum/metadatalog/guardrail"
)

// checked is the output of `kvorum guardrail check`.
type checked struct {
	*guardrail.Report
	Invalid []guardrail.Invalid `json:"invalid,omitempty"`
}

func checkCommand(flags *connect.BrokerFlags) *cobra.Command {
	var out output.Printer
	cmd := &cobra.Command{
		Use: "check [GUARDRAIL]...", Short: "Report existing topics that violate guardrails",
		Long: "Report the existing topics that violate the named guardrails, or any guardrail, in either mode. The\n" +
			"owner of a topic stands in for the principal. WITHOUT OWNER counts the topics that could not be\n" +
			"checked completely because they have no owner.\n\n" +
			"Exits with status 0 if there are no violations, 2 if there are violations or a guardrail cannot be\n" +
			"decoded, and 1 if the check failed.",
		Example: "  kvorum guardrail check\n  kvorum guardrail check production -o json",
		RunE: func(cmd *cobra.Command, names []string) error {
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				d, err := guardrails.Describe(ctx, c, guardrail.Query{Names: names, Check: true})
				if err != nil {
					return err
				}
				warnOfInvalid(cmd, d.Invalid)
				topics := patterns.Topics(ctx, c, true)
				for _, rule := range d.Rules {
					ReportPatterns(cmd, rule, topics, patterns.Candidates{}, patterns.Warnings)
				}
				if len(d.Rules) == 0 {
					err = out.PrintOr(cmd, "no guardrails found", checked{d.Report, d.Invalid}, summaryRows(d.Report))
				} else {
					err = out.PrintTables(cmd, checked{d.Report, d.Invalid}, summaryRows(d.Report), violationRows(d.Report))
				}
				switch total := len(d.Report.Violations) + d.Report.OmittedViolations; {
				case err != nil:
					return err
				case total > 0:
					return exit.UnhealthyError("found " + output.Count(total, "guardrail violation"))
				case len(d.Invalid) > 0:
					return exit.UnhealthyError(output.CountWithVerb(len(d.Invalid), "guardrail") + " not fully enforced")
				}
				return nil
			})
		},
	}
	out.Add(cmd)
	return cli.Declare(cli.ReadOnly, cmd)
}

func summaryRows(r *guardrail.Report) [][]string {
	rows := [][]string{{"GUARDRAIL", "MODE", "TOPICS", "VIOLATIONS", "WITHOUT OWNER"}}
	for _, s := range r.Summaries {
		rows = append(rows, []string{s.Rule, string(s.Mode), fmt.Sprint(s.Topics), fmt.Sprint(s.Violations), fmt.Sprint(s.WithoutOwner)})
	}
	return rows
}

func violationRows(r *guardrail.Report) [][]string {
	rows := [][]string{{"TOPIC", "OWNER", "GUARDRAIL", "CONSTRAINT", "VALUE", "ALLOWED"}}
	for _, v := range r.Violations {
		rows = append(rows, []string{output.OrDash(v.Topic), output.OrDash(v.Owner), v.Rule, v.Constraint, v.Value, v.Allowed})
	}
	if r.OmittedViolations > 0 {
		rows = append(rows, []string{fmt.Sprintf("and %d more", r.OmittedViolations), "", "", "", "", ""})
	}
	return rows
}

// WarnOfViolations prints a warning for each guardrail in a report that existing topics violate.
func WarnOfViolations(cmd *cobra.Command, r *guardrail.Report) {
	for _, s := range r.Summaries {
		if s.Violations > 0 {
			output.Fprintf(cmd.ErrOrStderr(), "warning: guardrail %s has %s: list them with `kvorum guardrail check %[1]s`\n",
				s.Rule, output.Count(s.Violations, "existing violation"))
		}
	}
}
