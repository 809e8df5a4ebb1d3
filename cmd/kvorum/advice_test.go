package main

import (
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"regexp"
	"strconv"
	"strings"
	"testing"

	adminadvice "kvorum/admin/advice"
	"kvorum/cmd/kvorum/internal/advice"
)

// TestEachStepHasACommand checks that every step that package admin recommends has a valid command or flag.
func TestEachStepHasACommand(t *testing.T) {
	t.Parallel()
	file, err := parser.ParseFile(token.NewFileSet(), "../../admin/advice/advice.go", nil, 0)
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
		how := advice.Command(adminadvice.Advice{Step: adminadvice.Step(text), Topic: "orders"})
		if how == "" {
			t.Errorf("no command for step %q", text)
		}
		for _, line := range recommendedCommands(how) {
			target, rest, err := rootFor(line).Find(line)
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
	for _, quoted := range regexp.MustCompile("`kvorum [^`]+`").FindAllString(text, -1) {
		lines = append(lines, strings.Fields(strings.Trim(quoted, "`"))[1:])
	}
	return lines
}
