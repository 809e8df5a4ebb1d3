package storage

import (
	"fmt"
	"path/filepath"

	"github.com/spf13/cobra"

	"kvorum/admin/storage"
	"kvorum/broker/storage/wal"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/internal/plural"
)

func verifyCommand() *cobra.Command {
	var out output.Printer
	cmd := &cobra.Command{
		Use: "verify DIR", Short: "Check partition logs, indexes and checkpoints for corruption", Args: cobra.ExactArgs(1),
		Long: "Check every file in a log directory, in metadata.log.dir, or in one partition's directory, for\n" +
			"corruption, and report the kvorum files that this release does not know. The metadata log itself is\n" +
			"not checked. The command changes nothing.\n\n" +
			"If a broker is running on the directory, the data that it is still writing is not checked: the index\n" +
			"and the last batches of each active segment, and the write-ahead log. After a crash, a segment that\n" +
			"was never flushed may have no index files yet, which is not a problem.\n\n" +
			"Exits with status 2 if it finds a problem.",
		Example: "  kvorum storage verify /var/lib/kvorum/data\n  kvorum storage verify /var/lib/kvorum/data/orders-0 -o json",
		RunE: func(cmd *cobra.Command, args []string) error {
			p := output.NewProgress(cmd)
			v, err := storage.Verify(cmd.Context(), args[0], func(v *storage.Verification, of int) {
				p.Update("%d of %s, %s, %s", v.Partitions, output.Count(of, "partition"), output.Bytes(v.Bytes), output.Count(len(v.Findings), "problem"))
			})
			p.End()
			if err != nil {
				return err
			}
			rows := [][]string{{"FILE", "POSITION", "OFFSET", "PROBLEM"}}
			for _, f := range v.Findings {
				rows = append(rows, []string{f.File, output.Decimal(f.Position), output.NumberOrDash(f.Offset), f.Problem})
			}
			if err := out.PrintTables(cmd, v, rows); err != nil {
				return err
			}
			problems := output.Count(len(v.Findings), "problem")
			if out.IsTable() {
				output.Fprintf(cmd.OutOrStdout(), "%s, %s, %s, %s, %s: %s\n", output.Count(int(v.Partitions), "partition"), output.Count(int(v.Segments), "segment"),
					plural.Phrase(int(v.Batches), "batch", "batches"), output.Count(int(v.Records), "record"), output.Bytes(v.Bytes), problems)
			}
			if out.IsTable() && v.Running {
				output.Fprintln(cmd.OutOrStdout(), "a broker is running on this directory: data that it is still writing was not checked")
			}
			if len(v.Findings) > 0 && filepath.Base(v.Findings[0].File) == wal.DirName {
				return exit.UnhealthyError(fmt.Sprintf("the broker did not shut down cleanly: run `kvorum storage replay %s`, then verify again",
					filepath.Dir(v.Findings[0].File)))
			}
			if len(v.Findings) > 0 {
				return exit.UnhealthyError(fmt.Sprintf("%s in %s: at startup, a broker truncates a corrupt log tail and rebuilds missing indexes; "+
					"for other corruption, start the broker, follow the advice of `kvorum cluster health`, and run `kvorum cluster scrub`, so that the broker "+
					"repairs the files from the other copies",
					problems, args[0]))
			}
			return nil
		},
	}
	out.Add(cmd)
	return cli.Declare(cli.ReadOnly, cmd)
}
