package main_test

import (
	"errors"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"kvorum/cmd/kvorum/internal/logbuffer"
)

// stallTimeout is the value that package logbuffer must use.
const stallTimeout = 5 * time.Second

// scriptedFile completes each write with the next result. A failed write is partial.
type scriptedFile struct {
	results chan error
	content []byte
}

func (f *scriptedFile) Write(p []byte) (int, error) {
	err := <-f.results
	if err != nil {
		p = p[:1]
	}
	f.content = append(f.content, p...)
	return len(p), err
}

func TestFailureIsReportedUntilTheLinesAreWritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		file := &scriptedFile{results: make(chan error)}
		w := logbuffer.New(file, nil)
		_, _ = w.Write([]byte("line\n"))
		if time.Sleep(stallTimeout); w.Failure() == nil {
			t.Error("a blocked write is not reported")
		}
		file.results <- syscall.ENOSPC
		if synctest.Wait(); !errors.Is(w.Failure(), syscall.ENOSPC) {
			t.Errorf("full disk: got %v", w.Failure())
		}
		file.results <- nil
		if w.Close(); w.Failure() != nil || string(file.content) != "line\n" {
			t.Errorf("after the recovery: got %v and %q", w.Failure(), file.content)
		}
	})
}
