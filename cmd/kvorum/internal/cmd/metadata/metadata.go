// Package metadata implements `kvorum metadata`, which inspects the metadata log and its history.
package metadata

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"strconv"

	"github.com/spf13/cobra"

	"kvorum/admin/metadata"
	"kvorum/cmd/kvorum/internal/advice"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/internal/kafka"
)

// Command returns the `kvorum metadata` command.
func Command() *cobra.Command {
	cmd := &cobra.Command{
		Use: "metadata", Short: "Inspect the metadata log, its checkpoints and its history",
		Long: "Inspect the metadata log of kvorum or Apache Kafka controllers. These commands never modify the log,\n" +
			"and they redact secrets.\n\n" +
			"The at, diff and blame commands fetch the log from running controllers. The others read PATH, which\n" +
			"is the log directory of a stopped controller, a .log segment or a .checkpoint file. A checkpoint can\n" +
			"be read while the controller is running.",
		Args: cobra.NoArgs, RunE: cli.NeedSubcommand,
	}
	cmd.AddCommand(dumpCommand(), catCommand(), treeCommand(), exportCommand(), atCommand(), diffCommand(), blameCommand())
	return cmd
}

// withMetadata opens path and calls f with a buffered writer for the command's output.
func withMetadata(cmd *cobra.Command, path string, f func(m *metadata.Log, w io.Writer) error) (err error) {
	m, err := metadata.Open(path)
	if err != nil {
		return err
	}
	if err := m.Complete(); err != nil {
		output.Fprintln(cmd.ErrOrStderr(), "kvorum:", output.Preformatted(advice.Message(err)))
	}
	out := bufio.NewWriterSize(cmd.OutOrStdout(), 64<<10)
	defer func() { err = errors.Join(err, out.Flush(), m.Close()) }()
	return f(m, out)
}

func dumpCommand() *cobra.Command {
	var format string
	var from, to int64
	cmd := &cobra.Command{
		Use: "dump PATH", Short: "Print the batches and records of a metadata log, one record per line", Args: cobra.ExactArgs(1),
		Example: "  kvorum metadata dump /var/lib/kvorum/controller\n" +
			"  kvorum metadata dump 00000000000000000000.log --from 120 --to 130\n" +
			"  kvorum metadata dump /var/lib/kvorum/controller -o json | jq 'select(.type==\"TOPIC_RECORD\")'",
		RunE: func(cmd *cobra.Command, args []string) error {
			formats := map[string]metadata.DumpFormat{"text": metadata.DumpText, "json": metadata.DumpJSON}
			as, ok := formats[format]
			if !ok {
				return exit.UsageError(fmt.Sprintf("invalid --output %q: must be text or json", format))
			}
			if from < 0 || to < from {
				return exit.UsageError("invalid offset range: --from must not be negative, and --to must not be less than --from")
			}
			return withMetadata(cmd, args[0], func(m *metadata.Log, w io.Writer) error {
				return m.Dump(w, as, kafka.Offset(from), kafka.Offset(to))
			})
		},
	}
	cmd.Flags().StringVarP(&format, "output", "o", "text", "output format: text, or json for one object per line")
	cmd.Flags().Int64Var(&from, "from", 0, "first offset to print")
	cmd.Flags().Int64Var(&to, "to", int64(metadata.EndOfLog), "stop before this offset (default: the end of the log)")
	cli.Must(cmd.RegisterFlagCompletionFunc("output", cobra.FixedCompletions([]string{"text", "json"}, cobra.ShellCompDirectiveNoFileComp)))
	return cli.Declare(cli.ReadOnly, cmd)
}

// stateFlags selects the offset at which to show the metadata.
type stateFlags struct{ at int64 }

func (f *stateFlags) add(cmd *cobra.Command) {
	cmd.Flags().Int64Var(&f.at, "at", -1, "show the state after the batch with this offset (default: the latest state)")
}

// node folds the metadata log up to the selected offset and looks up a path in the metadata tree.
func (f *stateFlags) node(cmd *cobra.Command, m *metadata.Log, args []string) (metadata.Node, string, error) {
	at := metadata.EndOfLog
	if f.at >= 0 {
		at = kafka.Offset(f.at)
	}
	state, err := m.StateAt(at)
	if err != nil {
		return metadata.Node{}, "", err
	}
	for _, d := range state.Damaged {
		output.Fprintln(cmd.ErrOrStderr(), "kvorum: skipped a corrupt checkpoint:", d)
	}
	if state.OpenTransaction != kafka.NoOffset {
		output.Fprintln(cmd.ErrOrStderr(), "kvorum: the metadata transaction that started at offset "+
			strconv.FormatInt(int64(state.OpenTransaction), 10)+" is still open: its records are not included in this state")
	}
	path := nodeOf(args, 1)
	node, err := state.Tree().Find(path)
	return node, path, err
}

