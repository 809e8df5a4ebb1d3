package link

import (
	"net"
	"testing"
	"testing/synctest"
	"time"
)

// pausingConn simulates a process that pauses once, right after it sets a deadline.
type pausingConn struct {
	net.Conn
	pause time.Duration
}

func (p *pausingConn) after(err error) error {
	time.Sleep(p.pause)
	p.pause = 0
	return err
}

func (p *pausingConn) CloseWrite() error                 { return nil }
func (p *pausingConn) SetReadDeadline(t time.Time) error { return p.after(p.Conn.SetReadDeadline(t)) }

// TestOwnPauseIsNotPeerHang checks that a node does not mistake its own pause for a hang of a broker that responds immediately.
func TestOwnPauseIsNotPeerHang(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		defer near.Close()
		go func() {
			_, _ = far.Write([]byte{0})
		}()
		if !Responds(&pausingConn{near, time.Minute}, time.Second) {
			t.Error("a broker that responded immediately was reported as hanging")
		}
	})
}
