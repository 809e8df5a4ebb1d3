package topic

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/admin"
	"kvorum/admin/offsets"
	"kvorum/admin/records"
	"kvorum/admin/schemas"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/cmd/kvorum/internal/patterns"
)

// consumeFlags holds the flags of `kvorum topic consume`, which have the same names as in rpk.
type consumeFlags struct {
	consume records.Consume
	offset  offsetFlag
	format  string
	filter  []string

	registry string
	warned   map[string]bool // schema problems that have been reported
}

// filterHelp describes the syntax of --filter.
const filterHelp = "--filter accepts PART=TEXT (equals), 'PART*=TEXT' (contains) and 'PART~REGEXP' (matches anywhere),\n" +
	"and the negations PART!=TEXT and PART!~REGEXP. PART is key, value, header.NAME, or a JSON path such\n" +
	"as value.customer.id or value.items.0.sku. A null key or value has the text null, so value=null\n" +
	"finds tombstones."

// registryHelp describes --registry.
const registryHelp = "With --registry, or with schema.registry.url in the --command-config file, keys and values that\n" +
	"carry an Avro, Protobuf or JSON Schema ID are decoded to JSON, and --filter applies to the decoded\n" +
	"form. Data that cannot be decoded is printed unchanged."

func consumeCommand(flags *connect.BrokerFlags) *cobra.Command {
	f := consumeFlags{offset: offsetFlag{text: "start"}}
	cmd := &cobra.Command{
		Use: "consume TOPIC...", Short: "Consume records from topics", Args: cobra.MinimumNArgs(1),
		Long: "Consume records and print them until Ctrl-C, or until the limit set by -n, --for or an offset range.\n" +
			"The command exits with status 1 if --for expires while a leader cannot serve the next record.\n\n" +
			"--offset is start, end, an absolute offset N, +N from the start, -N from the end, or @TIMESTAMP\n" +
			"(Unix milliseconds, 2006-01-02, 2006-01-02T15:04:05Z, -1h or -7d). It can also be a range A:B, where\n" +
			"B is exclusive. For example, :end reads the existing records and exits. -o json is the same as\n" +
			"--format json.\n\n" +
			"--format uses the same syntax as rpk.\n\n" + output.RecordFormatHelp +
			"\nAlso available: %e leader epoch, %x producer ID, %y producer epoch, %a{compression} attributes.\n\n" +
			"With --share, the group is a share group. Each record is delivered to one member, and is\n" +
			"acknowledged after it is printed. A new share group starts at the end of the log, unless its\n" +
			"share.auto.offset.reset config specifies otherwise.\n\n" + registryHelp + "\n\n" + filterHelp + "\n\n" + patternHelp,
		Example: "  kvorum topic consume orders\n" +
			"  kvorum topic consume orders -o :end -f '%p %o %k %v\\n'\n" +
			"  kvorum topic consume orders -p 0 -o 100:110 -f json\n" +
			"  kvorum topic consume orders -o @-1h -n 10\n" +
			"  kvorum topic consume orders -o :end --filter key=customer-7 --filter 'value.total~^[0-9]{4}'\n" +
			"  kvorum topic consume orders -o @-1h:end --filter 'header.source=shop' -n 1\n" +
			"  kvorum topic consume orders -o :end --registry http://registry:8081 --filter value.customer.id=7\n" +
			"  kvorum topic consume --regex 'orders-.*' -g audit\n" +
			"  kvorum topic consume jobs -g workers --share -n 1",
		RunE: func(cmd *cobra.Command, names []string) error {
			f.consume.Topics, flags.Registry = names, &f.registry
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error { return f.run(ctx, cmd, c) })
		},
	}
	cmd.Flags().VarP(&f.offset, "offset", "o", "start offset or offset range")
	cmd.Flags().Bool("from-beginning", false, "start at the log start offset, or at the committed offsets of --group; this is the default")
	cmd.Flags().StringVarP(&f.format, "format", "f", output.JSON, "output format for records; json prints one object per line")
	cmd.Flags().Int32SliceVarP(&f.consume.Partitions, "partitions", "p", nil, "comma-separated partitions (default: all)")
	cmd.Flags().IntVarP(&f.consume.Count, "num", "n", 0, "stop after N records (with --filter, N matching records); 0 means no limit")
	cmd.Flags().StringArrayVar(&f.filter, "filter", nil, "print only records that match this condition (repeatable; all conditions must match)")
	cmd.Flags().DurationVar(&f.consume.For, "for", 0, "stop after this duration, such as 30s or 5m (default: no limit)")
	cmd.Flags().StringVarP(&f.consume.Group, "group", "g", "", "consumer group to join and commit offsets for")
	cmd.Flags().BoolVar(&f.consume.Share, "share", false, "treat --group as a share group")
	flags.AddRegistry(cmd, &f.registry)
	addRegex(cmd, &f.consume.Regex)
	cmd.Flags().BoolVar(&f.consume.ReadCommitted, "read-committed", false, "skip records of open or aborted transactions (isolation.level=read_committed)")
	cmd.Flags().BoolVar(&f.consume.Control, "print-control-records", false, "also print transaction markers")
	cmd.MarkFlagsMutuallyExclusive("group", "partitions")
	output.AddRecordOutput(cmd, "")
	for _, other := range []string{"from-beginning", "filter", "read-committed", "print-control-records"} {
		cmd.MarkFlagsMutuallyExclusive("share", other)
	}
	cmd.Flags().BoolVar(&f.consume.DryRun, "dry-run", false, "read from the committed offsets of --group without joining the group or committing offsets")
	return cli.Declare(cli.ChangesOnRequest, cmd)
}

