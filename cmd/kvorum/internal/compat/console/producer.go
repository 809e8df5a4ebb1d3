package console

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/compat/tool"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/internal/textfile"
)

// producerTool implements kafka-console-producer.sh (ConsoleProducer).
type producerTool struct {
	consoleTool
	topic, codec, acks string
	sync               bool
}

// ProducerCommand returns the `kvorum compat kafka-console-producer` command.
func ProducerCommand() *cobra.Command {
	t := producerTool{consoleTool: consoleTool{Base: tool.Base{Endless: true}}}
	t.Before = func() error { return t.loadProperties("producer", "reader", "Warning:") }
	cmd := t.Command("kafka-console-producer", "Produce one record for each line of standard input (kafka-console-producer.sh)", "kvorum topic produce",
		"  kvorum compat kafka-console-producer --bootstrap-server 127.0.0.1:9092 --topic orders < lines.txt\n"+
			"  kvorum compat kafka-console-producer --bootstrap-server 127.0.0.1:9092 --topic orders --reader-property parse.key=true "+
			"--reader-property key.separator=:", t.run)
	f := cmd.Flags()
	f.StringVar(&t.topic, "topic", "", "topic to produce to")
	f.StringVar(&t.codec, "compression-codec", "none", "compression codec: none, gzip, snappy, lz4 or zstd (gzip if no value is given)")
	f.Lookup("compression-codec").NoOptDefVal = "gzip"
	f.StringVar(&t.acks, "request-required-acks", "-1", "required acks: all (or -1), 1 or 0")
	f.BoolVar(&t.sync, "sync", false, "send records one at a time, and exit with status 1 on the first failure")
	t.addProperties(cmd, "producer", "reader",
		"KEY=VALUE: parse.key, key.separator, parse.headers, headers.delimiter, headers.separator, headers.key.separator, ignore.error, null.marker")
	t.ignore(cmd, "batch-size", "max-partition-memory-bytes", "message-send-max-retries", "retry-backoff-ms", "timeout", "request-timeout-ms",
		"metadata-expiry-ms", "max-block-ms", "max-memory-bytes", "socket-buffer-size")
	cli.Must(cmd.MarkFlagRequired("topic"))
	return cmd
}

func (t *producerTool) run(ctx context.Context, cmd *cobra.Command) error {
	reader, err := newLineReader(t.topic, t.line)
	if err != nil {
		return err
	}
	options, err := t.options(cmd, t.Properties)
	if err != nil {
		return err
	}
	producer, _, err := t.Access.Open(ctx, options...)
	if err != nil {
		return err
	}
	defer producer.Close()
	return t.write(ctx, cmd, producer, reader)
}

// write produces one record per input line and waits for the acknowledgments.
func (t *producerTool) write(ctx context.Context, cmd *cobra.Command, producer *kgo.Client, reader *lineReader) error {
	in := lines(textfile.Lines(cmd.InOrStdin()), max(maxLineBytes, int(producer.OptValue(kgo.BrokerMaxWriteBytes).(int32))))
	prompt := output.IsTerminal(cmd.InOrStdin()) && output.IsTerminal(t.Out)
	for {
		if prompt {
			output.Fprintf(t.Out, ">")
		}
		if !in.Scan() {
			break
		}
		r, err := reader.record(in.Text())
		if err != nil {
			return errors.Join(err, producer.Flush(ctx))
		}
		if t.sync {
			if err := producer.ProduceSync(ctx, r).FirstErr(); err != nil {
				return err
			}
			continue
		}
		// Like the Apache Kafka tool, report a rejected record and continue with the rest.
		producer.Produce(ctx, r, func(r *kgo.Record, err error) {
			if err != nil {
				output.Fprintf(cmd.ErrOrStderr(), "ERROR Error when sending message to topic %s with key: %s, value: %s with error: %v\n",
					r.Topic, sizeOf(r.Key), sizeOf(r.Value), err)
			}
		})
	}
	if errors.Is(in.Err(), bufio.ErrTooLong) {
		return errors.Join(errors.New("a line of the input exceeds max.request.size: check that the input is text"), producer.Flush(ctx))
	}
	return errors.Join(in.Err(), producer.Flush(ctx))
}

func sizeOf(b []byte) string {
	if b == nil {
		return "null"
	}
	return strconv.Itoa(len(b)) + " bytes"
}

