// Package output prints the results of commands as text, tables, JSON or YAML, and shows their progress. It escapes control characters, so commands
// print through this package instead of package fmt.
package output

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v3"

	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/internal/printable"
)

// The output formats that every command with a result supports.
const (
	Table = "table"
	JSON  = "json"
	YAML  = "yaml"
)

// Printer prints a result as a human-readable table, or as JSON or YAML.
type Printer struct{ Format string }

// Add adds the --output flag to cmd. An invalid value is rejected before the command runs.
func (o *Printer) Add(cmd *cobra.Command) {
	cmd.PreRunE = func(*cobra.Command, []string) error { return o.Check() }
	cmd.Flags().StringVarP(&o.Format, "output", "o", Table, "output format: table, json or yaml")
	formats := cobra.FixedCompletions([]string{Table, JSON, YAML}, cobra.ShellCompDirectiveNoFileComp)
	if err := cmd.RegisterFlagCompletionFunc("output", formats); err != nil {
		panic(err) // Only a programming error can cause this.
	}
}

// IsTable reports whether the output format is the human-readable table.
func (o *Printer) IsTable() bool { return o.Format == Table }

// Print writes value as JSON or YAML, or writes rows as a table. The first row is the header.
func (o *Printer) Print(cmd *cobra.Command, value any, rows [][]string) error {
	switch o.Format {
	case JSON:
		return WriteJSON(cmd.OutOrStdout(), value, "  ")
	case YAML:
		return WriteYAML(cmd.OutOrStdout(), value)
	case Table:
		return WriteTable(cmd.OutOrStdout(), rows)
	}
	return o.Check()
}

// PrintOr is like Print, but prints the message empty if the table has no rows.
func (o *Printer) PrintOr(cmd *cobra.Command, empty string, value any, rows [][]string) error {
	if o.IsTable() && len(rows) < 2 {
		_, err := Fprintln(cmd.OutOrStdout(), empty)
		return err
	}
	return o.Print(cmd, value, rows)
}

// PrintTables writes the non-empty tables separated by blank lines, or writes value as JSON or YAML.
func (o *Printer) PrintTables(cmd *cobra.Command, value any, tables ...[][]string) error {
	if !o.IsTable() {
		return o.Print(cmd, value, nil)
	}
	first := true
	for _, rows := range tables {
		if len(rows) < 2 {
			continue
		}
		if !first {
			Fprintln(cmd.OutOrStdout())
		}
		first = false
		if err := WriteTable(cmd.OutOrStdout(), rows); err != nil {
			return err
		}
	}
	return nil
}

// WriteTable uses a single write, so that a line on standard error cannot split a row if both streams are merged.
func WriteTable(to io.Writer, rows [][]string) error {
	var text bytes.Buffer
	w := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	for _, row := range rows {
		Fprintln(w, Preformatted(strings.Join(EscapeAll(row), "\t")))
	}
	if err := w.Flush(); err != nil {
		return err
	}
	_, err := text.WriteTo(to)
	return err
}

// WriteJSON writes value as JSON, on one line if indent is empty.
func WriteJSON(to io.Writer, value any, indent string) error {
	var text bytes.Buffer
	e := json.NewEncoder(&text)
	e.SetIndent("", indent)
	e.SetEscapeHTML(false)
	if err := e.Encode(value); err != nil {
		return err
	}
	_, err := to.Write(printable.JSON(text.Bytes()))
	return err
}

// WriteYAML converts value through JSON, so that both formats have the same field names in the same order. JSON is valid YAML, so only the style
// needs to change.
func WriteYAML(to io.Writer, value any) error {
	text, err := json.Marshal(value)
	if err != nil {
		return err
	}
	var root yaml.Node
	if err := yaml.Unmarshal(printable.JSON(text), &root); err != nil {
		return err
	}
	blockStyle(&root)
	var out bytes.Buffer
	e := yaml.NewEncoder(&out)
	e.SetIndent(2)
	if err := errors.Join(e.Encode(&root), e.Close()); err != nil {
		return err
	}
	_, err = to.Write(printable.JSON(out.Bytes()))
	return err
}

// blockStyle removes JSON's flow style and quoting from a node and its descendants. The encoder adds quotes where a value would otherwise not parse as a
// string.
func blockStyle(n *yaml.Node) {
	// An unquoted << is a merge key, and only a double-quoted string can contain escape sequences.
	if n.Value != "<<" && printable.Escape(n.Value) == n.Value {
		n.Style = 0
	}
	for _, c := range n.Content {
		blockStyle(c)
	}
}

// Check returns a usage error if the format is invalid.
func (o *Printer) Check() error {
	switch o.Format {
	case Table, JSON, YAML:
		return nil
	}
	return exit.UsageError(fmt.Sprintf("invalid --output %q: must be table, json or yaml", o.Format))
}
