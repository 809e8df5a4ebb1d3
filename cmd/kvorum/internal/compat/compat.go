// Package compat implements `kvorum compat`, the drop-in replacements for the Apache Kafka command-line tools. This package translates their argument
// syntax for cobra. The tools are in its subdirectories, and share the packages tool and java.
package compat

import (
	"slices"

	"github.com/spf13/cobra"

	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/compat/acls"
	"kvorum/cmd/kvorum/internal/compat/apiversions"
	"kvorum/cmd/kvorum/internal/compat/configs"
	"kvorum/cmd/kvorum/internal/compat/console"
	"kvorum/cmd/kvorum/internal/compat/features"
	"kvorum/cmd/kvorum/internal/compat/groups"
	"kvorum/cmd/kvorum/internal/compat/offsets"
	"kvorum/cmd/kvorum/internal/compat/quorum"
	"kvorum/cmd/kvorum/internal/compat/reassign"
	"kvorum/cmd/kvorum/internal/compat/tokens"
	"kvorum/cmd/kvorum/internal/compat/topics"
	"kvorum/cmd/kvorum/internal/compat/transactions"
)

// Command groups reimplementations of the Apache Kafka command-line tools, for existing scripts. Each tool accepts the same options and prints
// the same output as in Kafka 4.3. A tool parses its options, calls package admin and prints the result. It uses franz-go directly only if
// admin has no method with the same effect, or if the output needs response fields or error codes that admin does not return.
func Command() *cobra.Command {
	cmd := &cobra.Command{
		Use: "compat", Short: "Run drop-in replacements for the Apache Kafka command-line tools", Args: cobra.NoArgs, RunE: cli.NeedSubcommand,
		Long: "Run drop-in replacements for the Apache Kafka command-line tools. They accept the same options and\n" +
			"print the same output as the tools in Apache Kafka 4.3, so a script can call\n" +
			"`kvorum compat kafka-topics` instead of kafka-topics.sh.\n\n" +
			"To run a script unchanged, create a symbolic link to kvorum with the name of the tool, with or without .sh.",
		Example: "  kvorum compat kafka-topics --bootstrap-server 127.0.0.1:9092 --list\n  ln -s \"$(command -v kvorum)\" ~/bin/kafka-topics.sh",
	}
	cmd.AddCommand(topics.Command(), offsets.GetCommand(), offsets.DeleteRecordsCommand(), configs.Command(), groups.ConsumerCommand(), groups.Command(),
		groups.ShareCommand(),
		groups.StreamsCommand(), quorum.Command(),
		apiversions.Command(), reassign.Command(), console.ProducerCommand(), console.ConsumerCommand(), acls.Command(), tokens.Command(),
		transactions.Command(), features.Command())
	declareChanges(cmd)
	return cmd
}

// changing names the tools and subcommands that make a change without an option that selects the action.
var changing = []string{"kafka-delete-records", "kafka-console-producer", "upgrade", "downgrade", "disable", "add-controller", "remove-controller", "abort"}

// declareChanges keeps the changing commands out of the suggestions for a misspelled name. They keep Apache Kafka's options and prompts.
func declareChanges(cmd *cobra.Command) {
	if slices.Contains(changing, cmd.Name()) {
		cli.Declare(cli.Changes, cmd)
	}
	for _, sub := range cmd.Commands() {
		declareChanges(sub)
	}
}
