// Package logbuffer sits between a server's logger and standard error, so that a log file on a stalled disk, or a pipe that is not being read, cannot
// block the goroutines that log.
package logbuffer

import (
	"fmt"
	"io"
	"sync"
	"time"
)

const (
	// writeTimeout is how long Write waits for the destination. It is far below every failure detection timeout.
	writeTimeout = 50 * time.Millisecond
	// closeTimeout is how long a blocked destination can delay the exit of the process.
	closeTimeout = 10 * time.Second
	// stallTimeout is how long a write may block before Failure reports it.
	stallTimeout = 5 * time.Second
	// retryInterval is the pause after a failed write.
	retryInterval = time.Second
	// maxBytes is the size of the queue at which lines are dropped. It holds about 5,000 lines.
	maxBytes = 1 << 20
)

// Writer is synchronous while its destination is healthy, so a crash loses no line that Write has returned from. After one write exceeds writeTimeout,
// lines are queued without waiting until the destination has caught up. It is safe for concurrent use.
type Writer struct {
	to            io.Writer
	reportDropped func(lines int)
	wake          chan struct{} // capacity 1
	stop, stopped chan struct{}

	mu      sync.Mutex // never held during I/O
	queue   []byte
	dropped int           // lines that were dropped after the lines in queue
	drained chan struct{} // closed when everything has been written; nil if nothing is outstanding
	behind  bool          // Write does not wait
	writing time.Time     // the start of the write in progress, or zero
	failure error         // the result of the latest write
}

// New returns a Writer, which the caller must close. reportDropped is called at the position of the gap in the output, and must write directly to
// the destination.
func New(to io.Writer, reportDropped func(lines int)) *Writer {
	w := &Writer{to: to, reportDropped: reportDropped, wake: make(chan struct{}, 1), stop: make(chan struct{}), stopped: make(chan struct{})}
	go w.run()
	return w
}

// Write writes, queues or drops one line. It never fails.
func (w *Writer) Write(line []byte) (int, error) {
	drained, wait := w.enqueue(line)
	if !wait {
		return len(line), nil
	}
	select {
	case <-drained:
	case <-time.After(writeTimeout):
		w.mu.Lock()
		if w.drained == drained {
			w.behind = true
		}
		w.mu.Unlock()
	}
	return len(line), nil
}

func (w *Writer) enqueue(line []byte) (drained chan struct{}, wait bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.queue) >= maxBytes {
		w.dropped++
		return nil, false
	}
	w.queue = append(w.queue, line...)
	if w.drained == nil {
		w.drained = make(chan struct{})
		select {
		case w.wake <- struct{}{}:
		default:
		}
	}
	return w.drained, !w.behind
}

func (w *Writer) run() {
	defer close(w.stopped)
	for stopping := false; !stopping; {
		select {
		case <-w.wake:
		case <-w.stop:
			stopping = true
		}
		for lines, dropped := w.dequeue(); len(lines) > 0; lines, dropped = w.dequeue() {
			w.deliver(lines)
			if dropped > 0 {
				w.reportDropped(dropped)
			}
		}
	}
}

// deliver retries until the destination has accepted the lines or the Writer is closed. A full disk thus has the same effect as a blocked pipe.
func (w *Writer) deliver(lines []byte) {
	for {
		w.mu.Lock()
		w.writing = time.Now()
		w.mu.Unlock()
		n, err := w.to.Write(lines)
		w.mu.Lock()
		w.writing, w.failure = time.Time{}, err
		w.mu.Unlock()
		if lines = lines[n:]; err == nil {
			return
		}
		select {
		case <-w.stop:
			return
		case <-time.After(retryInterval):
		}
	}
}

// Failure returns the reason that the destination does not accept lines, or nil.
func (w *Writer) Failure() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.writing.IsZero() && time.Since(w.writing) > stallTimeout {
		return fmt.Errorf("a write has not completed within %v", stallTimeout)
	}
	return w.failure
}

// dequeue empties the queue. If it is already empty, the destination has caught up.
func (w *Writer) dequeue() (lines []byte, dropped int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	lines, dropped, w.queue, w.dropped = w.queue, w.dropped, nil, 0
	if len(lines) == 0 && w.drained != nil {
		close(w.drained)
		w.drained, w.behind = nil, false
	}
	return lines, dropped
}

// Close writes the queued lines. A blocked write cannot be interrupted, so after closeTimeout Close leaves it to end with the process.
func (w *Writer) Close() {
	close(w.stop)
	select {
	case <-w.stopped:
	case <-time.After(closeTimeout):
	}
}
