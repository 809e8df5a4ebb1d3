package cli

import (
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/term"

	"kvorum/cmd/kvorum/internal/env"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/internal/textfile"
)

// ReadSecret resolves the value of a sensitive option from file:PATH or env:NAME, or prompts for it if the value is empty. It accepts a literal value
// with a warning, because every user of the machine can see it in the process list.
func ReadSecret(vars env.Vars, stderr io.Writer, option, value string) (string, error) {
	if path, ok := strings.CutPrefix(value, "file:"); ok {
		content, err := textfile.ReadProperties(path)
		return strings.TrimRight(content, "\r\n"), err
	}
	if variable, ok := strings.CutPrefix(value, "env:"); ok {
		content, set := vars.Lookup(variable)
		if !set {
			return "", fmt.Errorf("%s=env:%s: environment variable is not set", option, variable)
		}
		return content, nil
	}
	if value != "" {
		output.Fprintf(stderr, "warning: other users of this machine can see the secret in the process list; use %s=file:PATH or %s=env:NAME\n", option, option)
		return value, nil
	}
	return PromptSecret(stderr, option, "password")
}

// PromptSecret prompts on the terminal for the value of an omitted option, without echoing it.
func PromptSecret(stderr io.Writer, option, what string) (string, error) {
	input := int(os.Stdin.Fd())
	if !term.IsTerminal(input) {
		return "", exit.UsageError(fmt.Sprintf("cannot prompt for %s without a terminal: use %s=file:PATH or %s=env:NAME", option, option, option))
	}
	output.Fprintf(stderr, "%s: ", what)
	text, err := term.ReadPassword(input)
	output.Fprintln(stderr)
	return string(text), err
}
