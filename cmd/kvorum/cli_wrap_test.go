package main_test

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"kvorum/cmd/kvorum/internal/cli"
)

func helpOf(cmd *cobra.Command) string {
	var out strings.Builder
	cmd.SetOut(&out)
	cli.SetHelp(cmd)
	cmd.HelpFunc()(cmd, nil)
	return out.String()
}

func TestFoldExamples(t *testing.T) {
	long := strings.Repeat("x", 80)
	for line, want := range map[string]string{
		"  kvorum a   # short":                         "  kvorum a   # short",
		"  kvorum " + long + " --flag value --other":   "  kvorum " + long + " \\\n    --flag value --other",
		"  kvorum " + long + ` 'a  b # c' "d \" e"`:    "  kvorum " + long + " \\\n    " + `'a  b # c' "d \" e"`,
		"  kvorum " + long + "  # it's a long comment": "  # it's a long comment\n  kvorum " + long,
		"  kvorum " + long + ` --flag=value last \`:    "  kvorum " + long + " \\\n    --flag=value last \\",
	} {
		if got := helpOf(&cobra.Command{Use: "a", Example: line}); !strings.HasSuffix(got, ":\n"+want+"\n") {
			t.Errorf("got\n%s\nwant\n%s", got, want)
		}
	}
}

func TestWrapTextKeepsLayout(t *testing.T) {
	long := strings.Repeat("x", 98)
	got := helpOf(&cobra.Command{Use: "a", Long: "short\nlines\n\n" + long + " one\ntwo\n  key:   value\n  " + long + " three"})
	if want := "short\nlines\n\n" + long + "\none two\n  key:   value\n  " + long + "\n    three"; !strings.HasPrefix(got, want+"\n") {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}
