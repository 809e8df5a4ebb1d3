package topic

import (
	"context"
	"errors"
	"maps"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"kvorum/admin"
	"kvorum/admin/failure"
	"kvorum/admin/guardrails"
	"kvorum/admin/topics"
	"kvorum/admin/undelete"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/output"
)

// internalState describes what each coordinator stores in its topic.
var internalState = map[string]string{
	"__consumer_offsets": "all groups and their committed offsets", "__transaction_state": "the state of all transactions",
	"__share_group_state": "the offsets of all share groups",
}

// deleteFlags holds the flags of `kvorum topic delete`.
type deleteFlags struct{ dryRun, purge, regex, yes, ifExists bool }

func deleteCommand(flags *connect.BrokerFlags) *cobra.Command {
	var f deleteFlags
	cmd := &cobra.Command{
		Use: "delete TOPIC...", Short: "Delete topics and all their records", Args: cobra.MinimumNArgs(1),
		Long: "Delete topics. kvorum brokers retain the records for kvorum.topic.restore.window.ms, unless\n" +
			"they need the disk space. Apache Kafka brokers retain nothing.\n" +
			"Before deleting, and with --dry-run, the command reports whether `kvorum topic restore` will be able\n" +
			"to restore each topic.\n\n" +
			"--purge removes the records immediately, also from backups, and cannot be undone.\n\n" +
			patternHelp + "\n\nThe command asks for confirmation on a terminal. With a pattern, it lists the matching topics and\n" +
			"always asks. --yes skips the prompt.",
		Example: "  kvorum topic delete orders --dry-run\n  kvorum topic delete orders --if-exists\n  kvorum topic delete customers --purge\n" +
			"  kvorum topic delete 'test-*' --yes",
		RunE: func(cmd *cobra.Command, args []string) error {
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error { return f.run(ctx, cmd, c, args) })
		},
	}
	cmd.Flags().BoolVar(&f.purge, "purge", false, "permanently remove the records immediately")
	addRegex(cmd, &f.regex)
	addIfExists(cmd, &f.ifExists)
	cli.AddYes(cmd, &f.yes)
	cli.AddDryRun(cmd, &f.dryRun)
	output.AddResults(cmd)
	return cmd
}

func (f *deleteFlags) run(ctx context.Context, cmd *cobra.Command, c *admin.Cluster, args []string) error {
	names, several, missing := expandExisting(ctx, cmd, c, args, f.regex, f.ifExists)
	if len(names) == 0 {
		return missing
	}
	for _, name := range names {
		if state := internalState[name]; state != "" {
			output.Fprintf(cmd.ErrOrStderr(), "warning: %s is an internal topic: deleting it discards %s\n", name, state)
		}
	}
	remove, action := undelete.DeleteForGood, "Permanently delete "
	if !f.purge {
		remove, action = topics.Delete, "Delete "
		reportRestorable(ctx, cmd, c, names)
	}
	if f.dryRun {
		// DeleteTopics has no validate-only mode, so a dry run can only check that the topics exist and that no guardrail protects them.
		_, err := topics.Describe(ctx, c, names)
		if failed := (failure.Failures{}); err == nil || errors.As(err, &failed) {
			maps.Copy(failed, guardrails.CheckDeletion(ctx, c, names))
			err = failed.Err()
		}
		return errors.Join(output.ReportEach(cmd, true, "delete", "deleted", names, err), missing)
	}
	var err error
	if !several && cli.Prompts(cmd) {
		if found, err := lookUp(ctx, c, names); len(found) == 0 {
			return err
		}
	}
	if several && !f.yes {
		err = confirmDelete(ctx, cmd, c, action, names)
	} else {
		err = cli.ConfirmOnCluster(ctx, cmd, c, action+cli.Named("topic", names))
	}
	if err != nil {
		return err
	}
	if err = remove(ctx, c, names); f.ifExists { // Another client may have deleted a topic in the meantime.
		names, err = output.SkipFailures(cmd, names, err, kerr.UnknownTopicOrPartition, "does not exist")
	}
	return errors.Join(connect.AwaitBrokers(ctx, cmd, c, output.ReportEach(cmd, false, "delete", "deleted", names, err)), missing)
}
