package migrate

import (
	"slices"

	"github.com/spf13/cobra"

	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/migration/export"
)

func exportCommand() *cobra.Command {
	var f migrateFlags
	var out output.Printer
	var file string
	cmd := &cobra.Command{
		Use: "export --out FILE", Short: "Back up Kafka's ZooKeeper data to a file", Args: cobra.NoArgs,
		Long: "Back up all of Kafka's znodes to a new file, one JSON object per line\n" +
			"(docs/internals/formats/zookeeper-export.md). ZooKeeper is not modified. The file contains secrets,\n" +
			"so it is readable only by its owner.\n\n" +
			"`kvorum migrate finalize` creates the same export before it ends a migration.",
		Example: "  kvorum migrate export --zookeeper zk1:2181,zk2:2181/kafka --out zookeeper.jsonl\n" +
			"  kvorum migrate export -b broker1:9092 --out zookeeper.jsonl",
		RunE: func(cmd *cobra.Command, _ []string) error {
			e, err := f.export(cmd, file, slices.ContainsFunc([]string{"brokers", "profile", "option"}, cmd.Flags().Changed))
			if err != nil {
				return err
			}
			if !out.IsTable() {
				return out.Print(cmd, e, nil)
			}
			printExport(cmd, e)
			return nil
		},
	}
	f.addZooKeeper(cmd)
	f.addAuthFlags(cmd)
	cmd.Flags().Lookup("brokers").Usage = "find ZooKeeper through these comma-separated brokers, as HOST:PORT"
	cmd.Flags().Lookup("profile").Usage = "find ZooKeeper through the brokers of this connection profile"
	cmd.Flags().StringVar(&file, "out", "", "output file, which must not exist")
	cli.Must(cmd.MarkFlagRequired("out"))
	out.Add(cmd)
	return cli.Declare(cli.ReadOnly, cmd)
}

// export backs up ZooKeeper. If locate is true, the brokers that the flags select provide its address.
func (f *migrateFlags) export(cmd *cobra.Command, file string, locate bool) (*export.Export, error) {
	prepare := f.load
	if locate {
		prepare = f.connect
	}
	if err := prepare(cmd); err != nil {
		return nil, err
	}
	defer f.watch(cmd)()
	return f.Export(cmd.Context(), file)
}

func printExport(cmd *cobra.Command, e *export.Export) {
	output.Fprintf(cmd.OutOrStdout(), "Exported %d znodes to %s.\n", e.Nodes, e.File)
	if e.Offset != e.OffsetAfter {
		output.Fprintf(cmd.OutOrStdout(), "The controllers wrote to ZooKeeper during the export: changes between offsets %d and %d may be missing. "+
			"A restore takes them from the metadata log.\n", e.Offset, e.OffsetAfter)
	}
}
