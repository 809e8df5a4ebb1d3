package topic

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"
	"sync/atomic"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/admin"
	"kvorum/admin/records"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
)

// produceFlags holds the flags of `kvorum topic produce`, which have the same names as in rpk.
type produceFlags struct {
	produce   records.Produce
	format    string
	written   string
	file      string
	key       string
	headers   []string
	tombstone bool
	dryRun    bool
	schemas   produceSchemas
	// warning describes the first record that is valid but probably not what the user meant. The goroutine that reads the input sets it.
	warning atomic.Pointer[string]
}

func produceCommand(flags *connect.BrokerFlags) *cobra.Command {
	var f produceFlags
	cmd := &cobra.Command{
		Use: "produce TOPIC", Short: "Produce records to a topic, by default one per line of standard input", Args: cobra.MaximumNArgs(1),
		Long: "Produce records from standard input, by default one per line, and print the partition and offset of\n" +
			"each record when it is acknowledged. With --acks all, the producer is idempotent, so a retry after a\n" +
			"lost response does not create a duplicate.\n\n" +
			"Exits with status 1 at the first record that is not acknowledged.\n\n" +
			"--format and --output-format use the same syntax as rpk. In the input, %p and %o only skip a field:\n" +
			"the key or --partition selects the partition.\n\n" + output.RecordFormatHelp + "\n\n" + schemaHelp,
		Example: "  kvorum topic produce orders -k customer-7 -H source=shop < lines.txt\n" +
			"  kvorum topic produce orders --file lines.txt -o ''\n" +
			"  echo hello | kvorum topic produce orders\n" +
			"  kvorum topic produce orders -f '%k %v\\n' -z zstd < keyed.txt\n" +
			"  kvorum topic produce -f '%t %v\\n' --partition 0 -o '%p:%o\\n' < several-topics.txt\n" +
			"  kvorum topic produce orders --registry http://registry:8081 --schema topic < orders.jsonl\n" +
			"  kvorum topic produce orders --schema @order.proto --schema-type shop.Order --register --dry-run < orders.jsonl\n" +
			"  kvorum topic produce orders --schema orders-value:3 --schema-key topic -f '%k\\t%v\\n' < keyed.tsv",
		RunE: func(cmd *cobra.Command, names []string) error {
			f.produce.Topic = strings.Join(names, "")
			if f.schemas.wanted() {
				flags.Registry = &f.schemas.registry
			}
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error { return f.run(ctx, cmd, c) })
		},
	}
	cmd.Flags().StringVarP(&f.format, "format", "f", "%v\\n", "input format for records")
	cmd.Flags().StringVarP(&f.written, "output-format", "o", "Produced to partition %p at offset %o with timestamp %d.\\n",
		"output format for each acknowledged record, or json")
	cmd.Flags().StringVar(&f.file, "file", "", "read from this file instead of standard input")
	cmd.Flags().StringVarP(&f.key, "key", "k", "", "key for every record, unless --format reads one from the input")
	cmd.Flags().StringArrayVarP(&f.headers, "header", "H", nil, "header for every record, as KEY=VALUE or KEY:VALUE (repeatable)")
	cmd.Flags().Int32VarP(&f.produce.Partition, "partition", "p", -1, "partition for every record; -1 partitions by key, like the Java client")
	cmd.Flags().StringVarP(&f.produce.Compression, "compression", "z", "none", "compression codec: none, gzip, snappy, lz4 or zstd")
	cmd.Flags().StringVar(&f.produce.Acks, "acks", "all", "required acks: all, leader or none")
	cmd.Flags().Int64Var(&f.produce.MaxBytes, "max-message-bytes", 1<<20, "maximum record size in bytes")
	cmd.Flags().BoolVarP(&f.tombstone, "tombstone", "Z", false, "produce empty values as null (tombstones), which delete the key in a compacted topic")
	cmd.Flags().BoolVar(&f.dryRun, "dry-run", false, "print the records instead of producing them")
	f.schemas.add(flags, cmd)
	cmd.Flags().BoolVar(&f.produce.CreateTopics, "allow-auto-topic-creation", false, "allow the broker to create the topic if it does not exist")
	return cli.Declare(cli.Changes, cmd)
}

