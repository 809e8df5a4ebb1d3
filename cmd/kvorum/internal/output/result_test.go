package output

import (
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"kvorum/admin/failure"
)

func TestResultsAreOneDocument(t *testing.T) {
	run := func(args ...string) (stdout, stderr string) {
		cmd := &cobra.Command{Use: "delete", SilenceErrors: true, SilenceUsage: true, RunE: func(cmd *cobra.Command, _ []string) error {
			Fprintln(cmd.OutOrStdout(), "a note")
			return errors.Join(ReportResult(cmd, true, "purge", "purged", []string{"a"}),
				ReportEach(cmd, false, "", "deleted", []string{"b", "c"}, failure.Failures{"c": errors.New("c does not exist")}))
		}}
		AddResults(cmd)
		var out, errs strings.Builder
		cmd.SetOut(&out)
		cmd.SetErr(&errs)
		cmd.SetArgs(append([]string{}, args...))
		if err := cmd.Execute(); !errors.As(err, new(failure.Failures)) {
			t.Errorf("%v returned %v, want the failure", args, err)
		}
		return out.String(), errs.String()
	}
	if text, _ := run(); text != "a note\na: would purge\nb: deleted\n" {
		t.Errorf("text output: %q", text)
	}
	text, notes := run("-o", "json")
	var got []Result
	want := []Result{{Name: "a", Action: "purge", DryRun: true}, {Name: "b", Action: "delete"}, {Name: "c", Action: "delete", Error: "c does not exist"}}
	if err := json.Unmarshal([]byte(text), &got); err != nil || !slices.Equal(got, want) || notes != "a note\n" {
		t.Errorf("JSON output: %v\n%s\nstandard error: %q", err, text, notes)
	}
}
