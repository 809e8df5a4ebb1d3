package main

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"strconv"
	"strings"
	"testing"

	"kvorum/admin"
)

// TestEachStepHasACommand: what package admin advises can be done at the command line.
func TestEachStepHasACommand(t *testing.T) {
	file, err := parser.ParseFile(token.NewFileSet(), "../../admin/advice.go", nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	steps := 0
	ast.Inspect(file, func(n ast.Node) bool {
		spec, ok := n.(*ast.ValueSpec)
		if !ok || len(spec.Values) != 1 {
			return true
		}
		text, err := strconv.Unquote(spec.Values[0].(*ast.BasicLit).Value)
		if err != nil {
			t.Fatal(err)
		}
		steps++
		how := command(admin.Advice{Step: admin.Step(text), Topic: "orders"})
		if how == "" {
			t.Errorf("no command to %s", text)
		}
		for _, line := range recommendedCommands(how) {
			target, rest, err := rootCommand().Find(line)
			if err == nil {
				err = errors.Join(target.ParseFlags(rest), target.ValidateArgs(target.Flags().Args()), target.ValidateRequiredFlags())
			}
			if err != nil {
				t.Errorf("the command to %s, %q, is incomplete: %v", text, line, err)
			}
		}
		return true
	})
	if steps < 30 {
		t.Errorf("%d steps found", steps)
	}
}

// recommendedCommands returns the arguments of each command that text recommends.
func recommendedCommands(text string) (lines [][]string) {
	for _, quoted := range recommendedCommand.FindAllString(text, -1) {
		lines = append(lines, strings.Fields(strings.Trim(quoted, "`"))[1:])
	}
	return lines
}

type advice struct {
	text  string
	inner error
	step  admin.Step
}

func (a *advice) Error() string        { return a.text }
func (a *advice) Unwrap() error        { return a.inner }
func (a *advice) Advice() admin.Advice { return admin.Advice{Step: a.step} }

// TestCommandsStandBehindWhatTheyHelpAgainst, also in the middle of a text.
func TestCommandsStandBehindWhatTheyHelpAgainst(t *testing.T) {
	none := &advice{"there is no broker 7", nil, admin.ListBrokers}
	const shown = "there is no broker 7: `kvorum cluster brokers` shows those there are"
	for want, err := range map[string]error{
		"plain":                                errors.New("plain"),
		shown:                                  none,
		"alter: " + shown + "; try again":      fmt.Errorf("alter: %w; try again", none),
		shown + "\n" + shown:                   errors.Join(none, none),
		"other words (--topics)":               &advice{"other words", none, admin.NameTopics},
		"is it there? " + "use --take-pending": &advice{"is it there?", nil, admin.TakePending},
		"a: " + shown + ": `kvorum cluster health` tells more": &advice{"a: there is no broker 7", none, admin.ShowHealth},
	} {
		if got := explained(err); got != want {
			t.Errorf("explained %q\n     want %q", got, want)
		}
	}
}
