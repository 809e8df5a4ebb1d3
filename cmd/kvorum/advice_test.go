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

// TestEachStepHasACommand checks that every step that package admin recommends has a valid command or flag.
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
			t.Errorf("no command for step %q", text)
		}
		for _, line := range recommendedCommands(how) {
			target, rest, err := rootCommand().Find(line)
			if err == nil {
				err = errors.Join(target.ParseFlags(rest), target.ValidateArgs(target.Flags().Args()), target.ValidateRequiredFlags())
			}
			if err != nil {
				t.Errorf("step %q recommends the invalid command %q: %v", text, line, err)
			}
		}
		return true
	})
	if steps < 30 {
		t.Errorf("found only %d steps", steps)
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

// TestAdviceFollowsItsError checks that advice follows the error that it belongs to, even in the middle of a message.
func TestAdviceFollowsItsError(t *testing.T) {
	none := &advice{"broker 7 not found", nil, admin.ListBrokers}
	const shown = "broker 7 not found: list the brokers with `kvorum cluster brokers`"
	for want, err := range map[string]error{
		"plain":                                  errors.New("plain"),
		shown:                                    none,
		"alter: " + shown + "; try again":        fmt.Errorf("alter: %w; try again", none),
		shown + "\n" + shown:                     errors.Join(none, none),
		"other message (--topics)":               &advice{"other message", none, admin.NameTopics},
		"is it running? " + "use --take-pending": &advice{"is it running?", nil, admin.TakePending},
		"a: " + shown + ": run `kvorum cluster health` for details": &advice{"a: broker 7 not found", none, admin.ShowHealth},
	} {
		if got := withAdvice(err); got != want {
			t.Errorf("got  %q\nwant %q", got, want)
		}
	}
}
