package output

import (
	"io"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"
)

// Progress reports the progress of a long operation on stderr. It prints nothing for the first two seconds. After that, it overwrites one line on a
// terminal. If stderr is not a terminal, it prints a line every ten seconds and a final line when the operation ends.
type Progress struct {
	to       io.Writer
	Terminal bool
	width    func() int // terminal width in columns, or 0 if unknown
	next     time.Time
	shown    bool
	// format and args are the latest update that has not been printed.
	format string
	args   []any
}

// NewProgress returns a Progress that writes to the standard error of cmd. The caller must call End.
func NewProgress(cmd *cobra.Command) *Progress {
	to := cmd.ErrOrStderr()
	return &Progress{to: to, Terminal: IsTerminal(to), width: func() int { return columnsOf(to) }, next: time.Now().Add(2 * time.Second)}
}

// Update prints a progress line, unless it is too soon after the previous one.
func (p *Progress) Update(format string, args ...any) {
	now := time.Now()
	if now.Before(p.next) {
		p.format, p.args = format, args
		return
	}
	p.format = ""
	if p.Terminal {
		p.next = now.Add(200 * time.Millisecond)
		Fprintf(p.to, "\r\x1b[K%s", truncateToWidth(string(Preformat(format, args...)), p.width()))
	} else {
		p.next = now.Add(10 * time.Second)
		Fprintf(p.to, format+"\n", args...)
	}
	p.shown = true
}

// Clearing returns a writer that clears the progress line from the terminal before each write to w.
func (p *Progress) Clearing(w io.Writer) io.Writer { return &clearingWriter{p, w} }

type clearingWriter struct {
	progress *Progress
	io.Writer
}

func (h *clearingWriter) Write(b []byte) (int, error) {
	if h.progress.shown && h.progress.Terminal {
		Fprintf(h.progress.to, "\r\x1b[K")
	}
	return h.Writer.Write(b)
}

// End clears the progress line on a terminal, or otherwise prints the final state.
func (p *Progress) End() {
	switch {
	case !p.shown:
	case p.Terminal:
		Fprintf(p.to, "\r\x1b[K")
	case p.format != "":
		Fprintf(p.to, p.format+"\n", p.args...)
	}
}

// truncateToWidth truncates a line to the terminal's width, because a wrapped line cannot be overwritten.
func truncateToWidth(line string, width int) string {
	runes := []rune(line)
	if width <= 1 || len(runes) < width {
		return line
	}
	return string(runes[:width-2]) + "…"
}

// IsTerminal reports whether w is a terminal.
func IsTerminal(w any) bool {
	f, ok := w.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

func columnsOf(w any) int {
	f, ok := w.(*os.File)
	if !ok {
		return 0
	}
	width, _, err := term.GetSize(int(f.Fd()))
	if err != nil {
		return 0
	}
	return width
}

// ProgressBar returns a progress bar that is 20 characters wide.
func ProgressBar[N int | int64](done, of N) string {
	n := int(20 * done / max(of, 1))
	return "[" + strings.Repeat("#", n) + strings.Repeat(".", 20-n) + "]"
}
