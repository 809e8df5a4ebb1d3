package listener

import (
	"errors"
	"testing"
)

// TestLargeTransfersAvoidRawSyscalls checks the size limit for raw system calls. A large raw transfer would stall the garbage collector, and with it
// every goroutine, for milliseconds.
func TestLargeTransfersAvoidRawSyscalls(t *testing.T) {
	near, far := socketPair(t)
	sock := near.(*socket)
	much := make([]byte, 1<<20)
	if n := sock.writeNow(much); n > maxRawTransfer {
		t.Errorf("one raw call wrote %d bytes", n)
	}
	sent := make(chan error, 1)
	go func() {
		_, err := far.Write(make([]byte, len(much)))
		sent <- err
	}()
	for left := much; len(left) > 0; {
		n, err := sock.Read(left)
		if err != nil {
			t.Fatal(err)
		}
		if left = left[n:]; sock.in.n > maxRawTransfer {
			t.Fatalf("one raw call read %d bytes", sock.in.n)
		}
	}
	if err := <-sent; err != nil {
		t.Error(err)
	}
}

// TestSocketOrdersMemoryAccesses shares a variable between two goroutines that synchronize only through the connection. The race detector fails the
// test unless the raw system calls report that ordering.
func TestSocketOrdersMemoryAccesses(t *testing.T) {
	near, far := socketPair(t)
	shared, done := 0, make(chan error, 1)
	go func() {
		_, readErr := far.Read(make([]byte, 1))
		shared++
		_, writeErr := far.Write([]byte{2})
		done <- errors.Join(readErr, writeErr)
	}()
	shared++
	if n := near.(*socket).writeNow([]byte{1}); n != 1 {
		t.Fatalf("wrote %d bytes, want 1", n)
	}
	if _, err := near.Read(make([]byte, 1)); err != nil || shared != 2 {
		t.Errorf("after the response: %d increments, %v; want 2", shared, err)
	}
	if err := <-done; err != nil {
		t.Error(err)
	}
}
