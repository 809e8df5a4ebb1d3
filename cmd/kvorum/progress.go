package main

import (
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"
)

// progress reports the progress of a long operation on stderr. It prints nothing for the first two seconds. After that, it overwrites one line on a
// terminal. If stderr is not a terminal, it prints a line every ten seconds and a final line when the operation ends.
type progress struct {
	to       io.Writer
	terminal bool
	width    func() int // terminal width in columns, or 0 if unknown
	next     time.Time
	shown    bool
	// format and args are the latest update that has not been printed.
	format string
	args   []any
}

func newProgress(cmd *cobra.Command) *progress {
	to := cmd.ErrOrStderr()
	return &progress{to: to, terminal: isTerminal(to), width: func() int { return columnsOf(to) }, next: time.Now().Add(2 * time.Second)}
}

// update prints a progress line, unless it is too soon after the previous one.
func (p *progress) update(format string, args ...any) {
	now := time.Now()
	if now.Before(p.next) {
		p.format, p.args = format, args
		return
	}
	p.format = ""
	if p.terminal {
		p.next = now.Add(200 * time.Millisecond)
		fprintf(p.to, "\r\x1b[K%s", truncateToWidth(string(preformat(format, args...)), p.width()))
	} else {
		p.next = now.Add(10 * time.Second)
		fprintf(p.to, format+"\n", args...)
	}
	p.shown = true
}

// progressClearingWriter is a writer that clears the progress line from the terminal before each write.
type progressClearingWriter struct {
	progress *progress
	io.Writer
}

func (h *progressClearingWriter) Write(b []byte) (int, error) {
	if h.progress.shown && h.progress.terminal {
		fprintf(h.progress.to, "\r\x1b[K")
	}
	return h.Writer.Write(b)
}

// end clears the progress line on a terminal, or otherwise prints the final state.
func (p *progress) end() {
	switch {
	case !p.shown:
	case p.terminal:
		fprintf(p.to, "\r\x1b[K")
	case p.format != "":
		fprintf(p.to, p.format+"\n", p.args...)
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

// isTerminal reports whether w is a terminal.
func isTerminal(w any) bool {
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
