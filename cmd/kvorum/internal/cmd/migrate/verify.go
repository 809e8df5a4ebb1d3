package migrate

import (
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/internal/plural"
	"kvorum/migration/mirror"
)

const migrateVerifyLong = "Compare ZooKeeper with the metadata log during dual write, item by item, at the offset recorded in\n" +
	"the /migration znode. The command changes nothing. Secrets are compared but not shown.\n\n" +
	"It fetches the metadata log from the running controllers, found through --bootstrap-controller, -b\n" +
	"or the profile. If the metadata changes during the comparison, it tries up to five times.\n" +
	"Alternatively, --metadata specifies the log directory of a stopped controller, or a .checkpoint file\n" +
	"that ends at that offset.\n\n" +
	"With running controllers, it also compares each controller's configs with the brokers' configs, such\n" +
	"as default.replication.factor. A node that is fenced or does not respond fails the comparison. With\n" +
	"--metadata, a note reports that the configs were not compared.\n\n" +
	"Exits with status 2 if anything differs, has not reached ZooKeeper, or cannot be compared."

func verifyCommand() *cobra.Command {
	var f migrateFlags
	var out output.Printer
	var path string
	var allow []string
	cmd := &cobra.Command{
		Use: "verify", Short: "Compare ZooKeeper with the metadata log during dual write", Args: cobra.NoArgs, Long: migrateVerifyLong,
		Example: "  kvorum migrate verify --profile prod\n" +
			"  kvorum migrate verify --zookeeper zk1:2181/kafka --bootstrap-controller c1:9093,c2:9093,c3:9093\n" +
			"  kvorum migrate verify --zookeeper zk1:2181/kafka --metadata /var/lib/kvorum/controller\n" +
			"  kvorum migrate verify --zookeeper zk1:2181 --metadata DIR --password-encoder-secret-file secret -o json",
		RunE: func(cmd *cobra.Command, _ []string) error {
			f.rejectFinalized = f.ZooKeeper+f.config == "" // A ZooKeeper that a flag specifies is always compared.
			load := f.connect
			if path != "" {
				load = f.load
			}
			if err := load(cmd); err != nil {
				return err
			}
			if (path == "") == (f.Controllers+f.nodes.Brokers == "" && f.ControllerAccess == nil) {
				return exit.UsageError("use exactly one source for the metadata log: --metadata, or the running cluster (--bootstrap-controller, -b or a profile)")
			}
			c, err := f.verify(cmd, path)
			if err != nil {
				return err
			}
			if err := printComparison(cmd, &out, c); err != nil {
				return err
			}
			if len(c.Differences) > 0 {
				return exit.UnhealthyError(fmt.Sprintf("ZooKeeper and the metadata log differ in %d of %d znodes at offset %d",
					len(c.Differences), c.Items, c.Offset))
			}
			if len(c.OnlyInLog) > 0 && !slices.Contains(allow, "only-in-log") {
				return exit.UnhealthyError(fmt.Sprintf("a rollback would lose %s that only the metadata log has: delete that metadata, or pass "+
					"--allow only-in-log", plural.Count(len(c.OnlyInLog), "item")))
			}
			return settingsError(c.Settings, allow)
		},
	}
	f.addZooKeeper(cmd)
	f.addAuthFlags(cmd)
	cmd.Flags().StringVar(&f.Controllers, "bootstrap-controller", "", "comma-separated addresses (HOST:PORT) of the running controllers")
	cmd.Flags().StringVar(&path, "metadata", "", "log directory of a stopped controller, or a .checkpoint file")
	cmd.Flags().StringSliceVar(&allow, "allow", nil, allowSettingsUsage+", or only-in-log")
	out.Add(cmd)
	return cli.Declare(cli.ReadOnly, cmd)
}

func (f *migrateFlags) verify(cmd *cobra.Command, path string) (*mirror.Comparison, error) {
	defer f.watch(cmd)()
	return f.Verify(cmd.Context(), path)
}

// printComparison prints the hashes, and then each difference as a paragraph, because the texts are too long for a table.
func printComparison(cmd *cobra.Command, out *output.Printer, c *mirror.Comparison) error {
	if !out.IsTable() {
		return out.Print(cmd, c, nil)
	}
	w := cmd.OutOrStdout()
	output.Fprintf(w, "offset %d, epoch %d: %d znodes compared\nZooKeeper     %s\nmetadata log  %s\n", c.Offset, c.Epoch, c.Items, c.ZooKeeperHash, c.ImageHash)
	for _, d := range c.Differences {
		output.Fprintf(w, "\n%-9s %s\n", d.Kind, d.Path)
		for _, side := range [][2]string{{"ZooKeeper", d.ZooKeeper}, {"metadata log", d.Image}} {
			if side[1] != "" {
				output.Fprintf(w, "          %-12s  %s\n", side[0], side[1])
			}
		}
	}
	for _, text := range c.OnlyInLog {
		output.Fprintf(w, "\nonly in the log: %s\n", text)
	}
	printSettings(cmd, c.Settings)
	return nil
}
