package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"kvorum/admin"
)

func storageVerify() *cobra.Command {
	var out output
	cmd := &cobra.Command{
		Use: "verify DIR", Short: "Check partition logs, indexes and checkpoints for corruption", Args: cobra.ExactArgs(1),
		Long: "Check every record, index and checkpoint in a log directory, or in one partition's directory, for\n" +
			"corruption. The command changes nothing.\n\n" +
			"If a broker is running on the directory, the data that it is still writing is not checked: the index\n" +
			"and the last batches of each active segment.\n\n" +
			"Exits with status 2 if it finds a problem.",
		Example: "  kvorum storage verify /var/lib/kvorum/data\n  kvorum storage verify /var/lib/kvorum/data/orders-0 -o json",
		RunE: func(cmd *cobra.Command, args []string) error {
			p := newProgress(cmd)
			v, err := admin.Verify(cmd.Context(), args[0], func(v *admin.Verification, of int) {
				p.update("%d of %d partitions, %s, %d problems", v.Partitions, of, bytesText(v.Bytes), len(v.Findings))
			})
			p.end()
			if err != nil {
				return err
			}
			rows := [][]string{{"FILE", "POSITION", "OFFSET", "PROBLEM"}}
			for _, f := range v.Findings {
				rows = append(rows, []string{f.File, decimal(f.Position), numberOrDash(f.Offset), f.Problem})
			}
			if err := out.tables(cmd, v, rows); err != nil {
				return err
			}
			if out.table() {
				fprintf(cmd.OutOrStdout(), "%d partitions, %d segments, %d batches, %d records, %s: %d problems\n",
					v.Partitions, v.Segments, v.Batches, v.Records, bytesText(v.Bytes), len(v.Findings))
			}
			if out.table() && v.Running {
				fprintln(cmd.OutOrStdout(), "a broker is running on this directory: data that it is still writing was not checked")
			}
			if len(v.Findings) > 0 {
				return unhealthyError(fmt.Sprintf("%d problems in %s: a broker truncates a corrupt log tail automatically at startup; for corruption elsewhere, stop "+
					"the broker and delete the partition's directory, so that it is replicated again from another replica",
					len(v.Findings), args[0]))
			}
			return nil
		},
	}
	out.add(cmd)
	return cmd
}
