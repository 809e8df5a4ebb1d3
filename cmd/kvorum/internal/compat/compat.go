// Package compat implements `kvorum compat`, the drop-in replacements for the Apache Kafka command-line tools. This package translates their argument
// syntax for cobra. The tools are in its subdirectories, and share the packages tool and java.
package compat

import (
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
			"`kvorum compat kafka-topics` instead of kafka-topics.sh.",
	}
	cmd.AddCommand(topics.Command(), offsets.GetCommand(), offsets.DeleteRecordsCommand(), configs.Command(), groups.ConsumerCommand(), groups.Command(),
		groups.ShareCommand(),
		groups.StreamsCommand(), quorum.Command(),
		apiversions.Command(), reassign.Command(), console.ProducerCommand(), console.ConsumerCommand(), acls.Command(), tokens.Command(),
		transactions.Command(), features.Command())
	return cmd
}
