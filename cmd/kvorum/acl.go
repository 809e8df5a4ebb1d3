package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"kvorum/admin"
)

func aclCommand() *cobra.Command {
	var flags brokerFlags
	cmd := &cobra.Command{
		Use: "acl", Short: "Manage and test ACLs", Args: cobra.NoArgs, RunE: needSubcommand,
		Long: "Manage and test access control lists (ACLs).\n\n" +
			"In a cluster with an authorizer, super users can perform any operation. Other principals can perform\n" +
			"an operation only if an ACL allows it and no ACL denies it.\n\n" +
			"Specify a principal as User:NAME, or User:* for all users. Specify a resource as topic:NAME,\n" +
			"group:NAME, transactional-id:NAME, cluster, delegation-token:ID or user:User:NAME. 'topic:orders-*'\n" +
			"matches every topic with the prefix orders-, and 'topic:*' matches all topics. Quote the * so that\n" +
			"the shell does not expand it.",
	}
	flags.add(cmd)
	cmd.AddCommand(aclCreate(&flags), aclList(&flags), aclDelete(&flags), aclCheck(&flags))
	return cmd
}

func aclCreate(flags *brokerFlags) *cobra.Command {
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
			warnOfSubjectSpelling(cmd, slices.Concat(w.allow, w.deny))
			return flags.cluster(cmd, func(ctx context.Context, c *admin.Cluster) error { return createACLs(ctx, cmd, c, entries, dryRun) })
		},
	}
	w.add(cmd)
	addDryRun(cmd, &dryRun)
	return cmd
}

func createACLs(ctx context.Context, cmd *cobra.Command, c *admin.Cluster, entries []admin.ACL, dryRun bool) error {
	before, err := c.ACLs(ctx, admin.ACL{})
	if err != nil {
		return err
	}
	var names []string
	toCreate := slices.DeleteFunc(slices.Clone(entries), func(a admin.ACL) bool { return slices.Contains(before, a) })
	for _, a := range entries {
		if slices.Contains(toCreate, a) {
			names = append(names, a.String())
		} else {
			fprintf(cmd.OutOrStdout(), "%s: already exists\n", a)
		}
	}
	if len(toCreate) == 0 {
		return nil
	}
	warnOfAccessChange(ctx, cmd, c, before, append(slices.Clone(before), toCreate...), resourcesOf(toCreate))
	if dryRun {
		return reportResult(cmd, true, "create", "", names)
	}
	return awaitBrokers(ctx, cmd, c, reportEach(cmd, false, "", "created", names, c.CreateACLs(ctx, toCreate)))
}

func resourcesOf(entries []admin.ACL) []admin.ACLResource {
	var found []admin.ACLResource
	for _, a := range entries {
		if !slices.Contains(found, a.ACLResource) {
			found = append(found, a.ACLResource)
		}
	}
	return found
}

// warnOfAccessChange warns about resources that get their first ACL, which denies access to all other principals, and about resources that lose their last
// ACL, which opens them to all principals.
func warnOfAccessChange(ctx context.Context, cmd *cobra.Command, c *admin.Cluster, before, after []admin.ACL, resources []admin.ACLResource) {
	authorizer := c.Authorizer(ctx)
	for _, r := range resources {
		switch was, will := authorizer.Open(before, r), authorizer.Open(after, r); {
		case was && !will:
			fprintf(cmd.ErrOrStderr(),
				"note: %s has no ACLs, so all principals can access it; after this change, only super users and principals allowed by an ACL can\n", r)
		case will && !was:
			fprintf(cmd.ErrOrStderr(), "warning: without an ACL, all principals can access %s (allow.everyone.if.no.acl.found)\n", r)
		}
	}
}

