// Package acl implements `kvorum acl`, which manages and tests ACLs.
package acl

import (
	"context"
	"errors"
	"slices"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/security"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/cmd/kvorum/internal/patterns"
)

// Command returns the `kvorum acl` command.
func Command() *cobra.Command {
	var flags connect.BrokerFlags
	cmd := &cobra.Command{
		Use: "acl", Short: "Manage and test ACLs", Args: cobra.NoArgs, RunE: cli.NeedSubcommand,
		Long: "Manage and test access control lists (ACLs).\n\n" +
			"In a cluster with an authorizer, super users can perform any operation. Other principals can perform\n" +
			"an operation only if an ACL allows it and no ACL denies it.\n\n" +
			"Specify a principal as User:NAME, or User:* for all users. Specify a resource as topic:NAME,\n" +
			"group:NAME, transactional-id:NAME, cluster, delegation-token:ID or user:User:NAME. 'topic:orders-*'\n" +
			"matches every topic with the prefix orders-, and 'topic:*' matches all topics. Quote the * so that\n" +
			"the shell does not expand it.",
	}
	flags.Add(cmd)
	cmd.AddCommand(createCommand(&flags), listCommand(&flags), deleteCommand(&flags), checkCommand(&flags))
	return cmd
}

func createCommand(flags *connect.BrokerFlags) *cobra.Command {
	var w aclFlags
	var dryRun bool
	cmd := &cobra.Command{
		Use: "create RESOURCE...", Short: "Create ACLs that allow or deny operations", Args: cobra.MinimumNArgs(1),
		Long: "Create ACLs that allow or deny operations. All ACLs are created at the same time.\n\n" +
			"Once a resource has an ACL, only super users and principals that an ACL allows can access it, even if\n" +
			"allow.everyone.if.no.acl.found is set.",
		Example: "  kvorum acl create --allow User:orders --produce topic:orders\n" +
			"  kvorum acl create --allow User:billing --consume topic:orders group:billing\n" +
			"  kvorum acl create --allow User:ops --operation create,delete 'topic:test-*' --host 10.0.0.7\n" +
			"  kvorum acl create --deny User:guest --operation all 'topic:*' --dry-run",
		RunE: func(cmd *cobra.Command, args []string) error {
			entries, err := w.entries(args)
			if err != nil {
				return err
			}
			cli.WarnOfSubjectSpelling(cmd, slices.Concat(w.allow, w.deny))
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error { return createACLs(ctx, cmd, c, entries, dryRun) })
		},
	}
	w.add(cmd)
	cli.AddDryRun(cmd, &dryRun)
	output.AddResults(cmd)
	return cmd
}

func createACLs(ctx context.Context, cmd *cobra.Command, c *admin.Cluster, entries []security.ACL, dryRun bool) error {
	before, err := security.ACLs(ctx, c, security.ACL{})
	if err != nil {
		return err
	}
	ReportPatterns(ctx, cmd, c, entries, patterns.Topics(ctx, c, true))
	var names []string
	toCreate := slices.DeleteFunc(slices.Clone(entries), func(a security.ACL) bool { return slices.Contains(before, a) })
	for _, a := range entries {
		if slices.Contains(toCreate, a) {
			names = append(names, a.String())
		} else {
			output.Fprintf(cmd.OutOrStdout(), "%s: already exists\n", a)
			output.Record(cmd, output.Result{Name: a.String(), Action: "skip", DryRun: dryRun, Details: "already exists"})
		}
	}
	if !dryRun {
		if err := claimACLs(ctx, c, entries, toCreate); err != nil {
			return err
		}
	}
	if len(toCreate) == 0 {
		return nil
	}
	warnOfAccessChange(ctx, cmd, c, before, append(slices.Clone(before), toCreate...), ResourcesOf(toCreate))
	if dryRun {
		connect.WarnUnlessMayAlter(ctx, cmd, c)
		return output.ReportResult(cmd, true, "create", "", names)
	}
	return connect.AwaitBrokers(ctx, cmd, c, output.ReportEach(cmd, false, "", "created", names, security.CreateACLs(ctx, c, toCreate)))
}

// ResourcesOf returns the distinct resources of the ACLs, in order of first occurrence.
func ResourcesOf(entries []security.ACL) []security.ACLResource {
	var found []security.ACLResource
	for _, a := range entries {
		if !slices.Contains(found, a.ACLResource) {
			found = append(found, a.ACLResource)
		}
	}
	return found
}

// warnOfAccessChange warns about resources that get their first ACL, which denies access to all other principals, and about resources that lose their last
// ACL, which opens them to all principals.
func warnOfAccessChange(ctx context.Context, cmd *cobra.Command, c *admin.Cluster, before, after []security.ACL, resources []security.ACLResource) {
	authorizer := security.DescribeAuthorizer(ctx, c)
	for _, r := range resources {
		switch was, will := authorizer.Open(before, r), authorizer.Open(after, r); {
		case was && !will:
			output.Fprintf(cmd.ErrOrStderr(),
				"note: %s has no ACLs, so all principals can access it; after this change, only super users and principals allowed by an ACL can\n", r)
		case will && !was:
			output.Fprintf(cmd.ErrOrStderr(), "warning: without an ACL, all principals can access %s (allow.everyone.if.no.acl.found)\n", r)
		}
	}
}

