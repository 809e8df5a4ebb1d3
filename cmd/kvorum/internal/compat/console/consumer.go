package console

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/admin/records"
	"kvorum/cmd/kvorum/internal/compat/java"
	"kvorum/cmd/kvorum/internal/compat/tool"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/internal/bounded/regex"
)

// consumerTool implements kafka-console-consumer.sh (ConsoleConsumer).
type consumerTool struct {
	consoleTool
	topic, include, offset, group, isolation string
	formatter, keyClass, valueClass          string
	partition                                int32
	maxMessages, timeoutMs                   int64
	beginning, skip                          bool
	printed                                  int64
	log                                      io.Writer
	positions                                records.Positions
}

// ConsumerCommand returns the `kvorum compat kafka-console-consumer` command.
func ConsumerCommand() *cobra.Command {
	t := consumerTool{consoleTool: consoleTool{Base: tool.Base{Endless: true}}}
	t.Before = func() error { return t.loadProperties("consumer", "formatter", "Option") }
	cmd := t.Command("kafka-console-consumer", "Consume records and print them (kafka-console-consumer.sh)", "kvorum topic consume",
		"  kvorum compat kafka-console-consumer --bootstrap-server 127.0.0.1:9092 --topic orders --from-beginning --max-messages 10\n"+
			"  kvorum compat kafka-console-consumer --bootstrap-server 127.0.0.1:9092 --topic orders --partition 0 --offset "+
			"100 --timeout-ms 5000 --formatter-property print.key=true", t.run)
	f := cmd.Flags()
	f.StringVar(&t.topic, "topic", "", "topic to consume")
	f.StringVar(&t.include, "include", "", "regular expression for the topics to consume")
	f.Int32Var(&t.partition, "partition", -1, "consume only this partition, starting at its end by default")
	f.StringVar(&t.offset, "offset", "latest", "start offset in --partition: earliest, latest or a number")
	f.BoolVar(&t.beginning, "from-beginning", false, "start at the earliest record if the group has no committed offset")
	f.Int64Var(&t.maxMessages, "max-messages", -1, "exit after this many records")
	f.Int64Var(&t.timeoutMs, "timeout-ms", -1, "exit if no record arrives for this many milliseconds")
	f.StringVar(&t.group, "group", "", "consumer group to join and commit offsets for")
	f.StringVar(&t.isolation, "isolation-level", "read_uncommitted", "read_uncommitted or read_committed")
	f.BoolVar(&t.skip, "skip-message-on-error", false, "skip records that cannot be formatted instead of exiting")
	f.StringVar(&t.formatter, "formatter", "", "formatter class: DefaultMessageFormatter, LoggingMessageFormatter or NoOpMessageFormatter")
	f.StringVar(&t.keyClass, "key-deserializer", "", "deserializer class for keys (the built-in string, byte and number deserializers are supported)")
	f.StringVar(&t.valueClass, "value-deserializer", "", "deserializer class for values")
	t.addProperties(cmd, "consumer", "formatter", "KEY=VALUE: print.timestamp, print.key, print.offset, print.partition, print.headers, "+
		"print.value, key.separator, line.separator, headers.separator, null.literal")
	cmd.MarkFlagsOneRequired("topic", "include")
	cmd.MarkFlagsMutuallyExclusive("topic", "include")
	cmd.MarkFlagsMutuallyExclusive("partition", "group")
	cmd.MarkFlagsMutuallyExclusive("partition", "include")
	cmd.MarkFlagsMutuallyExclusive("from-beginning", "offset")
	return cmd
}

func (t *consumerTool) run(ctx context.Context, cmd *cobra.Command) error {
	if cmd.Flags().Changed("offset") && t.partition < 0 {
		return exit.UsageError("The partition is required when offset is specified.")
	}
	format, err := newFormatter(t.formatter, t.keyClass, t.valueClass, t.line)
	if err != nil {
		return err
	}
	options, err := t.options(t.Properties)
	if err != nil {
		return err
	}
	consumer, _, err := t.Access.Open(ctx, options...)
	if err != nil {
		return err
	}
	defer consumer.Close()
	t.log = cmd.ErrOrStderr()
	terminal := output.IsTerminal(t.Out)
	out := bufio.NewWriterSize(t.Out, 64<<10)
	err = t.read(ctx, consumer, func(r *kgo.Record) error {
		text, err := format(r)
		if err != nil && !t.skip {
			return err
		}
		if terminal {
			text = output.EscapeRecord(text)
		}
		_, err = out.Write(text)
		return err
	}, out.Flush)
	if t.group != "" {
		committing, cancel := context.WithTimeout(context.WithoutCancel(ctx), tool.Timeout)
		defer cancel()
		err = errors.Join(err, consumer.CommitMarkedOffsets(committing))
	}
	output.Fprintf(cmd.ErrOrStderr(), "Processed a total of %d messages\n", t.printed)
	return err
}

