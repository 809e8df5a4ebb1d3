package storage

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/spf13/cobra"

	"kvorum/admin/storage"
	"kvorum/broker/storage/wal"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/output"
)

func replayCommand() *cobra.Command {
	var o wal.ReplayOptions
	var out output.Printer
	cmd := &cobra.Command{
		Use: "replay DIR", Short: "Replay and remove the write-ahead log of a stopped broker", Args: cobra.ExactArgs(1),
		Long: "Prepare the log directory of a broker that did not shut down cleanly for Apache Kafka, an earlier\n" +
			"kvorum release or other tools that read segments. This is needed whatever the topic configs are. It\n" +
			"is not needed to restart the same release, which recovers the directory at startup.\n\n" +
			"The command makes two changes:\n" +
			"  - It restores the partition.metadata files that new partitions can lose in a power loss, and\n" +
			"    removes an empty one if the topic ID is unknown. METADATA FILES is the number of these files.\n" +
			"  - It writes the records in the write-ahead log to their segments, and removes the write-ahead log.\n\n" +
			"Stop the broker first, and run the command for each directory in log.dirs. It is safe to interrupt\n" +
			"the command and run it again.\n\n" +
			"If the write-ahead log is corrupt, the command changes nothing and fails. --skip-corrupt then\n" +
			"replays only the entries after the corruption, keeps the files in the log directory, and lists the\n" +
			"offsets that it knows to be missing. The broker fetches missing records from other replicas; without\n" +
			"another replica, they are lost.",
		Example: "  kvorum storage replay /var/lib/kvorum/data --dry-run\n  kvorum storage replay /var/lib/kvorum/data",
		RunE: func(cmd *cobra.Command, args []string) error {
			if o.SkipCorrupt {
				question := fmt.Sprintf("Skip any corrupt part of the write-ahead log in %s, which may hold acknowledged records?", args[0])
				if err := cli.ConfirmOnTerminal(cmd, question); err != nil {
					return err
				}
			}
			p := output.NewProgress(cmd)
			p.Update("replaying the write-ahead log")
			r, err := storage.Replay(args[0], o)
			p.End()
			if errors.Is(err, wal.ErrCorrupt) {
				return fmt.Errorf("%w; to continue without the affected records, add --skip-corrupt", err)
			}
			if err != nil {
				return err
			}
			defer warnOfMissing(cmd, r)
			return out.Print(cmd, r, replayRows(r))
		},
	}
	cmd.Flags().BoolVar(&o.SkipCorrupt, "skip-corrupt", false, "continue if the write-ahead log is corrupt, which can lose records")
	cli.AddDryRun(cmd, &o.DryRun)
	cli.AddYes(cmd, nil)
	out.Add(cmd)
	return cmd
}

// warnOfMissing names the records that a corruption has cost. The broker cannot detect all of them later, because its checkpoints are older than they are.
func warnOfMissing(cmd *cobra.Command, r *storage.Replayed) {
	for _, name := range slices.Sorted(maps.Keys(r.Missing)) {
		offsets := r.Missing[name]
		output.Fprintln(cmd.ErrOrStderr(), fmt.Sprintf("Warning: this replica of %s lacks at least offsets %d to %d.", name, offsets.First, offsets.Last))
	}
	if r.Corrupt {
		output.Fprintln(cmd.ErrOrStderr(), "Warning: the unreadable part of the write-ahead log may have held records of any partition with flush.messages=1.")
	}
}

func replayRows(r *storage.Replayed) [][]string {
	result := "replayed"
	switch {
	case !r.Found:
		result = "no write-ahead log"
	case r.DryRun && r.Corrupt:
		result = "corrupt; the rest would be replayed"
	case r.DryRun:
		result = "would be replayed"
	case r.Corrupt:
		result = "replayed; the corrupt files are now " + wal.SetAsidePrefix + "*"
	}
	return [][]string{
		{"DIRECTORY", "ENTRIES", "RESTORED", "UNMATCHED", "SKIPPED", "METADATA FILES", "RESULT"},
		{
			r.Directory, output.Decimal(r.Entries), output.Decimal(r.Restored), output.Decimal(r.Unmatched), output.Decimal(r.Skipped),
			output.Decimal(r.MetadataFiles), result,
		},
	}
}
