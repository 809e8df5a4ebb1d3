package output

import (
	"errors"

	"github.com/spf13/cobra"
)

// AddRecordOutput adds --output to a command that prints a stream of records according to its --format flag. The only value is json, which is also
// the default format, so the flag exists for scripts that pass it to every command.
func AddRecordOutput(cmd *cobra.Command, shorthand string) {
	cmd.Flags().VarP(jsonOnly{}, "output", shorthand, "json, the same as --format json")
	cmd.MarkFlagsMutuallyExclusive("output", "format")
}

type jsonOnly struct{}

func (jsonOnly) String() string { return "" }
func (jsonOnly) Type() string   { return "string" }

func (jsonOnly) Set(value string) error {
	if value != JSON {
		return errors.New("must be json: use --format for other formats")
	}
	return nil
}
