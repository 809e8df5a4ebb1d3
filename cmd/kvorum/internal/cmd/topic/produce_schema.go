package topic

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/admin"
	"kvorum/admin/records"
	"kvorum/admin/schemas"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/internal/jsonfile"
	"kvorum/internal/printable"
	"kvorum/internal/textfile"
)

// produceSchemas holds the flags and state with which `kvorum topic produce` encodes keys and values.
type produceSchemas struct {
	registry                 string
	value, key               string
	valueMessage, keyMessage string
	register                 bool

	encoding   *records.Encoding
	records    int  // number of records read
	lines      bool // each record is one input line
	mismatched int  // number of records in a dry run that do not match the schema
}

// schemaHelp describes --schema.
const schemaHelp = "With --schema, input values are JSON. They are encoded with a schema from the schema registry, in\n" +
	"the same wire format as Confluent's serializers. The values of --schema are:\n\n" +
	"  topic            the latest version of the subject TOPIC-value\n" +
	"  17               the schema with this ID\n" +
	"  orders-value:3   a version of a subject, or the latest version without :3\n" +
	"  @order.avsc      the schema in a file (.avsc, .proto or .json), which must be registered under\n" +
	"                   the subject unless you use --register\n\n" +
	"--schema-key does the same for keys. The input uses the JSON encoding of Avro or Protobuf. Avro\n" +
	"union values may omit their type name. A record that does not match the schema is not produced and\n" +
	"stops the command. Use --dry-run to find all such records."

func (s *produceSchemas) add(flags *connect.BrokerFlags, cmd *cobra.Command) {
	cmd.Flags().StringVar(&s.value, "schema", "", "value schema: topic, ID, SUBJECT, SUBJECT:VERSION or @FILE")
	cmd.Flags().StringVar(&s.key, "schema-key", "", "key schema, in the same form as --schema")
	for name, to := range map[string]*string{"schema-id": &s.value, "schema-key-id": &s.key} { // rpk's names for the same flags
		cmd.Flags().StringVar(to, name, "", "")
		cli.Must(cmd.Flags().MarkHidden(name))
	}
	cmd.Flags().StringVar(&s.valueMessage, "schema-type", "", "Protobuf message type of the values (default: the first message in the schema)")
	cmd.Flags().StringVar(&s.keyMessage, "schema-key-type", "", "Protobuf message type of the keys")
	cmd.Flags().BoolVar(&s.register, "register", false, "register the schema from @FILE if the subject does not have it yet")
	flags.AddRegistry(cmd, &s.registry)
	cmd.Flags().Lookup("registry").Usage = "schema registry URL for --schema (default: " + schemas.URLKey + " in the client properties file)"
}

// wanted reports whether keys or values have a schema.
func (s *produceSchemas) wanted() bool { return s.value != "" || s.key != "" }

// choice parses the value of a schema flag and reads the file that it refers to, if any.
func (s *produceSchemas) choice(flag, text, message string) (*schemas.Choice, error) {
	if text == "" {
		if message != "" {
			return nil, exit.UsageError(fmt.Sprintf("--%s-type requires --%s", flag, flag))
		}
		return nil, nil
	}
	c, err := schemas.ParseChoice(text)
	if err != nil {
		return nil, exit.UsageError(fmt.Sprintf("--%s: %v", flag, err))
	}
	if _, err := os.Stat(c.Subject); err == nil && c.Subject == text {
		return nil, exit.UsageError(fmt.Sprintf("--%s %s is ambiguous: use @%s for the file, or %s:latest for the subject", flag, text, text, text))
	}
	if c.Message, c.Register = message, s.register; c.File != "" {
		if c.Text, err = textfile.Read(c.File); err != nil {
			return nil, err
		}
		if slices.Contains([]string{".avsc", ".avro", ".json"}, filepath.Ext(c.File)) {
			if err := jsonfile.Unmarshal([]byte(c.Text), new(json.RawMessage)); err != nil {
				return nil, fmt.Errorf("%s: invalid JSON: %w", c.File, err)
			}
		}
	}
	return &c, nil
}

