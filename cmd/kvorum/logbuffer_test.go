package main_test

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"kvorum/cmd/kvorum/internal/logbuffer"
)

// These are the values that package logbuffer must use.
const (
	maxBytes     = 1 << 20
	writeTimeout = 50 * time.Millisecond
)

// frozenFile blocks writes until thawed is closed.
type frozenFile struct {
	thawed  chan struct{}
	written bytes.Buffer
}

func (f *frozenFile) Write(p []byte) (int, error) {
	<-f.thawed
	return f.written.Write(p)
}

func TestBlockedDestinationDelaysOneLine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &frozenFile{thawed: make(chan struct{})}
		w := logbuffer.New(f, func(lines int) { fmt.Fprintln(f, "dropped", lines) })
		defer w.Close()
		line, start := strings.Repeat("x", 1023)+"\n", time.Now()
		retained := 1 + maxBytes/len(line)
		for range retained + 7 {
			fmt.Fprint(w, line)
		}
		if waited := time.Since(start); waited != writeTimeout {
			t.Errorf("writes took %v, want %v", waited, writeTimeout)
		}
		close(f.thawed)
		synctest.Wait()
		fmt.Fprintln(w, "synchronous again")
		if got := strings.TrimPrefix(f.written.String(), strings.Repeat(line, retained)); got != "dropped 7\nsynchronous again\n" {
			t.Errorf("got %.100q after the retained lines", got)
		}
	})
}

func TestCloseWaitsForQueuedLinesUntilTimeout(t *testing.T) {
	for stall, want := range map[time.Duration]string{time.Second: "ab", time.Hour: ""} {
		synctest.Test(t, func(t *testing.T) {
			f := &frozenFile{thawed: make(chan struct{})}
			w := logbuffer.New(f, nil)
			thaw := time.AfterFunc(stall, func() { close(f.thawed) })
			fmt.Fprint(w, "a")
			fmt.Fprint(w, "b")
			w.Close()
			if got := f.written.String(); got != want {
				t.Errorf("stall of %v: got %q, want %q", stall, got, want)
			}
			if thaw.Stop() {
				close(f.thawed)
			}
		})
	}
}
