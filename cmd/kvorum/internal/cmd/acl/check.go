package acl

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin"
	"kvorum/admin/security"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
)

func checkCommand(flags *connect.BrokerFlags) *cobra.Command {
	var w operationFlags
	var host string
	var out output.Printer
	cmd := &cobra.Command{
		Use: "check PRINCIPAL RESOURCE...", Short: "Test whether a principal is authorized, and show the deciding ACL", Args: cobra.MinimumNArgs(2),
		Long: "Test whether a principal is authorized for an operation, and show the deciding ACL. The command\n" +
			"evaluates the cluster's ACLs the same way as the brokers.\n\n" +
			"Without --host, it assumes a client address that no ACL specifies.\n\n" +
			"Exits with status 2 if any operation is denied.",
		Example: "  kvorum acl check User:orders --produce topic:orders\n" +
			"  kvorum acl check User:billing --consume topic:orders group:billing --host 10.0.0.7\n" +
			"  kvorum acl check User:ops --operation alter-configs cluster -o json",
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := cli.CheckPrincipal(args[0]); err != nil {
				return err
			}
			if !w.given() {
				return exit.UsageError("specify the operation to test: --produce, --consume or --operation")
			}
			targets, err := w.on(args[1:])
			if err != nil {
				return err
			}
			if i := slices.IndexFunc(targets, func(a security.ACL) bool { return a.Pattern != kmsg.ACLResourcePatternTypeLiteral || a.Name == "*" }); i >= 0 {
				return exit.UsageError(fmt.Sprintf("%s is a pattern that matches many resources: specify a single resource", targets[i].ACLResource))
			}
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				return checkACLs(ctx, cmd, c, &out, args[0], host, targets)
			})
		},
	}
	w.add(cmd)
	cmd.Flags().StringVar(&host, "host", "", "IP address of the client")
	out.Add(cmd)
	return cli.Declare(cli.ReadOnly, cmd)
}

func checkACLs(ctx context.Context, cmd *cobra.Command, c *admin.Cluster, out *output.Printer, principal, host string, targets []security.ACL) error {
	entries, err := security.ACLs(ctx, c, security.ACL{})
	if err != nil {
		return err
	}
	authorizer := security.DescribeAuthorizer(ctx, c)
	rulings := authorizer.Rule(entries, principal, host, targets)
	rows := [][]string{{"OPERATION", "RESOURCE", "ALLOWED", "REASON"}}
	denied := 0
	for i, r := range rulings {
		answer := "yes"
		if !r.Allowed {
			answer = "no"
			denied++
		}
		rows = append(rows, []string{r.Operation.String(), targets[i].ACLResource.String(), answer, decisionReason(r)})
	}
	if err := out.Print(cmd, rulings, rows); err != nil {
		return err
	}
	if denied == 0 {
		return nil
	}
	if authorizer == nil {
		output.Fprintln(cmd.ErrOrStderr(), "note: the brokers do not report super.users or allow.everyone.if.no.acl.found, so the result ignores both configs")
	}
	return exit.UnhealthyError(fmt.Sprintf("%s is not authorized for at least one operation", principal))
}

// decisionReason returns the reason for an authorization decision.
func decisionReason(r security.Ruling) string {
	switch r.By {
	case security.ByACL:
		return r.ACL.String()
	case security.BySuper:
		return "the principal is in super.users"
	case security.ByDefault:
		return "the resource has no ACLs (allow.everyone.if.no.acl.found)"
	}
	return "no ACL allows it"
}