// read prints records until --max-messages is reached, --timeout-ms passes without a record, ctx is done, or the broker returns a fatal error. None
// of these makes the tool fail.
func (t *consumerTool) read(ctx context.Context, consumer *kgo.Client, show func(*kgo.Record) error, flush func() error) error {
	last := time.Now()
	for t.maxMessages < 0 || t.printed < t.maxMessages {
		fetches, over := t.poll(ctx, consumer, last)
		if over {
			return nil
		}
		if fetches.NumRecords() > 0 {
			last = time.Now()
		}
		for _, r := range fetches.Records() {
			if err := show(r); err != nil {
				return err
			}
			t.printed++
			consumer.MarkCommitRecords(r)
		}
		if err := flush(); err != nil {
			return err
		}
		if err := fatalFetchError(fetches); err != nil {
			output.Fprintf(t.log, "ERROR Error processing message, terminating consumer process: %s\n", java.Exception(err, nil))
			return nil
		}
		if err := t.damage(ctx, consumer, fetches); err != nil {
			return err
		}
		records.Pause(ctx, fetches)
	}
	return nil
}

// poll waits for records. over is true if no record arrived within --timeout-ms of last, or if ctx is done.
func (t *consumerTool) poll(ctx context.Context, consumer *kgo.Client, last time.Time) (fetches kgo.Fetches, over bool) {
	if t.timeoutMs >= 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, last.Add(java.Millis(t.timeoutMs)))
		defer cancel()
	}
	n := 500 // the Java consumer's default max.poll.records
	if t.maxMessages >= 0 {
		n = int(min(int64(n), t.maxMessages-t.printed))
	}
	fetches = consumer.PollRecords(ctx, n)
	return fetches, ctx.Err() != nil && fetches.NumRecords() == 0
}

// damage returns an error if the consumer has reached corrupt records that cannot be read.
func (t *consumerTool) damage(ctx context.Context, consumer *kgo.Client, fetches kgo.Fetches) (err error) {
	fetches.EachPartition(func(p kgo.FetchTopicPartition) {
		if err == nil {
			err = t.positions.Judge(ctx, consumer, p)
		}
	})
	return err
}

// fatalFetchError returns the error that would stop the Java consumer, or nil if it would continue. The Java consumer continues after retriable errors and
// after losing its group membership.
func fatalFetchError(fetches kgo.Fetches) error {
	for _, f := range fetches.Errors() {
		var k *kerr.Error
		if errors.As(f.Err, &k) && !k.Retriable && k != kerr.UnknownMemberID && k != kerr.IllegalGeneration {
			return k
		}
	}
	return nil
}

func (t *consumerTool) options(client map[string]string) ([]kgo.Opt, error) {
	start := cmp.Or(client["auto.offset.reset"], "latest")
	if t.beginning {
		start = "earliest"
	}
	places := map[string]kgo.Offset{"earliest": kgo.NewOffset().AtStart(), "latest": kgo.NewOffset().AtEnd()}
	reset, ok := places[start]
	if !ok {
		return nil, exit.UsageError("auto.offset.reset " + start + " is neither earliest nor latest")
	}
	t.group = cmp.Or(t.group, client["group.id"])
	options := []kgo.Opt{kgo.ConsumeResetOffset(reset), kgo.AllowAutoTopicCreation(), kgo.KeepRetryableFetchErrors(),
		kgo.ClientID(cmp.Or(client["client.id"], "console-consumer"))}
	switch cmp.Or(client["isolation.level"], t.isolation) {
	case "read_committed":
		options = append(options, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	case "read_uncommitted":
	default:
		return nil, exit.UsageError("--isolation-level is neither read_uncommitted nor read_committed")
	}
	if t.partition >= 0 {
		at, ok := places[strings.ToLower(t.offset)]
		if t.beginning {
			at = reset
		} else if !ok {
			n, err := strconv.ParseInt(t.offset, 10, 64)
			if err != nil || n < 0 {
				return nil, exit.UsageError(fmt.Sprintf("The provided offset value '%s' is incorrect. "+
					"Valid values are 'earliest', 'latest', or a non-negative long.", t.offset))
			}
			at = kgo.NewOffset().At(n)
			t.positions.Begin(t.topic, t.partition, n)
		}
		return append(options, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{t.topic: {t.partition: at}})), nil
	}
	if t.group != "" {
		// Java consumers prefer the range assignor, so using it lets this tool share a group with them.
		options = append(options, kgo.ConsumerGroup(t.group), kgo.AutoCommitMarks(), kgo.Balancers(kgo.RangeBalancer()))
	}
	if t.include != "" {
		if _, err := regex.Local.Parse(t.include); err != nil {
			return nil, fmt.Errorf("invalid --include: %w", err)
		}
		return append(options, kgo.ConsumeTopics("^(?:"+t.include+")$"), kgo.ConsumeRegex()), nil
	}
	return append(options, kgo.ConsumeTopics(t.topic)), nil
}

// formatter converts a record to text.
type formatter func(*kgo.Record) ([]byte, error)

