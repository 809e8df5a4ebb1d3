package main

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

	"kvorum/admin"
	"kvorum/protocol"
)

// historyFlags say whose metadata log is looked at: that of running controllers, or one on disk.
type historyFlags struct {
	controllers controllerFlags
	path        string
}

func (f *historyFlags) add(cmd *cobra.Command) {
	f.controllers.add(cmd, 30*time.Second)
	cmd.Flags().StringVar(&f.path, "path", "", "read this log directory, .log or .checkpoint instead of asking the controllers")
}

// read gives the metadata and a buffered writer to a function.
func (f *historyFlags) read(cmd *cobra.Command, do func(m *admin.Metadata, w io.Writer) error) error {
	if f.path != "" {
		return withMetadata(cmd, f.path, do)
	}
	w, err := f.controllers.waysFor(cmd, protocol.KeyReadMetadataLog, "")
	if err != nil {
		return err
	}
	return w.controllers.History(cmd.Context(), func(m *admin.Metadata) error {
		out := bufio.NewWriterSize(cmd.OutOrStdout(), 64<<10)
		return errors.Join(do(m, out), out.Flush())
	})
}

// stateWhen is the state at an offset or a time. If the log was there more than once, it says so and
// takes the last one.
func stateWhen(cmd *cobra.Command, m *admin.Metadata, when string) (*admin.State, error) {
	places, err := m.When(when, time.Now())
	if err != nil {
		return nil, err
	}
	if len(places) > 1 {
		fmt.Fprintf(cmd.ErrOrStderr(), "kvorum: controllers' clocks differ, and %s was at offsets %v: this is the last one\n", when, places)
	}
	return m.StateAt(places[len(places)-1])
}

// nodeOf is the node of the tree that an argument names, the whole tree if it is left out.
func nodeOf(args []string, i int) string {
	if len(args) > i {
		return args[i]
	}
	return "/"
}

const historyPlaces = "A place is an offset, now, or a time: @2006-01-02T15:04:05Z, @-1h, @ and milliseconds since 1970. How far\n" +
	"back it may be depends on metadata.max.retention.ms and .bytes of the controllers (7 days, 100 MiB)."

func metadataAt() *cobra.Command {
	var from historyFlags
	var out output
	cmd := &cobra.Command{
		Use: "at PLACE [NODE]", Short: "Print the cluster's metadata as it was", Args: cobra.RangeArgs(1, 2),
		Long:    "At prints the state at or below a node of the tree as it was at an offset or a time.\n" + historyPlaces,
		Example: "  kvorum metadata at @-1h /configs/topic/orders\n  kvorum metadata at 4711 / --path /var/lib/kvorum/controller",
		RunE: func(cmd *cobra.Command, args []string) error {
			return from.read(cmd, func(m *admin.Metadata, w io.Writer) error {
				state, err := stateWhen(cmd, m, args[0])
				if err != nil {
					return err
				}
				path := nodeOf(args, 1)
				node, err := state.Tree().Find(path)
				if err != nil {
					return err
				}
				return node.Leaves(path, func(path, value string) error { return out.leaf(w, path, value) })
			})
		},
	}
	from.add(cmd)
	out.add(cmd)
	return cmd
}

func metadataDiff() *cobra.Command {
	var from historyFlags
	var format string
	cmd := &cobra.Command{
		Use: "diff BEFORE [AFTER [NODE]]", Short: "Print what is different between two places in the metadata's history", Args: cobra.RangeArgs(1, 3),
		Long: "Diff compares the states of two places; AFTER is now if it is left out. Either can also be\n" +
			"a .checkpoint file or a directory written by `kvorum quorum backup`.\n" + historyPlaces,
		Example: "  kvorum metadata diff @-1h\n  kvorum metadata diff @2026-01-31T12:00:00Z now /topics\n  kvorum metadata diff /backup/2026-01-31\n" +
			"  kvorum metadata diff before-recovery/00000000000000104233-0000000007.checkpoint 00000000000001153012-0001048590.checkpoint",
		RunE: func(cmd *cobra.Command, args []string) error {
			if format != "text" && format != "json" {
				return usageError(fmt.Sprintf("--output %q is neither text nor json", format))
			}
			places := []string{args[0], "now"}
			copy(places, args)
			diff := func(m *admin.Metadata, w io.Writer) error {
				before, err := stateOfPlace(cmd, m, places[0])
				if err != nil {
					return err
				}
				after, err := stateOfPlace(cmd, m, places[1])
				if err != nil {
					return err
				}
				return admin.Diff(before, after, nodeOf(args, 2), func(d admin.Difference) error { return writeDifference(w, format, d) })
			}
			if isSaved(places[0]) && isSaved(places[1]) {
				return diff(nil, cmd.OutOrStdout())
			}
			return from.read(cmd, diff)
		},
	}
	from.add(cmd)
	cmd.Flags().StringVarP(&format, "output", "o", "text", "text, or json for one object a line")
	return cmd
}

