//go:build processes

package security

import (
	"bytes"
	"io"
	"net"
	"sync"
	"testing"
)

// sniffer is a TCP proxy that searches the traffic of nodes and clients for secrets.
type sniffer struct {
	secrets []string // strings that must not appear in the traffic
	wait    sync.WaitGroup

	mu        sync.Mutex
	found     map[string]bool // secrets found so far
	forwarded int64           // number of bytes forwarded
	open      []io.Closer
	closed    bool
}

func newSniffer(t *testing.T, secrets ...string) *sniffer {
	w := &sniffer{secrets: secrets, found: map[string]bool{}}
	t.Cleanup(w.close)
	return w
}

// forward proxies connections from the address from to the address to, which need not be listening yet.
func (w *sniffer) forward(t *testing.T, from, to string) {
	t.Helper()
	l, err := net.Listen("tcp", from)
	if err != nil {
		t.Fatal(err)
	}
	w.track(l)
	w.wait.Go(func() {
		for {
			near, err := l.Accept()
			if err != nil {
				return
			}
			far, err := net.Dial("tcp", to)
			if err != nil {
				near.Close()
				continue
			}
			w.track(near, far)
			w.wait.Go(func() { w.relay(near, far) })
			w.wait.Go(func() { w.relay(far, near) })
		}
	})
}

// track registers listeners and connections for closing. If the sniffer is already closed, it closes them immediately.
func (w *sniffer) track(opened ...io.Closer) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.open = append(w.open, opened...)
	if w.closed {
		for _, o := range opened {
			o.Close()
		}
	}
}

// relay copies and inspects one direction of a connection.
func (w *sniffer) relay(from, to net.Conn) {
	defer from.Close()
	defer to.Close()
	longest := 0
	for _, s := range w.secrets {
		longest = max(longest, len(s))
	}
	var before []byte // tail of the previous read, in case a secret spans two reads
	buf := make([]byte, 64<<10)
	for {
		n, err := from.Read(buf)
		text := append(before, buf[:n]...)
		w.read(text, n)
		before = bytes.Clone(text[max(0, len(text)-longest):])
		if n > 0 {
			if _, err := to.Write(buf[:n]); err != nil {
				return
			}
		}
		if err != nil {
			return
		}
	}
}

func (w *sniffer) read(text []byte, fresh int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.forwarded += int64(fresh)
	for _, s := range w.secrets {
		if bytes.Contains(text, []byte(s)) {
			w.found[s] = true
		}
	}
}

// has reports whether secret appeared in the traffic, and returns the number of bytes forwarded.
func (w *sniffer) has(secret string) (found bool, forwarded int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.found[secret], w.forwarded
}

func (w *sniffer) close() {
	w.mu.Lock()
	w.closed = true
	for _, o := range w.open {
		o.Close()
	}
	w.mu.Unlock()
	w.wait.Wait()
}
