package topic

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/offsets"
	"kvorum/admin/records"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
)

func analyzeCommand(flags *connect.BrokerFlags) *cobra.Command {
	var analyze records.Analyze
	var offset string
	var out output.Printer
	cmd := &cobra.Command{
		Use: "analyze TOPIC", Short: "Analyze a topic's record sizes, keys, compression, producers and partition skew", Args: cobra.ExactArgs(1),
		Long: "Read a topic, or the part that --offset and --partitions select, and report its record sizes, keys,\n" +
			"compression, producers and partition skew.\n\n" +
			"The command uses a few MiB of memory regardless of the topic's size. Above 65,536 distinct keys, the\n" +
			"key count is an estimate within 2%. A key is detected as a top key if it has more than 0.1% of the\n" +
			"records.\n\n" +
			"With --for, or after Ctrl-C, it reports what it has read from each partition so far.",
		Example: "  kvorum topic analyze orders\n  kvorum topic analyze orders --offset @-1h --for 30s\n  kvorum topic analyze orders -p 0 -o json",
		RunE: func(cmd *cobra.Command, names []string) (err error) {
			analyze.Topic = names[0]
			if analyze.Span, err = offsets.ParseSpan(offset, time.Now()); err != nil {
				return exit.UsageError("--offset: " + err.Error())
			}
			if analyze.For < 0 {
				return exit.UsageError("--for must not be negative")
			}
			p := output.NewProgress(cmd)
			analyze.Progress = func(offsets, total int64) { p.Update("%d%% of %d offsets read", 100*offsets/max(total, 1), total) }
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				found, err := records.AnalyzeTopic(ctx, c, &analyze)
				p.End()
				if err != nil {
					return err
				}
				return out.PrintTables(cmd, found, analysisTables(found)...)
			})
		},
	}
	cmd.Flags().StringVar(&offset, "offset", "start", "start offset or offset range, as for topic consume")
	cmd.Flags().Int32SliceVarP(&analyze.Partitions, "partitions", "p", nil, "comma-separated partitions (default: all)")
	cmd.Flags().DurationVar(&analyze.For, "for", 0, "stop after this duration, such as 30s or 5m (default: read to the end)")
	out.Add(cmd)
	return cli.Declare(cli.ReadOnly, cmd)
}

func analysisTables(a *records.TopicAnalysis) [][][]string {
	sizes := [][]string{{"SIZE OF", "AVERAGE", "MEDIAN", "P99", "MAX"}}
	for _, s := range a.Sizes {
		text := output.Bytes
		if s.Of == "records_in_batch" {
			text = output.Decimal
		}
		sizes = append(sizes, []string{strings.ReplaceAll(s.Of, "_", " "), text(s.Average), text(s.Median), text(s.P99), text(s.Largest)})
	}
	codecs := [][]string{{"COMPRESSION", "BATCHES", "STORED", "UNCOMPRESSED"}}
	for _, c := range a.Compression {
		codecs = append(codecs, []string{c.Codec, output.Decimal(c.Batches), output.Bytes(c.Bytes), output.Bytes(c.Inflated)})
	}
	if a.Records == 0 {
		sizes, codecs = nil, nil
	}
	return [][][]string{analysisHead(a), producerTable(a), sizes, codecs, keyTable(a), skewTable(a)}
}

func analysisHead(a *records.TopicAnalysis) [][]string {
	read := "all"
	if a.Offsets < a.Total {
		read = share(a.Offsets, a.Total)
	}
	return [][]string{
		{"TOPIC", "READ", "RECORDS", "STORED", "FIRST", "LAST", "TOMBSTONES", "MARKERS"},
		{a.Topic, read, output.Decimal(a.Records), output.Bytes(a.Bytes), recordTime(a.Records, a.First), recordTime(a.Records, a.Last),
			output.Decimal(a.Tombstones), output.Decimal(a.Markers)},
	}
}

func producerTable(a *records.TopicAnalysis) [][]string {
	keys := output.Decimal(a.Keys.Distinct)
	if !a.Keys.Exact {
		keys = "about " + keys
	}
	return [][]string{
		{"KEYS", "WITHOUT KEY", "PRODUCER IDS", "BATCHES WITHOUT ID", "TRANSACTIONAL BATCHES"},
		{keys, output.Decimal(a.Keyless), output.Decimal(a.Producers.Distinct), output.Decimal(a.Producers.BatchesWithoutID),
			output.Decimal(a.Producers.TransactionalBatches)},
	}
}

func keyTable(a *records.TopicAnalysis) [][]string {
	rows := [][]string{{"TOP KEYS", "RECORDS", "SHARE"}}
	for _, k := range a.Keys.Heaviest {
		records := output.Decimal(k.AtLeast)
		if k.AtLeast < k.Records {
			records += " to " + output.Decimal(k.Records)
		}
		key := fmt.Sprintf("%x (hex)", k.KeyBase64)
		if k.Key != nil {
			key = strconv.Quote(*k.Key)
		}
		rows = append(rows, []string{key, records, share(k.AtLeast, a.Records)})
	}
	return rows
}

func skewTable(a *records.TopicAnalysis) [][]string {
	rows := [][]string{{"PARTITION", "START", "END", "RECORDS", "STORED", "SHARE", "FIRST", "LAST"}}
	for _, p := range a.Partitions {
		rows = append(rows, []string{strconv.Itoa(int(p.Partition)), output.Decimal(p.Start), output.Decimal(p.End), output.Decimal(p.Records), output.Bytes(p.Bytes),
			share(p.Bytes, a.Bytes), recordTime(p.Records, p.First), recordTime(p.Records, p.Last)})
	}
	return rows
}

func share(n, of int64) string { return fmt.Sprintf("%.1f %%", 100*float64(n)/float64(max(of, 1))) }

func recordTime(records, ms int64) string {
	if records == 0 {
		return "-"
	}
	return output.UnixMillis(ms)
}
