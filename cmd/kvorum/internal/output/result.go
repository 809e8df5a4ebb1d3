package output

import (
	"errors"
	"slices"

	"github.com/spf13/cobra"

	"kvorum/admin"
)

// ReportResult prints, for each name, what was done or, in a dry run, what would be done.
func ReportResult(cmd *cobra.Command, dryRun bool, would, did string, names []string) error {
	for _, name := range names {
		if dryRun {
			Fprintf(cmd.OutOrStdout(), "%s: would %s\n", name, would)
		} else {
			Fprintf(cmd.OutOrStdout(), "%s: %s\n", name, did)
		}
	}
	return nil
}

// ReportEach is like ReportResult, but skips the names that failed according to err, the result of the whole operation. It returns err, which reports those
// names.
func ReportEach(cmd *cobra.Command, dryRun bool, would, did string, names []string, err error) error {
	var failed admin.Failures
	if err != nil && !errors.As(err, &failed) {
		return err
	}
	done := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return failed[name] != nil })
	return errors.Join(ReportResult(cmd, dryRun, would, did, done), err)
}
