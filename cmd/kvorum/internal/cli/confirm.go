package cli

import (
	"bufio"
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"kvorum/cmd/kvorum/internal/output"
)

// AddYes adds the --yes flag, for a command that calls Confirm.
func AddYes(cmd *cobra.Command, yes *bool) {
	cmd.Flags().BoolVarP(yes, "yes", "y", false, "skip the confirmation prompt")
}

// Confirm prompts the user and returns an error unless the answer is yes.
func Confirm(cmd *cobra.Command, question string) error {
	output.Fprintf(cmd.ErrOrStderr(), "%s [y/N] ", question)
	answered := make(chan string, 1)
	go func() { // keeps blocking on input if the command is interrupted
		line, _ := bufio.NewReader(cmd.InOrStdin()).ReadString('\n')
		answered <- line
	}()
	select {
	case <-cmd.Context().Done():
		output.Fprintln(cmd.ErrOrStderr())
		return errors.New("interrupted: no changes made")
	case line := <-answered:
		switch answer := strings.ToLower(strings.TrimSpace(line)); {
		case answer == "y" || answer == "yes":
			return nil
		case line == "":
			output.Fprintln(cmd.ErrOrStderr())
			return errors.New("no confirmation on standard input, no changes made: use --yes to skip the prompt")
		}
	}
	return errors.New("canceled: no changes made")
}
