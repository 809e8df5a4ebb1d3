package zookeeper

import (
	"fmt"
	"os"
	"strings"
	"sync"
	"time"
)

// screen is the display of the demo. It prints the narration, followed by a live status. On a terminal it redraws the status continuously; otherwise
// it prints the status periodically.
type screen struct {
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

func newScreen(to *os.File, live func() [][2]string) *screen {
	info, err := to.Stat()
	s := &screen{live: live, began: time.Now(), stop: make(chan struct{}), done: make(chan struct{}), to: to}
	s.tty = err == nil && info.Mode()&os.ModeCharDevice != 0 && os.Getenv("NO_COLOR") == "" && os.Getenv("TERM") != "dumb"
	go s.run()
	return s
}

func (s *screen) run() {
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

// close stops the updates and leaves the output on the screen.
func (s *screen) close() {
	close(s.stop)
	<-s.done
}

// phase prints the heading and description of a new phase.
func (s *screen) phase(name, what string) {
	s.printLine("")
	s.printLine(s.bold(fmt.Sprintf("%s  %s", s.clock(), name)))
	for line := range strings.Lines(what) {
		s.printLine("       " + strings.TrimRight(line, "\n"))
	}
}

// step prints a completed step.
func (s *screen) step(format string, args ...any) {
	s.printLine("     • " + fmt.Sprintf(format, args...))
}

func (s *screen) clock() string {
	d := time.Since(s.began).Round(time.Second)
	return fmt.Sprintf("%02d:%02d", int(d.Minutes()), int(d.Seconds())%60)
}

func (s *screen) bold(text string) string {
	if !s.tty {
		return text
	}
	return "\x1b[1m" + text + "\x1b[0m"
}

// printLine prints a permanent line above the status.
func (s *screen) printLine(text string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.clear()
	fmt.Fprintln(s.to, text)
}

// clear erases the status. The caller must hold mu.
func (s *screen) clear() {
	if s.drawn > 0 {
		fmt.Fprintf(s.to, "\x1b[%dA\x1b[J", s.drawn)
		s.drawn = 0
	}
}

// draw prints the status.
func (s *screen) draw() {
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
