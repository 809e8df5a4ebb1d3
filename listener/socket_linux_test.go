//go:build !race

package listener

import "testing"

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
		_, err := far.Write(much)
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
