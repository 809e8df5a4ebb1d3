package main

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

	"kvorum/internal/printable"
)

// The output formats that every command with a result supports.
const (
	tableForm = "table"
	jsonForm  = "json"
	yamlForm  = "yaml"
)

// output prints a result as a human-readable table, or as JSON or YAML.
type output struct{ format string }

// add adds the --output flag to cmd. An invalid value is rejected before the command runs.
func (o *output) add(cmd *cobra.Command) {
	cmd.PreRunE = func(*cobra.Command, []string) error { return o.check() }
	cmd.Flags().StringVarP(&o.format, "output", "o", tableForm, "output format: table, json or yaml")
	must(cmd.RegisterFlagCompletionFunc("output", cobra.FixedCompletions([]string{tableForm, jsonForm, yamlForm}, cobra.ShellCompDirectiveNoFileComp)))
}

// table reports whether the output format is the human-readable table.
func (o *output) table() bool { return o.format == tableForm }

// print writes value as JSON or YAML, or writes rows as a table. The first row is the header.
func (o *output) print(cmd *cobra.Command, value any, rows [][]string) error {
	switch o.format {
	case jsonForm:
		return writeJSON(cmd.OutOrStdout(), value, "  ")
	case yamlForm:
		return writeYAML(cmd.OutOrStdout(), value)
	case tableForm:
		return writeTable(cmd.OutOrStdout(), rows)
	}
	return o.check()
}

// printOr is like print, but prints the message nothing instead of an empty table.
func (o *output) printOr(cmd *cobra.Command, nothing string, value any, rows [][]string) error {
	if o.table() && len(rows) < 2 {
		_, err := fprintln(cmd.OutOrStdout(), nothing)
		return err
	}
	return o.print(cmd, value, rows)
}

// tables writes the non-empty tables separated by blank lines, or writes value as JSON or YAML.
func (o *output) tables(cmd *cobra.Command, value any, tables ...[][]string) error {
	if !o.table() {
		return o.print(cmd, value, nil)
	}
	first := true
	for _, rows := range tables {
		if len(rows) < 2 {
			continue
		}
		if !first {
			fprintln(cmd.OutOrStdout())
		}
		first = false
		if err := writeTable(cmd.OutOrStdout(), rows); err != nil {
			return err
		}
	}
	return nil
}

// writeTable uses a single write, so that a line on standard error cannot split a row if both streams are merged.
func writeTable(to io.Writer, rows [][]string) error {
	var text bytes.Buffer
	w := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	for _, row := range rows {
		fprintln(w, preformatted(strings.Join(escapeAll(row), "\t")))
	}
	must(w.Flush())
	_, err := text.WriteTo(to)
	return err
}

// writeJSON writes value as JSON, on one line if indent is empty.
func writeJSON(to io.Writer, value any, indent string) error {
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

// writeYAML converts value through JSON, so that both formats have the same field names in the same order. JSON is valid YAML, so only the style
// needs to change.
func writeYAML(to io.Writer, value any) error {
	text, err := json.Marshal(value)
	if err != nil {
		return err
	}
	var root yaml.Node
	if err := yaml.Unmarshal(printable.JSON(text), &root); err != nil {
		return err
	}
	plain(&root)
	var out bytes.Buffer
	e := yaml.NewEncoder(&out)
	e.SetIndent(2)
	if err := errors.Join(e.Encode(&root), e.Close()); err != nil {
		return err
	}
	_, err = to.Write(printable.JSON(out.Bytes()))
	return err
}

// plain removes JSON's flow style and quoting from a node and its descendants. The encoder adds quotes where a value would otherwise not parse as a
// string.
func plain(n *yaml.Node) {
	// An unquoted << is a merge key, and only a double-quoted string can contain escape sequences.
	if n.Value != "<<" && printable.Escape(n.Value) == n.Value {
		n.Style = 0
	}
	for _, c := range n.Content {
		plain(c)
	}
}

func (o *output) check() error {
	switch o.format {
	case tableForm, jsonForm, yamlForm:
		return nil
	}
	return usageError(fmt.Sprintf("invalid --output %q: must be table, json or yaml", o.format))
}

// count formats a number with its noun, such as "1 partition" or "2 partitions".
func count(n int, thing string) string {
	if n != 1 {
		thing += "s"
	}
	return decimal(int64(n)) + " " + thing
}

// countWithVerb is like count with a verb, such as "1 partition is" or "2 partitions are".
func countWithVerb(n int, thing string) string {
	if n == 1 {
		return count(n, thing) + " is"
	}
	return count(n, thing) + " are"
}
