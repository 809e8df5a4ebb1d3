package output

import (
	"errors"
	"slices"

	"github.com/spf13/cobra"

	"kvorum/admin/failure"
)

// ReportSkipped reports an object that --if-exists or --if-not-exists excludes from a command. The text goes to standard error, so that standard
// output lists only what the command has done.
func ReportSkipped(cmd *cobra.Command, name, reason string) {
	dryRun, _ := cmd.Flags().GetBool("dry-run") // A command without the flag changes nothing.
	Record(cmd, Result{Name: name, Action: "skip", DryRun: dryRun, Details: reason})
	Fprintf(cmd.ErrOrStderr(), "%s: skipped, %s\n", name, reason)
}

// SkipFailures reports the names that failed with the error tolerated as skipped. It returns the other names, and err without those failures.
func SkipFailures(cmd *cobra.Command, names []string, err, tolerated error, reason string) ([]string, error) {
	failed, partial := errors.AsType[failure.Failures](err)
	if !partial {
		return names, err
	}
	remaining := failure.Failures{}
	names = slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		skip := errors.Is(failed[name], tolerated)
		if skip {
			ReportSkipped(cmd, name, reason)
		} else if failed[name] != nil {
			remaining[name] = failed[name]
		}
		return skip
	})
	return names, remaining.Err()
}
