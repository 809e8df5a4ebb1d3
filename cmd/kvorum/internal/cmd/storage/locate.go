package storage

import (
	"fmt"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"kvorum/admin/storage"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/configfile"
	"kvorum/cmd/kvorum/internal/env"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/internal/kafka"
)

// dirFlags holds the flags that select log directories.
type dirFlags struct {
	config string
	dirs   []string
}

func (f *dirFlags) add(cmd *cobra.Command) {
	cmd.Flags().StringVarP(&f.config, "config", "c", "", "the broker's server.properties, to read log.dirs from")
	cmd.Flags().StringArrayVar(&f.dirs, "dir", nil, "log directory (repeatable)")
	cmd.MarkFlagsMutuallyExclusive("config", "dir")
	cmd.MarkFlagsOneRequired("config", "dir")
}

func (f *dirFlags) logDirs(cmd *cobra.Command) ([]string, error) {
	if f.config == "" {
		return f.dirs, nil
	}
	node, err := configfile.ReadNode(env.Of(cmd), f.config)
	if err != nil {
		return nil, err
	}
	return node.LogDirs, nil
}

func locateCommand() *cobra.Command {
	var dirs dirFlags
	var out output.Printer
	var topic, id string
	var partition int32
	var offset int64
	cmd := &cobra.Command{
		Use: "locate", Short: "Find the segment file, index entry and byte position of a record", Args: cobra.NoArgs,
		Long: "Find the segment file, index entry and byte position of a record, by following the same steps as a\n" +
			"fetch:\n\n" +
			"  1. The topic and partition select the directory.\n" +
			"  2. The offset selects the last segment whose base offset is not greater.\n" +
			"  3. The segment's index gives the position of the last entry that is not after the offset.\n" +
			"  4. Batches are scanned from that position until one contains the offset.\n\n" +
			"For a tiered topic, the command finds only the records that are on the local disk.\n\n" +
			"With --topic-id, the directory is found by the ID in partition.metadata. The command only reads\n" +
			"files, so it is safe to run while the broker is running.",
		Example: "  kvorum storage locate --topic orders --partition 0 --offset 1234 -c server.properties\n" +
			"  kvorum storage locate --topic orders --partition 0 --offset 1234 --dir /var/lib/kvorum/data -o json\n" +
			"  kvorum storage locate --topic-id 4L6g3nShT-eMCtK--X86sw --partition 0 --offset 0 --dir /var/lib/kvorum/data",
		RunE: func(cmd *cobra.Command, _ []string) error {
			logDirs, err := dirs.logDirs(cmd)
			if err != nil {
				return err
			}
			l := storage.Locate{LogDirs: logDirs, Topic: topic, Partition: kafka.PartitionID(partition), Offset: kafka.Offset(offset)}
			if id != "" {
				if l.TopicID, err = kafka.ParseUUID(id); err != nil {
					return exit.UsageError("--topic-id: " + err.Error())
				}
			}
			where, err := l.Run()
			if err != nil {
				return err
			}
			return out.Print(cmd, where, locationRows(where))
		},
	}
	cmd.Flags().StringVar(&topic, "topic", "", "topic name")
	cmd.Flags().StringVar(&id, "topic-id", "", "topic ID, instead of the name")
	cmd.Flags().Int32Var(&partition, "partition", 0, "partition number")
	cmd.Flags().Int64Var(&offset, "offset", 0, "offset of the record")
	cmd.MarkFlagsOneRequired("topic", "topic-id")
	cmd.MarkFlagsMutuallyExclusive("topic", "topic-id")
	cli.Must(cmd.MarkFlagRequired("partition"))
	cli.Must(cmd.MarkFlagRequired("offset"))
	dirs.add(cmd)
	out.Add(cmd)
	return cli.Declare(cli.ReadOnly, cmd)
}

// locationRows returns one row for each step of the lookup.
func locationRows(w *storage.Location) [][]string {
	entry := "no earlier entry: scanning from the start of the segment"
	if w.IndexOffset >= 0 {
		entry = fmt.Sprintf("offset %d is at position %d", w.IndexOffset, w.IndexPosition)
	}
	record := fmt.Sprintf("number %d in the batch, timestamp %s, key %s, value %s",
		w.Record, time.UnixMilli(w.Timestamp).UTC().Format("2006-01-02T15:04:05.000Z"), lengthText(w.KeyBytes), lengthText(w.ValueBytes))
	if !w.Found {
		record = fmt.Sprintf("offset %d was removed by compaction; showing the next record", w.Offset)
	}
	return [][]string{
		{"STEP", "RESULT"},
		{"topic", fmt.Sprintf("%s (id %s)", w.Topic, output.OrDash(w.TopicID))},
		{"directory", w.Directory},
		{"segment", fmt.Sprintf("%s, base offset %d", filepath.Base(w.File), w.Segment)},
		{"index", fmt.Sprintf("%s: %s", filepath.Base(w.Index), entry)},
		{"batch", fmt.Sprintf("position %d, %d bytes, offsets %d to %d, leader epoch %d, compression %s",
			w.Position, w.Size, w.First, w.Last, w.Epoch, w.Codec)},
		{"record", record},
	}
}

func lengthText(n int) string {
	if n < 0 {
		return "null"
	}
	return fmt.Sprintf("%d bytes", n)
}
