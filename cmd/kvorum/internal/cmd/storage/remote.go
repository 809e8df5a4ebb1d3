package storage

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/remoteverify"
	"kvorum/admin/remoteverify/report"
	"kvorum/broker/remote/bucket"
	"kvorum/broker/remote/object"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/configfile"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/env"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/config"
)

func remoteCommand() *cobra.Command {
	var flags connect.BrokerFlags
	cmd := &cobra.Command{Use: "remote", Short: "Inspect the bucket of tiered storage", Args: cobra.NoArgs, RunE: cli.NeedSubcommand}
	flags.Add(cmd)
	cmd.AddCommand(remoteVerifyCommand(&flags))
	return cmd
}

func remoteVerifyCommand(flags *connect.BrokerFlags) *cobra.Command {
	var out output.Printer
	var options remoteverify.Options
	cmd := &cobra.Command{
		Use: "verify URL|SERVER_PROPERTIES", Short: "Check the bucket for holes, missing objects and orphans", Args: cobra.ExactArgs(1),
		Long: "Compare the bucket with __remote_log_metadata and with the offsets of the tiered partitions. Specify the\n" +
			"bucket with its URL or with a broker's configuration file. The command changes nothing, and the cluster\n" +
			"can keep copying and deleting segments. It also works with Apache Kafka and Aiven's plugin.\n\n" +
			"  hole       offsets that are neither on the leader's disk nor in the catalog\n" +
			"  missing    an object of a finished segment does not exist\n" +
			"  truncated  an object is shorter than its manifest specifies\n" +
			"  corrupt    a manifest is invalid or, with --checksums, a checksum does not match\n" +
			"  orphan     an object that no segment in the catalog owns\n" +
			"  abandoned  an object of an unfinished copy that started more than an hour ago\n\n" +
			"The segments of deleted topics are listed separately and are not problems.\n\n" +
			"Exits with status 2 if it finds a problem, and otherwise with status 1 if the check is incomplete.",
		Example: "  kvorum storage remote verify s3://kafka-history/prod\n" +
			"  kvorum storage remote verify file:///mnt/history -o json\n" +
			"  kvorum storage remote verify /etc/kvorum/server.properties --checksums",
		RunE: func(cmd *cobra.Command, args []string) error {
			location, keys, err := locateBucket(cmd, args[0], options.Checksums)
			if err != nil {
				return err
			}
			if options.Store, err = bucket.Open(location); err != nil {
				return err
			}
			defer options.Store.Close()
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				p := output.NewProgress(cmd)
				options.Prefix, options.Keys, options.Progress = location.Prefix, keys, func(status string) { p.Update("%s", status) }
				report, err := remoteverify.Run(ctx, c, options)
				p.End()
				if err != nil {
					return fmt.Errorf("verify %s: %w", location, err)
				}
				return printRemoteReport(cmd, &out, location, report)
			})
		},
	}
	cmd.Flags().BoolVar(&options.Checksums, "checksums", false, "download every segment and verify its checksums; encrypted segments need SERVER_PROPERTIES")
	out.Add(cmd)
	return cli.Declare(cli.ReadOnly, cmd)
}

// locateBucket resolves a URL or a broker's configuration file. It reads the private keys only if they are needed.
func locateBucket(cmd *cobra.Command, source string, withKeys bool) (config.RemoteStore, object.Keyring, error) {
	if strings.Contains(source, "://") {
		location, err := config.ParseRemoteStoreURL(source)
		return location, nil, err
	}
	node, err := configfile.ReadNode(env.Of(cmd), source)
	if err != nil {
		return config.RemoteStore{}, nil, err
	}
	if !node.Broker.Remote.Enabled {
		return config.RemoteStore{}, nil, fmt.Errorf("%s does not enable tiered storage: specify a broker's configuration file or the bucket's URL", source)
	}
	var options object.Options
	if withKeys {
		options, err = object.OptionsOf(node.Broker.Remote)
	}
	return node.Broker.Remote.Store, options.Keys, err
}

func printRemoteReport(cmd *cobra.Command, out *output.Printer, location config.RemoteStore, r *report.Report) error {
	findings := [][]string{{"KIND", "PARTITION", "PROBLEM", "OBJECT"}}
	for _, f := range r.Findings {
		findings = append(findings, []string{string(f.Kind), f.Partition, f.Detail, output.OrDash(f.Key)})
	}
	deleted := [][]string{{"DELETED-TOPIC", "ID", "SEGMENTS", "SIZE", "STATE"}}
	for _, t := range r.DeletedTopics {
		state := "awaiting deletion"
		if t.Restorable {
			state = "restorable"
		}
		deleted = append(deleted, []string{t.Name, t.ID.String(), output.Decimal(int64(t.Segments)), output.Bytes(t.Bytes), state})
	}
	if err := out.PrintTables(cmd, r, findings, deleted); err != nil {
		return err
	}
	problems := output.Count(len(r.Findings), "problem")
	if out.IsTable() {
		output.Fprintf(cmd.OutOrStdout(), "%s, %s: %s\n", output.Count(r.Segments, "segment"), output.Bytes(r.Bytes), problems)
	}
	for _, reason := range r.Unchecked {
		output.Fprintf(cmd.ErrOrStderr(), "warning: %s\n", reason)
	}
	switch {
	case len(r.Findings) > 0:
		return exit.UnhealthyError(fmt.Sprintf("%s in %s: before you repair or delete objects, check that the bucket and prefix belong to this cluster",
			problems, location))
	case len(r.Unchecked) > 0:
		return fmt.Errorf("the check of %s is incomplete: resolve the warnings and run it again", location)
	}
	return nil
}