var consoleCodecs = map[string]kgo.CompressionCodec{"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(),
	"lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression()}

var consoleAcks = map[string]kgo.Acks{"-1": kgo.AllISRAcks(), "all": kgo.AllISRAcks(), "1": kgo.LeaderAck(), "0": kgo.NoAck()}

// consoleDeliveryTimeout is the Java producer's default delivery.timeout.ms.
const consoleDeliveryTimeout = 2 * time.Minute

func (t *producerTool) options(cmd *cobra.Command, client map[string]string) ([]kgo.Opt, error) {
	acks := t.acks
	if given := client["acks"]; given != "" && !cmd.Flags().Changed("request-required-acks") {
		acks = given
	}
	codec, ok := consoleCodecs[strings.ToLower(t.codec)]
	required, okAcks := consoleAcks[strings.ToLower(acks)]
	largest, err := strconv.ParseInt(cmp.Or(client["max.request.size"], "1048576"), 10, 32)
	switch {
	case !ok:
		return nil, exit.UsageError(fmt.Sprintf("--compression-codec %s is neither none, gzip, snappy, lz4 nor zstd", t.codec))
	case !okAcks:
		return nil, exit.UsageError(fmt.Sprintf("acks %s is neither all, -1, 1 nor 0", acks))
	case err != nil || largest < 1024:
		return nil, exit.UsageError(fmt.Sprintf("max.request.size %s is no size of at least 1024 bytes", client["max.request.size"]))
	}
	options := []kgo.Opt{
		kgo.RequiredAcks(required), kgo.ProducerBatchCompression(codec), kgo.AllowAutoTopicCreation(), kgo.RecordDeliveryTimeout(consoleDeliveryTimeout),
		kgo.ProducerBatchMaxBytes(int32(largest)), kgo.BrokerMaxWriteBytes(int32(max(100<<20, largest))),
		kgo.RecordPartitioner(kgo.StickyKeyPartitioner(nil)), kgo.ClientID(cmp.Or(client["client.id"], "console-producer")),
	}
	if required != kgo.AllISRAcks() {
		options = append(options, kgo.DisableIdempotentWrite())
	}
	return options, nil
}

// maxLineBytes limits the length of an input line, unless max.request.size is higher. It exceeds the default of socket.request.max.bytes.
const maxLineBytes = 128 << 20

// lines returns a scanner for lines that end with \n, \r\n or \r, as in Java.
func lines(from io.Reader, limit int) *bufio.Scanner {
	s := bufio.NewScanner(from)
	s.Buffer(make([]byte, 64<<10), limit)
	searched := 0 // The scanner passes a long line again after each read.
	s.Split(func(data []byte, atEOF bool) (int, []byte, error) {
		i := bytes.IndexAny(data[min(searched, len(data)):], "\r\n")
		if i >= 0 {
			i, searched = i+searched, 0
		} else {
			searched = len(data)
		}
		switch {
		case i >= 0 && data[i] == '\n':
			return i + 1, data[:i], nil
		case i >= 0 && i+1 < len(data):
			if data[i+1] == '\n' {
				return i + 2, data[:i], nil
			}
			return i + 1, data[:i], nil
		case i >= 0 && atEOF:
			return i + 1, data[:i], nil
		case atEOF && len(data) > 0:
			return len(data), data, nil
		}
		return 0, nil, nil
	})
	return s
}

// lineReader converts lines to records (LineMessageReader).
type lineReader struct {
	topic                                                   string
	parseKey, parseHeaders, ignoreError                     bool
	keySeparator, delimiter, headersSeparator, keyOfHeaders string
	null                                                    *string // null.marker, if set
	line                                                    int
}

func newLineReader(topic string, p map[string]string) (*lineReader, error) {
	get := func(key, otherwise string) string {
		if value, ok := p[key]; ok {
			return value
		}
		return otherwise
	}
	r := &lineReader{
		topic: topic, parseKey: isTrue(p["parse.key"]), parseHeaders: isTrue(p["parse.headers"]), ignoreError: isTrue(p["ignore.error"]),
		keySeparator: get("key.separator", "\t"), delimiter: get("headers.delimiter", "\t"), headersSeparator: get("headers.separator", ","),
		keyOfHeaders: get("headers.key.separator", ":"),
	}
	if null, ok := p["null.marker"]; ok {
		r.null = &null
	}
	for _, pair := range [][4]string{
		{"headers.delimiter", r.delimiter, "headers.separator", r.headersSeparator},
		{"headers.delimiter", r.delimiter, "headers.key.separator", r.keyOfHeaders},
		{"headers.separator", r.headersSeparator, "headers.key.separator", r.keyOfHeaders},
	} {
		if pair[1] == pair[3] {
			return nil, exit.UsageError(pair[0] + " and " + pair[2] + " may not be equal")
		}
	}
	for name, value := range map[string]string{"key.separator": r.keySeparator, "headers.separator": r.headersSeparator,
		"headers.delimiter": r.delimiter, "headers.key.separator": r.keyOfHeaders} {
		if r.isNull(value) {
			return nil, exit.UsageError("null.marker and " + name + " may not be equal")
		}
	}
	return r, nil
}

func (l *lineReader) isNull(text string) bool { return l.null != nil && *l.null == text }

// bytes returns text as bytes, or nil if text is the null marker.
func (l *lineReader) bytes(text string) []byte {
	if l.isNull(text) {
		return nil
	}
	return []byte(text)
}

func (l *lineReader) record(text string) (*kgo.Record, error) {
	l.line++
	r, line := &kgo.Record{Topic: l.topic}, text
	if l.parseHeaders {
		headers, rest, ok := strings.Cut(line, l.delimiter)
		if !ok && !l.ignoreError {
			return nil, fmt.Errorf("No headers delimiter found on line number %d: '%s'", l.line, text)
		}
		if ok {
			line = rest
			if !l.isNull(headers) {
				if err := l.headers(r, headers); err != nil {
					return nil, err
				}
			}
		}
	}
	if l.parseKey {
		key, rest, ok := strings.Cut(line, l.keySeparator)
		if !ok && !l.ignoreError {
			return nil, fmt.Errorf("No key separator found on line number %d: '%s'", l.line, text)
		}
		if ok {
			r.Key, line = l.bytes(key), rest
		}
	}
	r.Value = l.bytes(line)
	return r, nil
}

func (l *lineReader) headers(r *kgo.Record, text string) error {
	for pair := range strings.SplitSeq(text, l.headersSeparator) {
		key, value, ok := strings.Cut(pair, l.keyOfHeaders)
		switch {
		case !ok && l.ignoreError:
			r.Headers = append(r.Headers, kgo.RecordHeader{Key: pair})
		case !ok:
			return fmt.Errorf("No header key separator found in pair '%s' on line number %d", pair, l.line)
		case l.isNull(key):
			return fmt.Errorf("Header keys should not be equal to the null marker '%s' as they can't be null", key)
		default:
			r.Headers = append(r.Headers, kgo.RecordHeader{Key: key, Value: l.bytes(value)})
		}
	}
	return nil
}
