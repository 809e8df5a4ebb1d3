package main_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"kvorum/cmd/kvorum/internal/patterns"
)

func report(in patterns.Input, text string) string {
	var cmd cobra.Command
	var stderr strings.Builder
	cmd.SetErr(&stderr)
	in.Report(&cmd, text)
	return stderr.String()
}

func TestReportShowsTheSelectionAndTheMistake(t *testing.T) {
	names := patterns.Of("topic", []string{"prod-b", "prod-a", "shop.cart", "shopping", "orders", "a|b"}, func(name string) string { return name })
	for _, c := range []struct {
		syntax             patterns.Syntax
		text               string
		selection, mistake string
	}{
		{patterns.Glob, "prod-?", "selects 2 topics: prod-a prod-b", ""},
		{patterns.Glob, "shop.*", "selects 1 topic: shop.cart", ""},
		{patterns.Glob, "new.*", "selects no topic", ""},
		{patterns.Glob, "orders-*", "selects no topic", ""},
		{patterns.Glob, "prod.*", "selects no topic", "did you mean 'prod*'?"},
		{patterns.Glob, "orders|shopping", "selects no topic", "looks like a regular expression"},
		{patterns.Glob, "missing", "", ""},
		{patterns.Prefix, "a|b", "", ""},
		{patterns.Wildcard, "new-.*", "selects no topic", "did you mean 'new-*'?"},
		{patterns.Wildcard, ".*", "selects no topic", "did you mean '*'?"},
		{patterns.Prefix, `^shop\..*`, "selects no topic", "did you mean 'shop.*'?"},
		{patterns.Prefix, "*-a", "selects no topic", "only a * at the end"},
		{patterns.Literal, "prod-*", "selects no topic", "matched literally"},
		{patterns.Regex, `prod-\w*|x[a-z]*`, "selects 2 topics", ""},
		{patterns.Regex, "shop*ing", "selects 1 topic", ""},
		{patterns.Regex, "[x*]+", "selects no topic", ""},
		{patterns.Regex, "orders*", "selects 1 topic: orders", "did you mean 'orders.*'?"},
		{patterns.Regex, "*-a", "selects no topic", "did you mean '.*-a'?"},
		{patterns.Regex, "prod-?", "selects no topic", "looks like a glob"},
	} {
		got := report(patterns.Input{Name: "--topics", Syntax: c.syntax, Among: names}, c.text)
		if !strings.Contains(got, c.selection) || strings.Contains(got, "selects") != (c.selection != "") ||
			!strings.Contains(got, c.mistake) || strings.Contains(got, "looks like") != (c.mistake != "") {
			t.Errorf("%s: got %q, want %q and %q", c.text, got, c.selection, c.mistake)
		}
	}
}

func TestAFailedListIsNotAnEmptySelection(t *testing.T) {
	failing := patterns.Candidates{Noun: "group", List: func() ([]string, error) { return nil, errors.New("denied\x1b") }}
	if got := report(patterns.Input{Among: failing}, "a*"); !strings.Contains(got, "cannot be listed: denied") || strings.Contains(got, "\x1b") {
		t.Errorf("got %q", got)
	}
}
