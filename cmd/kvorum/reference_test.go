package main

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"kvorum/cmd/kvorum/internal/cli"
)

var updateReference = flag.Bool("update", false, "write docs/reference/commands.md")

const referenceIntroduction = `# Command reference

This page is generated from the output of ` + "`--help`" + ` by ` + "`go test ./cmd/kvorum -run TestCommandReference -update`" + `.
[Using the command line](cli.md) explains connection flags, output formats and exit statuses, and lists commands by task.
`

func TestCommandReferenceIsCurrent(t *testing.T) {
	t.Parallel()
	const file = "../../docs/reference/commands.md"
	want := commandReference(rootCommand())
	if *updateReference {
		if err := os.WriteFile(file, []byte(want), 0o666); err != nil {
			t.Fatal(err)
		}
	}
	got, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if string(got) != want {
		t.Error("docs/reference/commands.md is out of date: run go test ./cmd/kvorum -run TestCommandReference -update")
	}
}

// commandReference renders the help of all commands as one Markdown page.
func commandReference(root *cobra.Command) string {
	var page strings.Builder
	page.WriteString(referenceIntroduction)
	writeSubcommandTable(&page, root)
	for _, c := range visibleSubcommands(root) {
		writeCommandSection(&page, c, "##")
	}
	return page.String()
}

func writeCommandSection(page *strings.Builder, c *cobra.Command, level string) {
	fmt.Fprintf(page, "\n%s %s\n\n%s\n", level, c.CommandPath(), c.Short)
	var help []string
	if !c.HasSubCommands() {
		help = append(help, "Usage: "+c.UseLine())
	}
	if len(c.Aliases) > 0 {
		help = append(help, "Aliases: "+strings.Join(c.Aliases, ", "))
	}
	if c.Long != "" {
		help = append(help, strings.TrimSpace(c.Long))
	}
	if c.Example != "" {
		help = append(help, "Examples:\n"+strings.TrimRight(c.Example, "\n"))
	}
	if usages := cli.FlagList(c.LocalFlags()); usages != "" {
		help = append(help, "Flags:\n"+usages)
	}
	if len(help) > 0 {
		fmt.Fprintf(page, "\n```text\n%s\n```\n", strings.Join(help, "\n\n"))
	}
	writeSubcommandTable(page, c)
	for _, sub := range visibleSubcommands(c) {
		writeCommandSection(page, sub, "###")
	}
}

func writeSubcommandTable(page *strings.Builder, c *cobra.Command) {
	subcommands := visibleSubcommands(c)
	if len(subcommands) == 0 {
		return
	}
	page.WriteString("\n| Command | Description |\n|---|---|\n")
	for _, sub := range subcommands {
		fmt.Fprintf(page, "| [%s](#%s) | %s |\n", sub.Name(), strings.ReplaceAll(sub.CommandPath(), " ", "-"), strings.ReplaceAll(sub.Short, "|", `\|`))
	}
}

func visibleSubcommands(c *cobra.Command) []*cobra.Command {
	var visible []*cobra.Command
	for _, sub := range c.Commands() {
		if sub.IsAvailableCommand() {
			visible = append(visible, sub)
		}
	}
	return visible
}
