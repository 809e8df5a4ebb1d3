// Package cli holds the conventions that all commands share on top of cobra: common flags, argument parsing, prompts and usage errors.
package cli

import (
	"github.com/spf13/cobra"

	"kvorum/cmd/kvorum/internal/exit"
)

// NeedSubcommand prints the help of a command group that was run without a subcommand.
func NeedSubcommand(cmd *cobra.Command, _ []string) error {
	if err := cmd.Help(); err != nil {
		return err
	}
	return exit.UsageError("missing subcommand")
}

// Must panics on an error that only a programming error can cause.
func Must(err error) {
	if err != nil {
		panic(err)
	}
}
