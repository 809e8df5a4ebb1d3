package storage

import (
	"fmt"

	"github.com/spf13/cobra"

	"kvorum/admin/storage"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/output"
)

func forgetHistoryCommand() *cobra.Command {
	var dryRun bool
	var out output.Printer
	cmd := &cobra.Command{
		Use: "forget-history DIR", Short: "Let a stopped broker's log directory join controllers with another history", Args: cobra.ExactArgs(1),
		Long: "Remove the metadata history ID from a log directory. A broker refuses controllers that have another\n" +
			"history, such as controllers that all started on empty volumes. Prefer to start them on their\n" +
			"previous disks, or to use `kvorum quorum recover`.\n\n" +
			"Stop the broker first, and run the command for each directory in log.dirs. At its next start, the\n" +
			"broker turns the partitions that the controllers do not know into stray logs. A broker-only node also\n" +
			"needs its __cluster_metadata-0 moved out of the log directory.",
		Example: "  kvorum storage forget-history /var/lib/kvorum/data --dry-run\n  kvorum storage forget-history /var/lib/kvorum/data",
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := cli.ConfirmOnTerminal(cmd, fmt.Sprintf("Let any controllers turn the partitions in %s into stray logs?", args[0])); err != nil {
				return err
			}
			r, err := storage.ForgetHistory(args[0], dryRun)
			if err != nil {
				return err
			}
			if r.MetadataLog != "" {
				output.Fprintf(cmd.ErrOrStderr(), "Warning: %s keeps its own history. A broker-only node rejects controllers with another history until you "+
					"move that directory out of the log directory. Keep it, because it may be the last copy of the metadata.\n", r.MetadataLog)
			}
			result := "forgotten"
			switch {
			case r.History == "":
				result = "no history"
			case dryRun:
				result = "would be forgotten"
			}
			return out.Print(cmd, r, [][]string{{"DIRECTORY", "HISTORY", "RESULT"}, {r.Directory, r.History, result}})
		},
	}
	cli.AddDryRun(cmd, &dryRun)
	cli.AddYes(cmd, nil)
	out.Add(cmd)
	return cmd
}
