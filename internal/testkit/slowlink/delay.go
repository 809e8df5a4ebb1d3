package slowlink

import (
	"net"
	"sync/atomic"
	"testing"
	"time"
)

// Window is the number of unacknowledged bytes that a connection of a link with a delay can have in each direction. It is the limit of a TCP send buffer
// in Linux's default net.ipv4.tcp_wmem.
const Window = 4 << 20

// segmentSize is the largest number of bytes that a link with a delay forwards at a time.
const segmentSize = 256 << 10

// NewDelayed starts a proxy that delays each direction by half of roundTrip. A connection carries at most Window bytes per round trip, as a TCP connection
// does. The link has no other limit, no slow start and no packet loss, and SetRate does not affect it.
func NewDelayed(t testing.TB, to string, roundTrip time.Duration) *Link {
	t.Helper()
	return (&Link{to: to, roundTrip: roundTrip}).listen(t)
}

// Downloads returns the number of bytes that each connection of a link with a delay has delivered to its client, in the order of the connections.
func (l *Link) Downloads() (bytes []int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, n := range l.downloads {
		bytes = append(bytes, n.Load())
	}
	return bytes
}

// segment is the result of one read.
type segment struct {
	data []byte
	size int
	// due is when the segment arrives at the receiver, or when its acknowledgment arrives at the sender.
	due time.Time
}

// delay forwards one direction of a connection.
func (l *Link) delay(from, to net.Conn, delivered *atomic.Int64) {
	// The capacities matter only if thousands of tiny segments are in flight. send never has more segments in flight than acks can hold.
	const maxSegments = 4096
	segments, acks := make(chan segment, maxSegments), make(chan segment, maxSegments)
	free := make(chan []byte, Window/segmentSize)
	l.wait.Go(func() {
		defer close(segments)
		l.send(from, segments, acks, free)
	})
	l.wait.Go(func() {
		defer to.Close()
		for s := range segments {
			time.Sleep(time.Until(s.due))
			n, err := to.Write(s.data[:s.size])
			if err != nil {
				from.Close() // This ends send, which needs the remaining acknowledgments until then.
			}
			l.moved.Add(int64(n))
			delivered.Add(int64(n))
			acks <- segment{size: s.size, due: time.Now().Add(l.roundTrip / 2)}
			if len(s.data) == segmentSize && len(free) < cap(free) {
				free <- s.data
			}
		}
	})
}

// send reads segments while the window has space, until the connection fails.
func (l *Link) send(from net.Conn, segments chan<- segment, acks <-chan segment, free <-chan []byte) {
	var bytes, count int // in flight
	buffer := make([]byte, segmentSize)
	for {
		for bytes+segmentSize > Window || count == cap(acks) {
			ack := <-acks
			time.Sleep(time.Until(ack.due))
			bytes, count = bytes-ack.size, count-1
		}
		n, err := from.Read(buffer)
		if err != nil {
			return
		}
		s := segment{size: n, due: time.Now().Add(l.roundTrip / 2)}
		switch {
		case n < segmentSize/4: // A small segment must not hold on to a large buffer.
			s.data = append(s.data, buffer[:n]...)
		case len(free) > 0:
			s.data, buffer = buffer, <-free
		default:
			s.data, buffer = buffer, make([]byte, segmentSize)
		}
		bytes, count = bytes+n, count+1
		segments <- s
	}
}