func catCommand() *cobra.Command {
	var flags stateFlags
	var out output.Printer
	cmd := &cobra.Command{
		Use: "cat PATH [NODE]", Short: "Print the metadata values at or below a node of the metadata tree", Args: cobra.RangeArgs(1, 2),
		Example: "  kvorum metadata cat /var/lib/kvorum/controller /topics/orders\n" +
			"  kvorum metadata cat 00000000000000000413-0000000001.checkpoint /configs --at 412",
		RunE: func(cmd *cobra.Command, args []string) error {
			return withMetadata(cmd, args[0], func(m *metadata.Log, w io.Writer) error {
				node, path, err := flags.node(cmd, m, args)
				if err != nil {
					return err
				}
				return node.Leaves(path, func(path, value string) error { return printLeaf(w, &out, path, value) })
			})
		},
	}
	flags.add(cmd)
	out.Add(cmd)
	return cli.Declare(cli.ReadOnly, cmd)
}

func treeCommand() *cobra.Command {
	var flags stateFlags
	var depth int
	var out output.Printer
	cmd := &cobra.Command{
		Use: "tree PATH [NODE]", Short: "Print the metadata as a tree", Args: cobra.RangeArgs(1, 2),
		Example: "  kvorum metadata tree /var/lib/kvorum/controller --depth 2\n" +
			"  kvorum metadata tree /var/lib/kvorum/controller /topics/orders",
		RunE: func(cmd *cobra.Command, args []string) error {
			return withMetadata(cmd, args[0], func(m *metadata.Log, w io.Writer) error {
				node, _, err := flags.node(cmd, m, args)
				if err != nil {
					return err
				}
				if !out.IsTable() {
					return out.Print(cmd, treeOf(node, max(depth, 0)), nil)
				}
				return node.WriteTree(w, max(depth, 0))
			})
		},
	}
	flags.add(cmd)
	cmd.Flags().IntVar(&depth, "depth", 0, "number of levels to print (default: all)")
	out.Add(cmd)
	return cli.Declare(cli.ReadOnly, cmd)
}

// treeNode is a node of the metadata tree in JSON or YAML output. Only a leaf has a value.
type treeNode struct {
	Name     string     `json:"name"`
	Value    *string    `json:"value,omitempty"`
	Children []treeNode `json:"children,omitempty"`
}

// treeOf converts depth levels of a tree, or all levels if depth is 0.
func treeOf(n metadata.Node, depth int) treeNode {
	tree := treeNode{Name: n.Name}
	if !n.Directory() {
		tree.Value = &n.Value
	}
	if depth != 1 {
		for child := range n.Children() {
			tree.Children = append(tree.Children, treeOf(child, depth-1))
		}
	}
	return tree
}

func exportCommand() *cobra.Command {
	var e metadata.Export
	var node int32
	var out output.Printer
	cmd := &cobra.Command{
		Use: "export DIR --to OUT --node-id N", Short: "Export a stopped controller's metadata for an Apache Kafka controller",
		Args: cobra.ExactArgs(1),
		Long: "Export the metadata of a stopped controller as a log directory that an Apache Kafka controller can\n" +
			"start from. The output uses the node ID and directory ID of one of the quorum's controllers.\n\n" +
			"For a quorum of three, export for at least two controllers from the same DIR. Use the directory of\n" +
			"the controller with the longest log.\n\n" +
			"If the controller did not shut down cleanly, the export contains everything that it knows to be\n" +
			"committed. If its Raft log ends with changes that may not be committed, the command reports this and\n" +
			"writes nothing.",
		Example: "  kvorum metadata export /var/lib/kvorum/controller --to /var/lib/kafka/controller --node-id 1",
		RunE: func(cmd *cobra.Command, args []string) error {
			e.Source, e.NodeID = args[0], kafka.NodeID(node)
			r, err := e.Run()
			if err != nil {
				return err
			}
			if r.Doubt != "" {
				output.Fprintln(cmd.ErrOrStderr(), "kvorum:", r.Doubt)
			}
			return out.Print(cmd, r, [][]string{
				{"DIRECTORY", "CLUSTER", "NODE", "DIRECTORY ID", "LOG", "LAST EPOCH", "CHECKPOINTS"},
				{e.To, r.ClusterID, fmt.Sprint(r.NodeID), r.DirectoryID.String(), fmt.Sprintf("%d to %d", r.LogStart, r.EndOffset),
					fmt.Sprint(r.LastEpoch), fmt.Sprint(len(r.Checkpoints))},
			})
		},
	}
	cmd.Flags().StringVar(&e.To, "to", "", "output directory, which must be empty or not exist")
	cmd.Flags().Int32Var(&node, "node-id", -1, "node ID of the controller to export for")
	cmd.Flags().BoolVar(&e.TakePending, "take-pending",
		false, "include changes that may not be committed; use only for the longest log, and only if the controllers cannot be started")
	out.Add(cmd)
	cli.Must(cmd.MarkFlagRequired("to"))
	cli.Must(cmd.MarkFlagRequired("node-id"))
	return cli.Declare(cli.ReadOnly, cmd)
}

// printLeaf writes one value as a line of text, a JSON line or a YAML list item.
func printLeaf(w io.Writer, o *output.Printer, path, value string) error {
	var err error
	switch o.Format {
	case output.Table:
		_, err = output.Fprintf(w, "%s = %s\n", path, value)
	case output.JSON:
		_, err = output.Fprintf(w, "{\"path\":%s,\"value\":%s}\n", metadata.JSONText(path), metadata.JSONText(value))
	case output.YAML:
		_, err = output.Fprintf(w, "- path: %s\n  value: %s\n", metadata.JSONText(path), metadata.JSONText(value))
	default:
		err = o.Check()
	}
	return err
}