// begin validates the flags and sets up the encoding.
func (s *produceSchemas) begin(f *produceFlags, c *admin.Cluster) error {
	value, err := s.choice("schema", s.value, s.valueMessage)
	if err != nil {
		return err
	}
	key, err := s.choice("schema-key", s.key, s.keyMessage)
	if err != nil {
		return err
	}
	if s.register && (value == nil || value.File == "") && (key == nil || key.File == "") {
		return exit.UsageError("--register requires a schema file: use --schema @FILE")
	}
	if key != nil && f.key == "" && !strings.Contains(f.format, "%k") {
		return exit.UsageError("--schema-key requires keys: use --key, or %k in --format")
	}
	s.lines = strings.Count(f.format, "\\n") == 1 && strings.HasSuffix(f.format, "\\n") && !strings.Contains(f.format, "{json}")
	if s.encoding, err = records.ResolveEncoding(c, key, value, f.dryRun); errors.Is(err, records.ErrNoRegistry) {
		return exit.UsageError("--schema requires a schema registry: use --registry, or set " + schemas.URLKey + " in the --command-config file")
	}
	return err
}

// next reads and encodes the next record. In a dry run, it reports and skips records that do not match the schema.
func (s *produceSchemas) next(ctx context.Context, cmd *cobra.Command, f *produceFlags, read func() (*kgo.Record, error)) (*kgo.Record, error) {
	for {
		r, err := read()
		if err != nil {
			return nil, err
		}
		if r.Topic == "" {
			r.Topic = f.produce.Topic
		}
		s.records++
		if err = s.encoding.Encode(ctx, r); err == nil {
			return r, nil
		}
		if errors.Is(err, schemas.ErrUnregistered) {
			return nil, fmt.Errorf("%w: use --register to register it", err)
		}
		if _, mismatched := errors.AsType[*records.UnfitError](err); !mismatched {
			return nil, err
		}
		place := "record"
		if s.lines {
			place = "line"
		}
		if err = fmt.Errorf("%s %d: %w", place, s.records, err); !f.dryRun {
			return nil, err
		}
		s.mismatched++
		output.Fprintln(cmd.ErrOrStderr(), err)
	}
}

// printDryRun prints the records that would be produced.
func (f *produceFlags) printDryRun(ctx context.Context, cmd *cobra.Command, c *admin.Cluster, next func() (*kgo.Record, error),
	format func([]byte, *kgo.FetchPartition, *kgo.Record) ([]byte, error)) error {
	checked := 0
	err := records.CheckWrite(ctx, c, &f.produce, next, func(r *kgo.Record) (err error) {
		checked++
		var line []byte
		if cmd.Flags().Changed("output-format") {
			line, err = format(nil, &kgo.FetchPartition{}, r)
		} else {
			line, err = f.schemas.describe(ctx, r)
		}
		if err == nil {
			_, err = cmd.OutOrStdout().Write(line)
		}
		return err
	})
	if err == nil && f.schemas.mismatched > 0 {
		return fmt.Errorf("%d of %d records do not match the schema", f.schemas.mismatched, f.schemas.mismatched+checked)
	}
	return err
}

// describe formats a record as a consumer would decode it.
func (s *produceSchemas) describe(ctx context.Context, r *kgo.Record) ([]byte, error) {
	line := "Would produce to " + r.Topic + ":"
	for _, part := range []struct {
		name string
		data []byte
	}{{"key", r.Key}, {"value", r.Value}} {
		if part.data == nil {
			line += " " + part.name + " null,"
			continue
		}
		text, by := part.data, ""
		encoder, err := s.encoding.Encoder(ctx, r.Topic, part.name == "key")
		if err != nil {
			return nil, err
		}
		if encoder != nil {
			by = ", encoded with " + encoder.String()
			if text, err = encoder.Decode(part.data); err != nil {
				return nil, err
			}
		}
		line += fmt.Sprintf(" %s %s (%d bytes%s),", part.name, text, len(part.data), by)
	}
	return []byte(printable.Escape(strings.TrimSuffix(line, ",")) + "\n"), nil
}