// isSaved reports whether a place is a checkpoint file or a backup directory. An offset, a time or "now" keeps its
// meaning even if a directory has that name.
func isSaved(place string) bool {
	if _, err := strconv.ParseInt(place, 10, 64); err == nil || place == "now" || strings.HasPrefix(place, "@") {
		return false
	}
	info, err := os.Stat(place)
	return err == nil && info.IsDir() || strings.HasSuffix(place, ".checkpoint")
}

// stateOfPlace is the state of a checkpoint file or a backup directory, or else the state of m at an offset or a time.
func stateOfPlace(cmd *cobra.Command, m *admin.Metadata, place string) (*admin.State, error) {
	switch {
	case !isSaved(place):
		return stateWhen(cmd, m, place)
	case !strings.HasSuffix(place, ".checkpoint"):
		_, state, err := admin.ReadBackup(place)
		return state, err
	}
	checkpoint, err := admin.OpenMetadata(place)
	if err != nil {
		return nil, err
	}
	state, err := checkpoint.StateAt(admin.EndOfLog)
	return state, errors.Join(err, checkpoint.Close())
}

func writeDifference(w io.Writer, format string, d admin.Difference) error {
	if format == "json" {
		_, err := fmt.Fprintf(w, "{\"path\":%s,\"before\":%s,\"after\":%s}\n", admin.JSONText(d.Path), valueJSON(d.Before), valueJSON(d.After))
		return err
	}
	var err error
	if d.Before != nil {
		_, err = fmt.Fprintf(w, "- %s = %s\n", d.Path, *d.Before)
	}
	if d.After != nil {
		_, after := fmt.Fprintf(w, "+ %s = %s\n", d.Path, *d.After)
		err = errors.Join(err, after)
	}
	return err
}

func valueJSON(value *string) string {
	if value == nil {
		return "null"
	}
	return admin.JSONText(*value)
}

func metadataBlame() *cobra.Command {
	var from historyFlags
	var audits []string
	var all bool
	var out output
	cmd := &cobra.Command{
		Use: "blame NODE", Short: "Print who changed what at or below a node of the metadata, and when", Args: cobra.ExactArgs(1),
		Long: "Blame prints the records of the metadata log that concern a node of the tree, the oldest first, and who has\n" +
			"asked for them. kvorum's controllers write that into the log, unless kvorum.metadata.authors.enable is false.\n" +
			"For what was changed under Apache's, and before, the audit files of kvorum's nodes can be given (kvorum.audit.file).\n" +
			"How far back it goes depends on metadata.max.retention.ms and .bytes of the controllers.",
		Example: "  kvorum metadata blame /topics/orders\n  kvorum metadata blame /acls --path /var/lib/kvorum/controller\n" +
			"  kvorum metadata blame /configs/topic/orders --audit audit.jsonl,other/audit.jsonl",
		RunE: func(cmd *cobra.Command, args []string) error {
			authors, err := admin.ReadAuthors(audits)
			if err != nil {
				return err
			}
			changes := []admin.Change{}
			if err := from.read(cmd, func(m *admin.Metadata, _ io.Writer) error {
				return m.Changes(args[0], all, func(c admin.Change) error {
					if c.Author == nil {
						c.Author = authors.Of(&c)
					}
					changes = append(changes, c)
					return nil
				})
			}); err != nil {
				return err
			}
			if len(changes) > 0 && !slices.ContainsFunc(changes, func(c admin.Change) bool { return c.Author != nil }) {
				fmt.Fprintln(cmd.ErrOrStderr(), "kvorum: nobody wrote down who has asked for these changes: kvorum's controllers do, "+
					"with kvorum.metadata.authors.enable=true; before that, audit files may say it (--audit)")
			}
			rows := [][]string{{"OFFSET", "TIME", "WHO", "FROM", "NODE", "RECORD"}}
			for _, c := range changes {
				who, address := "-", "-"
				if c.Author != nil {
					who, address = c.Author.Principal, c.Author.Client
				}
				rows = append(rows, []string{offsetText(c.Offset), time.UnixMilli(c.TimeMs).Format(time.RFC3339), who, address, c.Path, c.Record})
			}
			return out.print(cmd, changes, rows)
		},
	}
	from.add(cmd)
	cmd.Flags().StringSliceVar(&audits, "audit", nil, "audit files of nodes, separated by commas: they say who asked, where the log does not")
	cmd.Flags().BoolVar(&all, "all", false, "also who led partitions, and who was in sync, which controllers write by themselves")
	out.add(cmd)
	return cmd
}
