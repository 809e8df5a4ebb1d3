package metadata

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"kvorum/admin/metadata"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/protocol"
)

// historyFlags selects the metadata log to read: from running controllers, or from disk.
type historyFlags struct {
	controllers connect.ControllerFlags
	path        string
}

func (f *historyFlags) add(cmd *cobra.Command) {
	f.controllers.Add(cmd, 30*time.Second)
	cmd.Flags().StringVar(&f.path, "path", "", "read this log directory, .log or .checkpoint file instead of connecting to the controllers")
}

// read calls do with the metadata and a buffered writer.
func (f *historyFlags) read(cmd *cobra.Command, do func(m *metadata.Log, w io.Writer) error) error {
	if f.path != "" {
		return withMetadata(cmd, f.path, do)
	}
	w, err := f.controllers.RoutesFor(cmd, protocol.KeyReadMetadataLog, "")
	if err != nil {
		return err
	}
	return metadata.History(cmd.Context(), w.Controllers, func(m *metadata.Log) error {
		out := bufio.NewWriterSize(cmd.OutOrStdout(), 64<<10)
		return errors.Join(do(m, out), out.Flush())
	})
}

// stateWhen returns the state at an offset or a time. If clock skew makes the time match several offsets, it prints a warning and uses the last one.
func stateWhen(cmd *cobra.Command, m *metadata.Log, when string) (*metadata.State, error) {
	places, err := m.When(when, time.Now())
	if err != nil {
		return nil, err
	}
	if len(places) > 1 {
		output.Fprintf(cmd.ErrOrStderr(), "kvorum: because the controllers' clocks differ, %s matches offsets %v: using the last one\n", when, places)
	}
	return m.StateAt(places[len(places)-1])
}

// nodeOf returns the tree path in args[i], or the root if the argument is omitted.
func nodeOf(args []string, i int) string {
	if len(args) > i {
		return args[i]
	}
	return "/"
}

const historyHelp = "Specify a point in the history as an offset, now, or a time: @2006-01-02T15:04:05Z, @-1h, or @\n" +
	"followed by Unix milliseconds. The available history is limited by metadata.max.retention.ms and\n" +
	"metadata.max.retention.bytes on the controllers (7 days and 100 MiB by default)."

func atCommand() *cobra.Command {
	var from historyFlags
	var out output.Printer
	cmd := &cobra.Command{
		Use: "at WHEN [NODE]", Short: "Print the cluster metadata at an earlier offset or time", Args: cobra.RangeArgs(1, 2),
		Long:    "Print the metadata values at or below a node of the metadata tree, as of an offset or a time.\n\n" + historyHelp,
		Example: "  kvorum metadata at @-1h /configs/topic/orders\n  kvorum metadata at 4711 / --path /var/lib/kvorum/controller",
		RunE: func(cmd *cobra.Command, args []string) error {
			return from.read(cmd, func(m *metadata.Log, w io.Writer) error {
				state, err := stateWhen(cmd, m, args[0])
				if err != nil {
					return err
				}
				path := nodeOf(args, 1)
				node, err := state.Tree().Find(path)
				if err != nil {
					return err
				}
				return node.Leaves(path, func(path, value string) error { return printLeaf(w, &out, path, value) })
			})
		},
	}
	from.add(cmd)
	out.Add(cmd)
	return cli.Declare(cli.ReadOnly, cmd)
}

func diffCommand() *cobra.Command {
	var from historyFlags
	var format string
	cmd := &cobra.Command{
		Use: "diff BEFORE [AFTER [NODE]]", Short: "Compare the cluster metadata at two points in its history", Args: cobra.RangeArgs(1, 3),
		Long: "Compare the cluster metadata at two points in its history. AFTER defaults to now. Either argument\n" +
			"can also be a .checkpoint file or a directory written by `kvorum quorum backup`.\n\n" + historyHelp,
		Example: "  kvorum metadata diff @-1h\n  kvorum metadata diff @2026-01-31T12:00:00Z now /topics\n  kvorum metadata diff /backup/2026-01-31\n" +
			"  kvorum metadata diff before-recovery/00000000000000104233-0000000007.checkpoint 00000000000001153012-0001048590.checkpoint",
		RunE: func(cmd *cobra.Command, args []string) error {
			if format != "text" && format != "json" {
				return exit.UsageError(fmt.Sprintf("invalid --output %q: must be text or json", format))
			}
			places := []string{args[0], "now"}
			copy(places, args)
			diff := func(m *metadata.Log, w io.Writer) error {
				before, err := stateOfArg(cmd, m, places[0])
				if err != nil {
					return err
				}
				after, err := stateOfArg(cmd, m, places[1])
				if err != nil {
					return err
				}
				return metadata.Diff(before, after, nodeOf(args, 2), func(d metadata.Difference) error { return writeDifference(w, format, d) })
			}
			if isSaved(places[0]) && isSaved(places[1]) {
				return diff(nil, cmd.OutOrStdout())
			}
			return from.read(cmd, diff)
		},
	}
	from.add(cmd)
	cmd.Flags().StringVarP(&format, "output", "o", "text", "output format: text, or json for one object per line")
	return cli.Declare(cli.ReadOnly, cmd)
}