func (f *produceFlags) run(ctx context.Context, cmd *cobra.Command, c *admin.Cluster) error {
	in := cmd.InOrStdin()
	if f.file != "" {
		file, err := os.Open(f.file)
		if err != nil {
			return err
		}
		defer file.Close()
		in = file
	}
	read, err := f.reader(in)
	if err != nil {
		return err
	}
	if f.produce.Partition < 0 && strings.Contains(f.format, "%p") {
		output.Fprintln(cmd.ErrOrStderr(), "Warning: %p in --format is ignored; use --partition to select a partition.")
	}
	if err := f.schemas.begin(f, c); err != nil {
		return err
	}
	next := func() (*kgo.Record, error) { return f.schemas.next(ctx, cmd, f, read) }
	format, err := output.RecordFormatter(cmd.OutOrStdout(), "--output-format", f.written)
	if err != nil {
		return err
	}
	defer f.printWarning(cmd)
	if f.dryRun {
		return f.printDryRun(ctx, cmd, c, next, format)
	}
	var line []byte
	var written, size int64
	p := output.NewProgress(cmd)
	p.Terminal = p.Terminal && !output.IsTerminal(cmd.OutOrStdout()) // the progress line would overwrite the record lines
	defer p.End()
	return records.Write(ctx, c, &f.produce, next, func(r *kgo.Record) error {
		written++
		size += int64(len(r.Key) + len(r.Value))
		p.Update("%d records acknowledged, %s", written, output.Bytes(size))
		var err error
		if line, err = format(line[:0], &kgo.FetchPartition{}, r); err != nil {
			return err
		}
		_, err = cmd.OutOrStdout().Write(line)
		return err
	})
}

// reader returns a function that reads the next record from the input and applies the flags to it.
func (f *produceFlags) reader(from io.Reader) (func() (*kgo.Record, error), error) {
	headers, err := recordHeaders(f.headers)
	if err != nil {
		return nil, err
	}
	jsonFirst := f.schemas.value != "" && strings.HasPrefix(f.format, "%v") || f.schemas.key != "" && strings.HasPrefix(f.format, "%k")
	in, err := newRecordInput(from, f.format, jsonFirst, inputLimit(f.produce.MaxBytes))
	if err != nil {
		return nil, exit.UsageError("--format: " + err.Error())
	}
	if f.produce.Topic == "" && !strings.Contains(f.format, "%t") {
		return nil, exit.UsageError("specify a topic, or read it from the input with %t in --format")
	}
	keyInLine := keyedLine.MatchString(f.format)
	return func() (*kgo.Record, error) {
		r, err := in.next()
		if err != nil {
			return nil, err
		}
		switch {
		case f.warning.Load() != nil:
		case in.inSeconds:
			f.warning.Store(new(fmt.Sprintf("the timestamp of record %d appears to be in seconds, but the unit is Unix milliseconds: it means January 1970",
				in.count)))
		case keyInLine && bytes.ContainsRune(r.Key, '\n'): // A line without a separator becomes part of the next key.
			f.warning.Store(new(fmt.Sprintf("the key of record %d contains a newline: check the input for a blank line or a missing separator", in.count)))
		}
		if f.key != "" && len(r.Key) == 0 {
			r.Key = []byte(f.key)
		}
		if len(r.Key) == 0 && !strings.Contains(f.format, "%k") {
			r.Key = nil
		}
		if f.tombstone && len(r.Value) == 0 {
			r.Value = nil
		} else if r.Value == nil {
			r.Value = []byte{}
		}
		r.Headers = append(r.Headers, headers...)
		return r, nil
	}, nil
}

// keyedLine matches the formats that read a plain key and a value from one line.
var keyedLine = regexp.MustCompile(`^%k[^{%]+%v[^%]*\\n$`)

func (f *produceFlags) printWarning(cmd *cobra.Command) {
	if text := f.warning.Load(); text != nil {
		output.Fprintf(cmd.ErrOrStderr(), "warning: %s\n", *text)
	}
}

func recordHeaders(items []string) ([]kgo.RecordHeader, error) {
	var headers []kgo.RecordHeader
	for _, item := range items {
		i := strings.IndexAny(item, "=:")
		if i <= 0 {
			return nil, exit.UsageError(fmt.Sprintf("invalid --header %q: expected KEY=VALUE", item))
		}
		headers = append(headers, kgo.RecordHeader{Key: item[:i], Value: []byte(item[i+1:])})
	}
	return headers, nil
}
