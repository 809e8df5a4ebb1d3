package mirror

import (
	"context"
	"errors"
	"reflect"
	"slices"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/mirrors"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/protocol/mirror"
)

const credentialsHelp = "The command sends only the security properties of --source-config, with the keystore and the\n" +
	"truststore converted to PEM. The cluster stores them in its metadata and never displays them. With\n" +
	"--keep-placeholders, it stores placeholders such as ${mirror:PATH:KEY} instead of their values,\n" +
	"and each broker resolves them with its own config providers that are named mirror or mirror-*."

// definition is the details of the result of create and update.
type definition struct {
	Settings  mirror.Settings `json:"settings"`
	Preflight *preflight      `json:"preflight,omitempty"`
}

func createCommand(flags *connect.BrokerFlags) *cobra.Command {
	var f settingsFlags
	var paused bool
	cmd := &cobra.Command{
		Use: "create MIRROR", Short: "Start to mirror topics from another cluster", Args: oneName,
		Long: "Create a mirror. The brokers fetch the topics that match --topics from the source, including topics\n" +
			"that are created later. The source's principal needs READ and DESCRIBE_CONFIGS on the topics, and\n" +
			"DESCRIBE and DESCRIBE_CONFIGS on the groups. Creating a mirror requires ALTER on this cluster.\n\n" +
			"A broker first checks the source. This preflight lists the topics with their sizes, the expected\n" +
			"duration, missing permissions and what is not copied. If a permission is missing, the command\n" +
			"creates nothing and exits with status 2. --dry-run runs only the preflight.\n\n" + credentialsHelp,
		Example: "  kvorum mirror create legacy --source old:9092 --topics '.*' --dry-run\n" +
			"  kvorum mirror create legacy --source old:9093 --source-config old.properties --topics 'shop\\..*'\n" +
			"  kvorum mirror create dr --source-profile east --topics '.*' --acls --bandwidth 50MB\n" +
			"  kvorum mirror create apps --source old:9092 --topics '.*' --follow-log-start '.*-repartition'",
		RunE: func(cmd *cobra.Command, args []string) error {
			brokers, file, err := f.source.resolve(cmd)
			switch {
			case err != nil:
				return err
			case len(brokers) == 0:
				return exit.UsageError("specify the source cluster with --source or --source-profile")
			case f.values.Topics == "":
				return exit.UsageError("specify the topics with --topics, such as --topics '.*' for all topics")
			}
			settings, err := f.apply(cmd, mirror.Settings{Source: brokers, Groups: f.values.Groups})
			if err != nil {
				return err
			}
			change := mirror.Change{Action: mirror.Create, Mirror: args[0], Settings: &settings, Paused: paused}
			if change.Credentials, err = readCredentials(cmd, file, f.keepPlaceholders); err != nil {
				return err
			}
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error { return f.submit(ctx, cmd, c, change, true, !paused) })
		},
	}
	f.add(cmd, "from --source-profile", ".*")
	cmd.Flags().BoolVar(&paused, "paused", false, "create the mirror in the paused state")
	cmd.Flags().BoolVar(&f.force, "force", false, "create the mirror even if the preflight reports missing permissions")
	output.AddResults(cmd)
	return cmd
}

func updateCommand(flags *connect.BrokerFlags) *cobra.Command {
	var f settingsFlags
	cmd := &cobra.Command{
		Use: "update MIRROR", Short: "Change a mirror's patterns, bandwidth limit or credentials", Args: oneName,
		Long: "Change the settings that the flags specify. --source-config or --source-profile replaces all stored\n" +
			"credentials. A new --source requires one of them, so that stored credentials are never sent to\n" +
			"another address. Topics that no longer match the pattern continue to be mirrored.\n\n" +
			"Unless only --bandwidth or --replicas changes, the command runs the preflight of `create`.\n\n" + credentialsHelp,
		Example: "  kvorum mirror update legacy --bandwidth 200MB\n  kvorum mirror update legacy --topics 'shop\\..*|billing' --dry-run\n" +
			"  kvorum mirror update legacy --source-config renewed.properties",
		RunE: func(cmd *cobra.Command, args []string) error {
			_, file, err := f.source.resolve(cmd)
			if err != nil {
				return err
			}
			change := mirror.Change{Action: mirror.Update, Mirror: args[0]}
			if file != "" || f.source.profile != "" {
				if change.Credentials, err = readCredentials(cmd, file, f.keepPlaceholders); err != nil {
					return err
				}
			} else if len(f.source.brokers) > 0 {
				return exit.UsageError("--source requires --source-config or --source-profile; use an empty file for a source without TLS and SASL")
			}
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error { return f.update(ctx, cmd, c, change) })
		},
	}
	f.add(cmd, "unchanged", "")
	cmd.Flags().BoolVar(&f.force, "force", false, "skip the preflight, for example while the source is unreachable")
	output.AddResults(cmd)
	return cmd
}

func (f *settingsFlags) update(ctx context.Context, cmd *cobra.Command, c *admin.Cluster, change mirror.Change) error {
	m, err := mirrors.Get(ctx, c, change.Mirror)
	if err != nil {
		return explain(change.Mirror, err)
	}
	settings := m.Settings
	if len(f.source.brokers) > 0 {
		settings.Source = f.source.brokers
	}
	if settings, err = f.apply(cmd, settings); err != nil {
		return err
	}
	change.Settings = &settings
	if change.Credentials == nil && reflect.DeepEqual(settings, m.Settings) {
		output.ReportSkipped(cmd, m.Name, "unchanged")
		return nil
	}
	local := m.Settings
	local.BytesPerSecond, local.ReplicationFactor = settings.BytesPerSecond, settings.ReplicationFactor
	check := !f.force && (change.Credentials != nil || !reflect.DeepEqual(settings, local))
	return f.submit(ctx, cmd, c, change, check, check && !m.Paused && !m.Ended)
}

// submit validates a creation or an update, runs the preflight if check is set, and makes the change. With synchronize, it returns only after the
// mirror topics have been created, so that the next command finds them.
func (f *settingsFlags) submit(ctx context.Context, cmd *cobra.Command, c *admin.Cluster, change mirror.Change, check, synchronize bool) error {
	change.ValidateOnly = true
	if err := mirrors.Alter(ctx, c, change); err != nil {
		return err
	}
	details := definition{Settings: *change.Settings}
	var err error
	if check {
		if details.Preflight, err = runPreflight(ctx, cmd, c, change); err != nil {
			return err
		}
		change.SourceClusterID = details.Preflight.SourceClusterID
		if !f.force && slices.ContainsFunc(details.Preflight.Findings, func(f mirror.Finding) bool { return f.Kind == mirror.MissingPermission }) {
			err = exit.UnhealthyError("the mirror's principal lacks permissions at the source: grant them, or use --force")
		}
	}
	if change.ValidateOnly = f.dryRun; err == nil {
		err = mirrors.Alter(ctx, c, change)
	}
	if err == nil && synchronize && !f.dryRun {
		result, failed := mirrors.Sync(ctx, c, mirror.SyncRequest{Mirror: change.Mirror})
		if failed == nil && result.Status.Error != "" {
			failed = errors.New(result.Status.Error)
		}
		if failed != nil {
			warnf(cmd, "the first synchronization failed, and the mirror retries it: %v", failed)
		}
	}
	err = output.ReportEach(cmd, f.dryRun, string(change.Action), string(change.Action)+"d", []string{change.Mirror}, err)
	output.RecordDetails(cmd, details)
	return err
}