// isSaved reports whether an argument is a checkpoint file or a backup directory. An offset, a time or "now" keeps its meaning even if a directory
// has that name.
func isSaved(place string) bool {
	if _, err := strconv.ParseInt(place, 10, 64); err == nil || place == "now" || strings.HasPrefix(place, "@") {
		return false
	}
	info, err := os.Stat(place)
	return err == nil && info.IsDir() || strings.HasSuffix(place, ".checkpoint")
}

// stateOfArg returns the state in a checkpoint file or a backup directory, or else the state of m at an offset or a time.
func stateOfArg(cmd *cobra.Command, m *metadata.Log, place string) (*metadata.State, error) {
	switch {
	case !isSaved(place):
		return stateWhen(cmd, m, place)
	case !strings.HasSuffix(place, ".checkpoint"):
		_, state, err := metadata.ReadBackup(place)
		return state, err
	}
	checkpoint, err := metadata.Open(place)
	if err != nil {
		return nil, err
	}
	state, err := checkpoint.StateAt(metadata.EndOfLog)
	return state, errors.Join(err, checkpoint.Close())
}

func writeDifference(w io.Writer, format string, d metadata.Difference) error {
	if format == "json" {
		_, err := output.Fprintf(w, "{\"path\":%s,\"before\":%s,\"after\":%s}\n", metadata.JSONText(d.Path), valueJSON(d.Before), valueJSON(d.After))
		return err
	}
	var err error
	if d.Before != nil {
		_, err = output.Fprintf(w, "- %s = %s\n", d.Path, *d.Before)
	}
	if d.After != nil {
		_, after := output.Fprintf(w, "+ %s = %s\n", d.Path, *d.After)
		err = errors.Join(err, after)
	}
	return err
}

func valueJSON(value *string) string {
	if value == nil {
		return "null"
	}
	return metadata.JSONText(*value)
}

func blameCommand() *cobra.Command {
	var from historyFlags
	var audits []string
	var all bool
	var out output.Printer
	cmd := &cobra.Command{
		Use: "blame NODE", Short: "Show which principal changed the metadata, and when", Args: cobra.ExactArgs(1),
		Long: "Show the metadata records that changed a node of the metadata tree or its children, oldest first,\n" +
			"with the principal that requested each change. The balancer's moves have the principal\n" +
			"kvorum:balancer, and their goal in place of the client.\n\n" +
			"kvorum controllers record the principal in the metadata log, unless kvorum.metadata.authors.enable\n" +
			"is false. For changes without a recorded principal, such as those made under Apache Kafka\n" +
			"controllers, use --audit to read the audit files of kvorum nodes (kvorum.audit.file).\n\n" +
			"The available history is limited by metadata.max.retention.ms and metadata.max.retention.bytes on\n" +
			"the controllers.",
		Example: "  kvorum metadata blame /topics/orders\n  kvorum metadata blame /acls --path /var/lib/kvorum/controller\n" +
			"  kvorum metadata blame /configs/topic/orders --audit audit.jsonl,other/audit.jsonl",
		RunE: func(cmd *cobra.Command, args []string) error {
			authors, err := metadata.ReadAuthors(audits)
			if err != nil {
				return err
			}
			changes := []metadata.Change{}
			if err := from.read(cmd, func(m *metadata.Log, _ io.Writer) error {
				return m.Changes(args[0], all, func(c metadata.Change) error {
					if c.Author == nil {
						c.Author = authors.Of(&c)
					}
					changes = append(changes, c)
					return nil
				})
			}); err != nil {
				return err
			}
			if len(changes) == 0 {
				output.Fprintf(cmd.ErrOrStderr(), "kvorum: the available history has no changes to %q; list the paths with `kvorum metadata at now`\n", args[0])
			} else if !slices.ContainsFunc(changes, func(c metadata.Change) bool { return c.Author != nil }) {
				output.Fprintln(cmd.ErrOrStderr(), "kvorum: no principal is recorded for these changes: kvorum controllers record it if "+
					"kvorum.metadata.authors.enable=true; for earlier changes, try the audit files (--audit)")
			}
			rows := [][]string{{"OFFSET", "TIME", "PRINCIPAL", "CLIENT", "PATH", "RECORD"}}
			for _, c := range changes {
				who, address := "-", "-"
				if c.Author != nil {
					who, address = c.Author.Principal, output.OrDash(c.Author.Client)
				}
				if goal := metadata.BalancerGoal(c.Author); goal != "" {
					address = "goal " + goal
				}
				rows = append(rows, []string{output.Offset(c.Offset), time.UnixMilli(c.TimeMs).Format(time.RFC3339), who, address, c.Path, c.Record})
			}
			return out.Print(cmd, changes, rows)
		},
	}
	from.add(cmd)
	cmd.Flags().StringSliceVar(&audits, "audit", nil, "comma-separated audit files to look up principals that the metadata log does not record")
	cmd.Flags().BoolVar(&all, "all", false, "include automatic leader and ISR changes, and the bookkeeping of the balancer, guardrails and mirrors")
	out.Add(cmd)
	return cli.Declare(cli.ReadOnly, cmd)
}
