package output

import (
	"cmp"
	"context"
	"errors"

	"github.com/spf13/cobra"

	"kvorum/admin/failure"
	"kvorum/cmd/kvorum/internal/redact"
)

// Result is the outcome of a change to one object. With JSON or YAML output, a command that changes something prints a list of results.
type Result struct {
	Name string `json:"name"`
	// Action is the same in a dry run and in a real run, such as "delete".
	Action string `json:"action"`
	DryRun bool   `json:"dry_run"`
	// Error is empty if the change succeeded.
	Error string `json:"error"`
	// Details depends on the command, such as the old and new values of configs.
	Details any `json:"details,omitempty"`
}

// resultsKey is the context key of the *[]Result that a command collects.
type resultsKey struct{}

// AddResults adds the --output flag to a command that reports with ReportResult, ReportEach or Record. cmd.RunE must already be set.
//
// With JSON or YAML, the results are printed as one document when the command ends, and any other text that the command prints goes to standard
// error. A command that fails before it has a result prints no document.
func AddResults(cmd *cobra.Command) {
	var p Printer
	check, run := cmd.PreRunE, cmd.RunE
	p.Add(cmd)
	cmd.PreRunE = check
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := p.Check(); err != nil {
			return err
		}
		if p.IsTable() {
			return run(cmd, args)
		}
		results, stdout := []Result{}, cmd.OutOrStdout()
		cmd.SetContext(context.WithValue(cmd.Context(), resultsKey{}, &results))
		cmd.SetOut(cmd.ErrOrStderr())
		err := run(cmd, args)
		cmd.SetOut(stdout)
		if err != nil && len(results) == 0 {
			return err
		}
		if failed := p.Print(cmd, results, nil); failed != nil {
			return errors.Join(err, failed)
		}
		return err
	}
}

// collected returns the results of cmd so far, or nil if cmd prints text.
func collected(cmd *cobra.Command) *[]Result {
	if cmd.Context() == nil {
		return nil
	}
	results, _ := cmd.Context().Value(resultsKey{}).(*[]Result)
	return results
}

// Structured reports whether a command with AddResults prints JSON or YAML.
func Structured(cmd *cobra.Command) bool { return collected(cmd) != nil }

// Record adds results to the JSON or YAML document of a command that prints its own text. It does nothing with text output.
func Record(cmd *cobra.Command, results ...Result) {
	if all := collected(cmd); all != nil {
		*all = append(*all, results...)
	}
}

// RecordDetails sets the details of the latest result. It does nothing with text output.
func RecordDetails(cmd *cobra.Command, details any) {
	if all := collected(cmd); all != nil && len(*all) > 0 {
		(*all)[len(*all)-1].Details = details
	}
}

// ReportResult prints, for each name, what was done or, in a dry run, what would be done. would is also the action of the Result. If would is
// empty, the action is the name of the command.
func ReportResult(cmd *cobra.Command, dryRun bool, would, did string, names []string) error {
	return ReportEach(cmd, dryRun, would, did, names, nil)
}

// ReportEach is like ReportResult, but the text skips the names that failed according to err, the result of the whole operation. It returns err,
// which reports those names.
func ReportEach(cmd *cobra.Command, dryRun bool, would, did string, names []string, err error) error {
	var failed failure.Failures
	partial := errors.As(err, &failed)
	for _, name := range names {
		failure := err
		if partial {
			failure = failed[name]
		}
		switch {
		case Structured(cmd):
			result := Result{Name: name, Action: cmp.Or(would, cmd.Name()), DryRun: dryRun}
			if failure != nil {
				result.Error = redact.Text(failure.Error())
			}
			Record(cmd, result)
		case failure != nil:
		case dryRun:
			Fprintf(cmd.OutOrStdout(), "%s: would %s\n", name, would)
		default:
			Fprintf(cmd.OutOrStdout(), "%s: %s\n", name, did)
		}
	}
	return err
}
