package patterns

import (
	"errors"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

func report(in Input, text string) string {
	var cmd cobra.Command
	var stderr strings.Builder
	cmd.SetErr(&stderr)
	in.Report(&cmd, text)
	return stderr.String()
}

func TestReportShowsTheSelectionAndTheMistake(t *testing.T) {
	names := Of("topic", []string{"prod-b", "prod-a", "shop.cart", "shopping", "orders", "a|b"}, func(name string) string { return name })
	for _, c := range []struct {
		syntax             Syntax
		text               string
		selection, mistake string
	}{
		{Glob, "prod-?", "selects 2 topics: prod-a prod-b", ""},
		{Glob, "shop.*", "selects 1 topic: shop.cart", ""},
		{Glob, "new.*", "selects no topic", ""},
		{Glob, "orders-*", "selects no topic", ""},
		{Glob, "prod.*", "selects no topic", "did you mean 'prod*'?"},
		{Glob, "orders|shopping", "selects no topic", "looks like a regular expression"},
		{Glob, "missing", "", ""},
		{Prefix, "a|b", "", ""},
		{Wildcard, "new-.*", "selects no topic", "did you mean 'new-*'?"},
		{Wildcard, ".*", "selects no topic", "did you mean '*'?"},
		{Prefix, `^shop\..*`, "selects no topic", "did you mean 'shop.*'?"},
		{Prefix, "*-a", "selects no topic", "only a * at the end"},
		{Literal, "prod-*", "selects no topic", "matched literally"},
		{Regex, `prod-\w*|x[a-z]*`, "selects 2 topics", ""},
		{Regex, "shop*ing", "selects 1 topic", ""},
		{Regex, "[x*]+", "selects no topic", ""},
		{Regex, "orders*", "selects 1 topic: orders", "did you mean 'orders.*'?"},
		{Regex, "*-a", "selects no topic", "did you mean '.*-a'?"},
		{Regex, "prod-?", "selects no topic", "looks like a glob"},
	} {
		got := report(Input{Name: "--topics", Syntax: c.syntax, Among: names}, c.text)
		if !strings.Contains(got, c.selection) || strings.Contains(got, "selects") != (c.selection != "") ||
			!strings.Contains(got, c.mistake) || strings.Contains(got, "looks like") != (c.mistake != "") {
			t.Errorf("%s: got %q, want %q and %q", c.text, got, c.selection, c.mistake)
		}
	}
}

func TestAFailedListIsNotAnEmptySelection(t *testing.T) {
	failing := Candidates{"group", func() ([]string, error) { return nil, errors.New("denied\x1b") }}
	if got := report(Input{Among: failing}, "a*"); !strings.Contains(got, "cannot be listed: denied") || strings.Contains(got, "\x1b") {
		t.Errorf("got %q", got)
	}
}
