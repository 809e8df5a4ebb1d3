package group

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"kvorum/admin"
	"kvorum/admin/failure"
	"kvorum/admin/groups"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/output"
)

func deleteCommand(flags *connect.BrokerFlags) *cobra.Command {
	var dryRun, ifExists bool
	cmd := &cobra.Command{
		Use: "delete GROUP...", Short: "Delete empty groups and their committed offsets", Args: cobra.MinimumNArgs(1),
		Example: "  kvorum group delete billing --dry-run\n  kvorum group delete billing\n  kvorum group delete billing audit --if-exists --yes",
		RunE: func(cmd *cobra.Command, names []string) error {
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) (err error) {
				if dryRun || cli.Prompts(cmd) {
					err = checkDeletable(ctx, c, names)
				}
				// There is nothing to confirm if the check has rejected every group.
				if rejected, _ := errors.AsType[failure.Failures](err); !dryRun && len(rejected) < len(names) {
					if err := cli.ConfirmOnCluster(ctx, cmd, c, "Delete "+cli.Named("group", names)+" and all committed offsets"); err != nil {
						return err
					}
					err = groups.Delete(ctx, c, names...)
				}
				if ifExists {
					names, err = output.SkipFailures(cmd, names, err, kerr.GroupIDNotFound, "does not exist")
				}
				return output.ReportEach(cmd, dryRun, "delete", "deleted", names, err)
			})
		},
	}
	cmd.Flags().BoolVar(&ifExists, "if-exists", false, "skip groups that do not exist instead of failing")
	cli.AddDryRun(cmd, &dryRun)
	cli.AddYes(cmd, nil)
	output.AddResults(cmd)
	return cmd
}

// checkDeletable returns Failures for the groups that do not exist or have members. DeleteGroups has no validate-only mode.
func checkDeletable(ctx context.Context, c *admin.Cluster, names []string) error {
	groups, err := groups.Describe(ctx, c, names...)
	failed := failure.Failures{}
	if err != nil && !errors.As(err, &failed) {
		return err
	}
	for _, g := range groups {
		if len(g.Members) > 0 {
			failed[g.Name] = fmt.Errorf("group %s has %s and is %s: stop its consumers before deleting it", g.Name, output.Count(len(g.Members), "member"), g.State)
		}
	}
	return failed.Err()
}