func newFormatter(class, keyClass, valueClass string, p map[string]string) (formatter, error) {
	key, err := deserializer(cmp.Or(p["key.deserializer"], keyClass))
	if err != nil {
		return nil, err
	}
	value, err := deserializer(cmp.Or(p["value.deserializer"], valueClass))
	if err != nil {
		return nil, err
	}
	switch class[strings.LastIndexByte(class, '.')+1:] {
	case "", "DefaultMessageFormatter", "LoggingMessageFormatter": // in Java, the latter also logs each record
	case "NoOpMessageFormatter":
		return func(*kgo.Record) ([]byte, error) { return nil, nil }, nil
	default:
		return nil, exit.UsageError("--formatter " + class + ": kvorum cannot load Java classes; `kvorum topic consume --format` prints records in any form")
	}
	return defaultFormatter(p, key, value), nil
}

// defaultFormatter prints the fields that the properties select (DefaultMessageFormatter).
func defaultFormatter(p map[string]string, key, value deserialize) formatter {
	get := func(name, otherwise string) string {
		if text, ok := p[name]; ok {
			return text
		}
		return otherwise
	}
	separator, end, null := get("key.separator", "\t"), get("line.separator", "\n"), get("null.literal", "null")
	betweenHeaders := get("headers.separator", ",")
	orNull := func(read deserialize, b []byte) (string, error) {
		if b == nil {
			return null, nil
		}
		return read(b)
	}
	return func(r *kgo.Record) ([]byte, error) {
		var columns []string
		add := func(name, text string) {
			if isTrue(p[name]) {
				columns = append(columns, text)
			}
		}
		add("print.timestamp", timestampText(r))
		add("print.partition", fmt.Sprintf("Partition:%d", r.Partition))
		add("print.offset", fmt.Sprintf("Offset:%d", r.Offset))
		add("print.delivery", "Delivery:NOT_PRESENT")
		add("print.epoch", "Epoch:NOT_PRESENT")
		add("print.headers", headersText(r, betweenHeaders, null))
		keyText, err := orNull(key, r.Key)
		if err != nil && isTrue(p["print.key"]) {
			return nil, err
		}
		add("print.key", keyText)
		if isTrue(get("print.value", "true")) {
			text, err := orNull(value, r.Value)
			if err != nil {
				return nil, err
			}
			columns = append(columns, text)
		}
		if len(columns) == 0 {
			return nil, nil
		}
		return []byte(strings.Join(columns, separator) + end), nil
	}
}

func timestampText(r *kgo.Record) string {
	switch r.Attrs.TimestampType() {
	case 0:
		return "CreateTime:" + output.Decimal(r.Timestamp.UnixMilli())
	case 1:
		return "LogAppendTime:" + output.Decimal(r.Timestamp.UnixMilli())
	}
	return "NO_TIMESTAMP"
}

func headersText(r *kgo.Record, separator, null string) string {
	if len(r.Headers) == 0 {
		return "NO_HEADERS"
	}
	all := make([]string, len(r.Headers))
	for i, h := range r.Headers {
		value := null
		if h.Value != nil {
			value = string(h.Value)
		}
		all[i] = h.Key + ":" + value
	}
	return strings.Join(all, separator)
}

// deserialize converts a key or value to text.
type deserialize func([]byte) (string, error)

// deserializer returns the equivalent of one of Apache Kafka's deserializer classes for simple types.
func deserializer(class string) (deserialize, error) {
	number := func(size int, text func(uint64) string) deserialize {
		return func(b []byte) (string, error) {
			if len(b) != size {
				return "", fmt.Errorf("%d bytes are no %s: it has %d",
					len(b), strings.TrimSuffix(class[strings.LastIndexByte(class, '.')+1:], "Deserializer"), size)
			}
			var n uint64
			for _, c := range b {
				n = n<<8 | uint64(c)
			}
			return text(n), nil
		}
	}
	switch class[strings.LastIndexByte(class, '.')+1:] {
	case "", "StringDeserializer", "ByteArrayDeserializer", "BytesDeserializer", "UUIDDeserializer":
		return func(b []byte) (string, error) { return string(b), nil }, nil
	case "LongDeserializer":
		return number(8, func(n uint64) string { return output.Decimal(int64(n)) }), nil
	case "IntegerDeserializer":
		return number(4, func(n uint64) string { return output.Decimal(int64(int32(n))) }), nil
	case "ShortDeserializer":
		return number(2, func(n uint64) string { return output.Decimal(int64(int16(n))) }), nil
	case "DoubleDeserializer":
		return number(8, func(n uint64) string { return java.Float(math.Float64frombits(n), 64) }), nil
	case "FloatDeserializer":
		return number(4, func(n uint64) string { return java.Float(float64(math.Float32frombits(uint32(n))), 32) }), nil
	}
	return nil, exit.UsageError(class + ": kvorum cannot load Java classes; use a built-in deserializer for strings, bytes or numbers")
}
