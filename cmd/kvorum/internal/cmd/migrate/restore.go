package migrate

import (
	"fmt"

	"github.com/spf13/cobra"

	"kvorum/admin/migrate"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/internal/plural"
)

const migrateRestoreLong = "Return a cluster to ZooKeeper after the migration was finalized. The command updates ZooKeeper to\n" +
	"the end of the metadata log, so that the brokers can start in ZooKeeper mode again. It starts from\n" +
	"the data that is still in ZooKeeper or, if that is gone, from the backup that finalize created\n" +
	"(--export), and writes all later changes.\n\n" +
	"The whole cluster must be stopped. Shut down the brokers cleanly, then the controllers, and specify\n" +
	"the log directory of the last active controller. After the restore, start the brokers with their\n" +
	"ZooKeeper-mode config files.\n\n" +
	"Without --execute, the command shows what it would write and what would be lost, and changes\n" +
	"nothing."

func restoreCommand() *cobra.Command {
	var f migrateFlags
	var out output.Printer
	var path, export string
	var mode executeFlags
	cmd := &cobra.Command{
		Use: "restore --metadata DIR", Short: "Restore ZooKeeper from the metadata log to undo a finalized migration", Args: cobra.NoArgs, Long: migrateRestoreLong,
		Example: "  kvorum migrate restore --zookeeper zk1:2181/kafka --metadata /var/lib/kvorum/controller\n" +
			"  kvorum migrate restore --zookeeper zk1:2181/kafka --metadata DIR --export zookeeper.jsonl --execute",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := f.load(cmd); err != nil {
				return err
			}
			if mode.execute && cli.Prompts(cmd) {
				if err := f.confirmRestore(cmd, path, export); err != nil {
					return err
				}
			}
			r, err := f.restore(cmd, path, export, mode.execute)
			if err != nil {
				return err
			}
			if !out.IsTable() {
				return out.Print(cmd, r, nil)
			}
			printRestore(cmd, r, mode.execute)
			return nil
		},
	}
	f.addZooKeeper(cmd)
	cmd.Flags().StringVar(&path, "metadata", "", "log directory of the last active controller, which must be stopped, or a .checkpoint file")
	cli.Must(cmd.MarkFlagRequired("metadata"))
	cmd.Flags().StringVar(&export, "export", "", "backup created by finalize, if ZooKeeper no longer has the cluster's data")
	mode.add(cmd, "write to ZooKeeper instead of a dry run")
	cli.AddYes(cmd, nil)
	out.Add(cmd)
	return cmd
}

// confirmRestore asks for confirmation, after a dry run has shown that the restore is possible.
func (f *migrateFlags) confirmRestore(cmd *cobra.Command, path, export string) error {
	r, err := f.restore(cmd, path, export, false)
	if err != nil {
		return err
	}
	for _, text := range r.Lost {
		output.Fprintln(cmd.ErrOrStderr(), "not restored:", text)
	}
	return cli.Confirm(cmd, fmt.Sprintf("Overwrite the cluster in ZooKeeper at %s with the metadata in %s (%s changed)?",
		f.ZooKeeper, path, output.Count(len(r.Changed), "znode")))
}

func (f *migrateFlags) restore(cmd *cobra.Command, path, export string, execute bool) (*migrate.ZooKeeperRestore, error) {
	defer f.watch(cmd)()
	return f.Restore(cmd.Context(), path, export, execute)
}

func printRestore(cmd *cobra.Command, r *migrate.ZooKeeperRestore, executed bool) {
	w := cmd.OutOrStdout()
	from := "ZooKeeper"
	if r.FromExport {
		from = "the export"
	}
	output.Fprintf(w, "Comparing %s with the end of the metadata log (offset %d): %s.\n", from, r.Offset,
		plural.Phrase(len(r.Changed), "znode differs", "znodes differ"))
	for _, d := range r.Changed {
		output.Fprintf(w, "  %-9s %s\n", d.Kind, d.Path)
	}
	output.Fprintln(w, "Not restored:")
	for _, text := range r.Lost {
		output.Fprintf(w, "  %s\n", text)
	}
	if !executed {
		output.Fprintln(w, "No changes made. Use --execute to apply.")
		return
	}
	output.Fprintf(w, "Created %s from the export and applied %s. Next step: start the brokers in ZooKeeper mode.\n",
		plural.Count(r.Created, "znode"), plural.Count(r.Written, "later write"))
}
