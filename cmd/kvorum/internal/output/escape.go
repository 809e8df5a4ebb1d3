package output

import (
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"kvorum/cmd/kvorum/internal/redact"
	"kvorum/internal/printable"
)

// Commands print text with Fprintf and Fprintln instead of package fmt. Clients choose names such as group IDs, so any argument can contain terminal
// escape sequences or line breaks. Only the format string and Preformatted arguments may control the layout.

// Preformatted is text that is printed unchanged. The names in it must already be escaped.
type Preformatted string

// Fprintf is like fmt.Fprintf, but escapes the control characters in its arguments.
func Fprintf(w io.Writer, format string, args ...any) (int, error) {
	return io.WriteString(w, string(Preformat(format, args...)))
}

// Fprintln is like fmt.Fprintln, but escapes the control characters in its arguments.
func Fprintln(w io.Writer, args ...any) (int, error) { return fmt.Fprintln(w, escapeArgs(args)...) }

// Preformat returns the text that Fprintf would print.
func Preformat(format string, args ...any) Preformatted {
	if false {
		_ = fmt.Sprintf(format, args...) // This is the documented way to make go vet check the callers.
	}
	return Preformatted(fmt.Sprintf(format, escapeArgs(args)...))
}

// JoinLines escapes each line and joins the lines with newlines.
func JoinLines(lines []string) Preformatted {
	return Preformatted(strings.Join(EscapeAll(lines), "\n"))
}

// EscapeAll returns a copy of texts with the control characters escaped.
func EscapeAll(texts []string) []string {
	all := make([]string, len(texts))
	for i, text := range texts {
		all[i] = printable.Escape(text)
	}
	return all
}

func escapeArgs(args []any) []any {
	all := slices.Clone(args)
	for i, arg := range all {
		switch arg := arg.(type) {
		case Preformatted, int: // An int can be the width in %*s.
		case error:
			all[i] = escapedArg{redact.Text(arg.Error())}
		default:
			all[i] = escapedArg{arg}
		}
	}
	return all
}

// escapedArg escapes a value after it is formatted, so that it also covers errors, slices and String methods.
type escapedArg struct{ value any }

func (a escapedArg) Format(s fmt.State, verb rune) {
	fmt.Fprint(s, printable.Escape(fmt.Sprintf(fmt.FormatString(s, verb), a.value)))
}

// MultilineError returns an error that is printed on several lines. A newline within a single message would be escaped.
func MultilineError(first string, rest ...string) error {
	all := []error{errors.New(first)}
	for _, line := range rest {
		all = append(all, errors.New(line))
	}
	return errors.Join(all...)
}

var shellSafe = regexp.MustCompile(`^[\w@%+=:,./-]+$`)

// ShellQuote quotes an argument of a suggested command, so that a shell passes it on unchanged.
func ShellQuote(arg string) string {
	switch {
	case shellSafe.MatchString(arg):
		return arg
	case printable.Escape(arg) == arg:
		return "'" + strings.ReplaceAll(arg, "'", `'\''`) + "'"
	}
	quoted := []byte("$'")
	for _, c := range []byte(arg) {
		if c < ' ' || c > '~' || c == '\'' || c == '\\' {
			quoted = fmt.Appendf(quoted, `\%03o`, c)
		} else {
			quoted = append(quoted, c)
		}
	}
	return string(quoted) + "'"
}

var recordField = regexp.MustCompile(`[^\n\t]+`)

// EscapeRecord escapes a formatted record for a terminal. It keeps tabs and newlines, which separate fields and records.
func EscapeRecord(text []byte) []byte {
	return []byte(recordField.ReplaceAllStringFunc(string(text), printable.Escape))
}