func listCommand(flags *connect.BrokerFlags) *cobra.Command {
	var principal, host string
	var operation []string
	var out output.Printer
	cmd := &cobra.Command{
		Use: "list [RESOURCE]...", Short: "List ACLs",
		Long: "List all ACLs, or the ACLs that apply to the given resources. Prefixed and wildcard ACLs are\n" +
			"included: for example, an ACL on 'topic:*' applies to topic:orders.",
		Example: "  kvorum acl list\n  kvorum acl list topic:orders\n  kvorum acl list --principal User:billing -o json",
		RunE: func(cmd *cobra.Command, args []string) error {
			like, err := listFilters(args, principal, host, operation)
			if err != nil {
				return err
			}
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				found := []security.ACL{}
				for _, one := range like {
					entries, err := security.ACLs(ctx, c, one)
					if err != nil {
						return err
					}
					found = append(found, slices.DeleteFunc(entries, func(a security.ACL) bool { return slices.Contains(found, a) })...)
				}
				if len(found) == 0 {
					reportPatterns(cmd, like, nil)
				}
				return out.PrintOr(cmd, "no matching ACLs found", found, aclRows(found))
			})
		},
	}
	cmd.Flags().StringVar(&principal, "principal", "", "list only ACLs for this principal")
	cmd.Flags().StringVar(&host, "host", "", "list only ACLs for this client address")
	cmd.Flags().StringSliceVar(&operation, "operation", nil, "list only ACLs for these operations")
	out.Add(cmd)
	return cli.Declare(cli.ReadOnly, cmd)
}

func aclRows(entries []security.ACL) [][]string {
	rows := [][]string{{"RESOURCE", "PRINCIPAL", "PERMISSION", "OPERATION", "HOST"}}
	for _, a := range entries {
		rows = append(rows, []string{a.ACLResource.String(), a.Principal, a.Permission.String(), a.Operation.String(), a.Host})
	}
	return rows
}

func deleteCommand(flags *connect.BrokerFlags) *cobra.Command {
	var w aclFlags
	var dryRun bool
	cmd := &cobra.Command{
		Use: "delete [RESOURCE]...", Short: "Delete ACLs",
		Long: "Delete the ACLs that `kvorum acl create` would create from the same arguments.\n\n" +
			"An omitted operation, principal or resource matches any value. Resource patterns are matched\n" +
			"literally: 'topic:*' selects the wildcard ACL, not every topic ACL.",
		Example: "  kvorum acl delete --allow User:orders --produce topic:orders\n" +
			"  kvorum acl delete topic:orders --dry-run\n" +
			"  kvorum acl delete --allow User:gone --deny User:gone",
		RunE: func(cmd *cobra.Command, args []string) error {
			like, err := w.filters(args)
			if err != nil {
				return err
			}
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error { return deleteACLs(ctx, cmd, c, like, dryRun) })
		},
	}
	w.add(cmd)
	cli.AddDryRun(cmd, &dryRun)
	cli.AddYes(cmd, nil)
	output.AddResults(cmd)
	return cmd
}

func deleteACLs(ctx context.Context, cmd *cobra.Command, c *admin.Cluster, like []security.ACL, dryRun bool) error {
	before, err := security.ACLs(ctx, c, security.ACL{})
	if err != nil {
		return err
	}
	var toDelete []security.ACL
	for _, one := range like {
		found, err := security.ACLs(ctx, c, one)
		if err != nil {
			return err
		}
		toDelete = append(toDelete, found...)
	}
	if len(toDelete) == 0 {
		reportPatterns(cmd, like, nil)
		return errors.New("no matching ACLs found: list the ACLs with `kvorum acl list`")
	}
	after := slices.DeleteFunc(slices.Clone(before), func(a security.ACL) bool { return slices.Contains(toDelete, a) })
	warnOfAccessChange(ctx, cmd, c, before, after, ResourcesOf(toDelete))
	if dryRun {
		connect.WarnUnlessMayAlter(ctx, cmd, c)
		return output.ReportResult(cmd, true, "delete", "", aclNames(toDelete))
	}
	if cli.Prompts(cmd) {
		if err := cli.ConfirmOnCluster(ctx, cmd, c, "Delete "+cli.Named("ACL", aclNames(toDelete))); err != nil {
			return err
		}
		like = toDelete // The filters could match ACLs that were created during the prompt.
	}
	gone, failed := security.DeleteACLs(ctx, c, like)
	return connect.AwaitBrokers(ctx, cmd, c, errors.Join(output.ReportResult(cmd, false, "", "deleted", aclNames(gone)), failed))
}

// aclNames returns the string forms of the ACLs, without duplicates.
func aclNames(entries []security.ACL) []string {
	var names []string
	for _, a := range entries {
		if name := a.String(); !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}
