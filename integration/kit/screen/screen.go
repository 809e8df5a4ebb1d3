// Package screen is the display of the demos.
package screen

import (
	"fmt"
	"os"
	"strings"
	"sync"
	"time"
)

// Screen prints the narration of a demo, followed by a live status. On a terminal it redraws the status continuously; otherwise
// it prints the status periodically.
type Screen struct {
	live  func() [][2]string // returns the status rows as pairs of label and text
	began time.Time
	stop  chan struct{}
	done  chan struct{}

	mu    sync.Mutex
	to    *os.File
	tty   bool
	drawn int // number of status lines currently on the screen
}

const (
	// redraw is the status update interval on a terminal, and reprint is the interval for other outputs.
	redraw, reprint = 300 * time.Millisecond, 10 * time.Second
)

// New starts a display. It calls live from another goroutine until Close returns.
func New(to *os.File, live func() [][2]string) *Screen {
	info, err := to.Stat()
	s := &Screen{live: live, began: time.Now(), stop: make(chan struct{}), done: make(chan struct{}), to: to}
	s.tty = err == nil && info.Mode()&os.ModeCharDevice != 0 && os.Getenv("NO_COLOR") == "" && os.Getenv("TERM") != "dumb"
	go s.run()
	return s
}

func (s *Screen) run() {
	defer close(s.done)
	every := reprint
	if s.tty {
		every = redraw
	}
	for tick := time.NewTicker(every); ; {
		select {
		case <-tick.C:
			s.draw()
		case <-s.stop:
			tick.Stop()
			return
		}
	}
}

// Close stops the updates and leaves the output on the screen.
func (s *Screen) Close() {
	close(s.stop)
	<-s.done
}

// Phase prints the heading and description of a new phase.
func (s *Screen) Phase(name, what string) {
	s.PrintLine("")
	s.PrintLine(s.bold(fmt.Sprintf("%s  %s", s.clock(), name)))
	for line := range strings.Lines(what) {
		s.PrintLine("       " + strings.TrimRight(line, "\n"))
	}
}

// Step prints a completed step.
func (s *Screen) Step(format string, args ...any) {
	s.PrintLine("     • " + fmt.Sprintf(format, args...))
}

func (s *Screen) clock() string {
	d := time.Since(s.began).Round(time.Second)
	return fmt.Sprintf("%02d:%02d", int(d.Minutes()), int(d.Seconds())%60)
}

func (s *Screen) bold(text string) string {
	if !s.tty {
		return text
	}
	return "\x1b[1m" + text + "\x1b[0m"
}

// PrintLine prints a permanent line above the status.
func (s *Screen) PrintLine(text string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.clear()
	fmt.Fprintln(s.to, text)
}

// clear erases the status. The caller must hold mu.
func (s *Screen) clear() {
	if s.drawn > 0 {
		fmt.Fprintf(s.to, "\x1b[%dA\x1b[J", s.drawn)
		s.drawn = 0
	}
}

// draw prints the status.
func (s *Screen) draw() {
	rows := s.live() // sends requests, so it must not hold mu
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.tty {
		var all []string
		for _, r := range rows {
			all = append(all, r[0]+": "+r[1])
		}
		fmt.Fprintf(s.to, "       [%s] %s\n", s.clock(), strings.Join(all, " | "))
		return
	}
	s.clear()
	fmt.Fprintln(s.to)
	for _, r := range rows {
		fmt.Fprintf(s.to, "  \x1b[36m%-10s\x1b[0m %.110s\n", r[0], r[1]) // a longer line would wrap and not be erased
	}
	s.drawn = len(rows) + 1
}