// offsetFlag is the value of --offset. Its shorthand is -o, as in rpk, so it also accepts the -o json of the other commands.
type offsetFlag struct {
	text        string
	given, json bool
}

func (o *offsetFlag) String() string { return o.text }
func (o *offsetFlag) Type() string   { return "string" }

func (o *offsetFlag) Set(value string) error {
	if value == output.JSON {
		o.json = true
	} else {
		o.text, o.given = value, true
	}
	return nil
}

func (f *consumeFlags) run(ctx context.Context, cmd *cobra.Command, c *admin.Cluster) error {
	if err := f.parse(cmd); err != nil {
		return err
	}
	format, err := output.RecordFormatter(cmd.OutOrStdout(), "--format", f.format)
	if err != nil {
		return err
	}
	reportPatterns(cmd, f.consume.Topics, f.consume.Regex, patterns.Topics(ctx, c, false), patterns.Selection)
	p := output.NewProgress(cmd)
	defer p.End()
	if f.showsProgress(cmd, p) {
		f.consume.Progress = func(now records.ConsumeProgress) { p.Update("%s", progressOf(&now)) }
	}
	f.consume.Stalled = func(s records.Stall) { warnOfStall(p.Clearing(cmd.ErrOrStderr()), s) }
	f.consume.Decode, f.warned = true, map[string]bool{}
	out := bufio.NewWriterSize(p.Clearing(cmd.OutOrStdout()), 64<<10)
	var line []byte
	matched := false
	err = records.Read(ctx, c, &f.consume, func(p *kgo.FetchPartition, r *kgo.Record) error {
		matched = true
		f.warn(cmd, r)
		if line, err = format(line[:0], p, r); err != nil {
			return err
		}
		_, err := out.Write(line)
		return err
	}, out.Flush)
	if err == nil && !matched && len(f.filter) > 0 {
		output.Fprintln(p.Clearing(cmd.ErrOrStderr()), "warning: --filter selected no record")
	}
	return errors.Join(err, out.Flush())
}

// maxSchemaWarnings is the maximum number of schema problems to print. JSON output includes the problem of every record.
const maxSchemaWarnings = 10

// warn prints each distinct reason why a key or value could not be decoded.
func (f *consumeFlags) warn(cmd *cobra.Command, r *kgo.Record) {
	key, value := records.SchemaNotes(r)
	for _, note := range []schemas.Note{key, value} {
		if note.Problem == "" || f.warned[note.Problem] || len(f.warned) >= maxSchemaWarnings {
			continue
		}
		f.warned[note.Problem] = true
		output.Fprintf(cmd.ErrOrStderr(), "%s, offset %d: printed without decoding: %s\n", output.PartitionName(r.Topic, r.Partition), r.Offset, note.Problem)
	}
}

// parse parses and validates the flags that have their own syntax.
func (f *consumeFlags) parse(cmd *cobra.Command) (err error) {
	switch {
	case f.offset.given && f.consume.Share:
		return exit.UsageError("--offset and --share cannot be used together")
	case f.offset.given && cmd.Flags().Changed("from-beginning"):
		return exit.UsageError("--from-beginning and --offset cannot be used together")
	case f.offset.json && f.format != output.JSON:
		return exit.UsageError("-o json and --format cannot be used together")
	}
	if f.consume.Share && f.consume.Group == "" {
		return exit.UsageError("--share requires --group, the name of the share group")
	}
	if f.consume.Span, err = offsets.ParseSpan(f.offset.text, time.Now()); err != nil {
		return exit.UsageError("--offset: " + err.Error())
	}
	if f.consume.Span.To != nil && f.consume.Group != "" && !f.consume.DryRun {
		return exit.UsageError("--offset: a range cannot be used with --group, because the group's committed offsets determine its position")
	}
	for _, condition := range f.filter {
		if at := strings.IndexAny(condition, "=~"); at >= 0 && condition[at] == '~' {
			patterns.Check(cmd, "--filter", patterns.Regex, condition[at+1:])
		}
	}
	if f.consume.Filter, err = records.ParseFilter(f.filter); err != nil {
		return exit.UsageError("--filter " + err.Error())
	}
	if f.consume.For < 0 {
		return exit.UsageError("--for must not be negative")
	}
	return nil
}

// showsProgress reports whether to show progress, which is useful if the user is waiting for the command to end and sees no other output.
func (f *consumeFlags) showsProgress(cmd *cobra.Command, p *output.Progress) bool {
	if !p.Terminal {
		return f.consume.Span.To != nil
	}
	return len(f.filter) > 0 || !output.IsTerminal(cmd.OutOrStdout())
}

func progressOf(p *records.ConsumeProgress) string {
	text := output.Count(int(p.Records), "record") + " read up to " + output.Time(p.Time)
	if p.Total > 0 {
		text = fmt.Sprintf("%d%% of offsets, %s", 100*p.Offsets/p.Total, text)
	}
	if p.Matched < p.Records {
		text += fmt.Sprintf(", %d matched", p.Matched)
	}
	return text
}