func aclList(flags *brokerFlags) *cobra.Command {
	var principal, host string
	var operation []string
	var out output
	cmd := &cobra.Command{
		Use: "list [RESOURCE]...", Short: "List ACLs",
		Long: "List all ACLs, or the ACLs that apply to the given resources. Prefixed and wildcard ACLs are\n" +
			"included: for example, an ACL on 'topic:*' applies to topic:orders.",
		Example: "  kvorum acl list\n  kvorum acl list topic:orders\n  kvorum acl list --principal User:billing -o json",
		RunE: func(cmd *cobra.Command, args []string) error {
			like, err := aclListFilters(args, principal, host, operation)
			if err != nil {
				return err
			}
			return flags.cluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				found := []admin.ACL{}
				for _, one := range like {
					entries, err := c.ACLs(ctx, one)
					if err != nil {
						return err
					}
					found = append(found, slices.DeleteFunc(entries, func(a admin.ACL) bool { return slices.Contains(found, a) })...)
				}
				return out.printOr(cmd, "no matching ACLs found", found, aclRows(found))
			})
		},
	}
	cmd.Flags().StringVar(&principal, "principal", "", "list only ACLs for this principal")
	cmd.Flags().StringVar(&host, "host", "", "list only ACLs for this client address")
	cmd.Flags().StringSliceVar(&operation, "operation", nil, "list only ACLs for these operations")
	out.add(cmd)
	return cmd
}

func aclRows(entries []admin.ACL) [][]string {
	rows := [][]string{{"RESOURCE", "PRINCIPAL", "PERMISSION", "OPERATION", "HOST"}}
	for _, a := range entries {
		rows = append(rows, []string{a.ACLResource.String(), a.Principal, a.Permission.String(), a.Operation.String(), a.Host})
	}
	return rows
}

func aclDelete(flags *brokerFlags) *cobra.Command {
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
			return flags.cluster(cmd, func(ctx context.Context, c *admin.Cluster) error { return deleteACLs(ctx, cmd, c, like, dryRun) })
		},
	}
	w.add(cmd)
	addDryRun(cmd, &dryRun)
	return cmd
}

func deleteACLs(ctx context.Context, cmd *cobra.Command, c *admin.Cluster, like []admin.ACL, dryRun bool) error {
	before, err := c.ACLs(ctx, admin.ACL{})
	if err != nil {
		return err
	}
	var toDelete []admin.ACL
	for _, one := range like {
		found, err := c.ACLs(ctx, one)
		if err != nil {
			return err
		}
		toDelete = append(toDelete, found...)
	}
	if len(toDelete) == 0 {
		return errors.New("no matching ACLs found: list the ACLs with `kvorum acl list`")
	}
	after := slices.DeleteFunc(slices.Clone(before), func(a admin.ACL) bool { return slices.Contains(toDelete, a) })
	warnOfAccessChange(ctx, cmd, c, before, after, resourcesOf(toDelete))
	if dryRun {
		return reportResult(cmd, true, "delete", "", aclNames(toDelete))
	}
	gone, failed := c.DeleteACLs(ctx, like)
	return awaitBrokers(ctx, cmd, c, errors.Join(reportResult(cmd, false, "", "deleted", aclNames(gone)), failed))
}

// aclNames returns the string forms of the ACLs, without duplicates.
func aclNames(entries []admin.ACL) []string {
	var names []string
	for _, a := range entries {
		if name := a.String(); !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// awaitBrokers waits until all brokers have applied a change, and reports the brokers that have not. done is the result of the change. If only part
// of the change was rejected, awaitBrokers still waits for the rest.
func awaitBrokers(ctx context.Context, cmd *cobra.Command, c *admin.Cluster, done error) error {
	if done != nil && !errors.As(done, new(admin.Failures)) {
		return done
	}
	behind, err := c.AwaitApplied(ctx)
	if err != nil {
		fprintf(cmd.ErrOrStderr(), "warning: cannot confirm that all brokers have applied the change: %s\n", preformatted(withAdvice(err)))
	}
	if len(behind) == 0 {
		return done
	}
	names := make([]string, len(behind))
	for i, b := range behind {
		names[i] = fmt.Sprintf("broker %d (%s)", b.Broker, b.Why)
	}
	return errors.Join(done, unhealthyError("the change is committed, but may not be in effect yet on "+strings.Join(names, ", ")))
}
