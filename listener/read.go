package listener

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"kvorum/protocol"
)

// frame is the raw bytes of one request, without the length prefix. The bytes are charged to the budget until they are no longer in use.
type frame struct {
	bytes  []byte
	at     time.Time     // when the last byte arrived
	unread time.Duration // how long the frame waited before it was read
	charge lease
	// decoded and document are the charges for the memory that decoding may allocate. The goroutine that handles the request acquires them.
	decoded, document lease
	reuse             *Budget // takes bytes back for reuse; nil except for Produce requests
	bare              bool    // bytes is a raw SASL token without a request header
}

// release frees the frame's buffer and budget. It is called after the response is written, or earlier at the handler's request.
func (f *frame) release() {
	if f.bytes == nil {
		return
	}
	if f.reuse != nil {
		f.reuse.putFrame(f.bytes)
	}
	f.bytes = nil
	f.charge.release()
}

// prefix is the size of the length field and the fixed header at the start of a request.
const prefix = 4 + protocol.MinFrame

// readBuffer holds bytes that were read from a connection but not yet consumed. Most requests arrive in a single read. Only the reading goroutine
// uses it.
type readBuffer struct {
	bytes    [1 << 10]byte
	from, to int
	at       time.Time     // time of the latest read
	unread   time.Duration // how long the data had waited before that read
	until    time.Time     // deadline for the next read
}

func (in *readBuffer) rest() []byte { return in.bytes[in.from:in.to] }

// take consumes n bytes. The returned slice is valid until the next read.
func (in *readBuffer) take(n int) []byte {
	taken := in.bytes[in.from : in.from+n]
	in.from += n
	return taken
}

// hasFrame reports whether the buffer holds the whole next frame.
func (in *readBuffer) hasFrame() bool {
	rest := in.rest()
	return len(rest) >= 4 && int64(len(rest)-4) >= int64(int32(binary.BigEndian.Uint32(rest)))
}

// fill reads until the buffer holds at least n bytes.
func (c *conn) fill(n int) error {
	in := &c.in
	if in.to-in.from >= n {
		return nil
	}
	in.from, in.to = 0, copy(in.bytes[:], in.rest())
	got, err := io.ReadAtLeast(c.sock, in.bytes[in.to:], n-in.to)
	in.to += got
	return err
}

// awaitEnd closes the connection when the peer closes it. It also returns if this node closes the connection, or if the peer sends more data, which
// shows that it is still connected.
func (c *conn) awaitEnd() {
	for range 2 { // stopReading may interrupt the first read
		_ = c.sock.SetReadDeadline(time.Time{}) // if the socket is closed, the read reports it
		_, err := c.sock.Read(c.in.bytes[:])
		if err == nil {
			return
		}
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			c.endLogged(ioReason(err, Closed), err)
			return
		}
	}
}

// readFrame reads the next frame. It returns nil if the listener is draining.
func (c *conn) readFrame(ctx context.Context) (*frame, Reason, error) {
	in := &c.in
	if c.isDraining() {
		return nil, 0, nil
	}
	if !in.hasFrame() {
		if why, err := c.receive(); err != nil || in.to == 0 {
			return nil, why, err
		}
		if !in.hasFrame() && !c.readBy(c.frameDeadline(0)) {
			return nil, 0, nil
		}
	}
	if err := c.fill(4); err != nil {
		return c.incompleteFrame(err)
	}
	size := int64(int32(binary.BigEndian.Uint32(in.rest())))
	if c.bare.Load() && !c.awaitTurn(ctx) { // the previous token may have been the last one
		return nil, 0, nil
	}
	if c.bare.Load() {
		return c.readToken(ctx, size)
	}
	if size < protocol.MinFrame {
		return nil, BadRequest, fmt.Errorf("invalid request size of %d bytes", size)
	}
	if err := c.fill(prefix); err != nil {
		return c.incompleteFrame(err)
	}
	head := in.rest()[:prefix]
	if limit := c.frameLimit(head[4:]); size > limit {
		if err := c.detectOtherProtocol(head); err != nil {
			return nil, BadRequest, err
		}
		key := protocol.Key(binary.BigEndian.Uint16(head[4:]))
		return nil, BadRequest, fmt.Errorf("request of %d bytes for %s exceeds the limit of %d", size, key, limit)
	}
	return c.readBody(ctx, size)
}

// receive is called when the next frame is not fully buffered. It waits for the frame's first bytes until the idle timeout. If the listener is
// draining, it returns with an empty buffer.
func (c *conn) receive() (Reason, error) {
	in := &c.in
	// If the previous request was slow, this one may have been waiting in the socket buffer.
	started := time.Now()
	held := max(started.Sub(in.at), in.unread) > queueDelayThreshold
	if in.from == in.to {
		if why, err := c.awaitFirst(); err != nil || in.to == 0 {
			return why, err
		}
	}
	in.at, in.unread = time.Now(), 0
	if held && in.at.Sub(started) < queueDelayThreshold { // otherwise the read blocked, so the data has only just arrived
		in.unread = c.sinceData()
	}
	return 0, nil
}

// readToken reads a raw SASL token, which clients send after SaslHandshake version 0. It has a length prefix but no request header.
func (c *conn) readToken(ctx context.Context, size int64) (*frame, Reason, error) {
	if limit := c.l.cfg.MaxLoginBytes; size < 0 || size > limit {
		return nil, BadRequest, fmt.Errorf("SASL token of %d bytes exceeds the limit of %d", size, limit)
	}
	charge, err := c.l.cfg.Budget.acquire(ctx, c, size)
	if err != nil {
		return nil, 0, nil // the connection was closed
	}
	token := make([]byte, size)
	c.in.take(4)
	if _, err := io.ReadFull(c.sock, token[copy(token, c.in.take(min(len(c.in.rest()), int(size)))):]); err != nil {
		charge.release()
		return c.incompleteFrame(err)
	}
	charge.markReceived()
	return &frame{bytes: token, at: time.Now(), charge: charge, bare: true}, 0, nil
}

// awaitFirst waits for the first bytes of a frame. A connection counts as idle only while it has no request in flight.
func (c *conn) awaitFirst() (Reason, error) {
	in := &c.in
	in.from, in.to = 0, 0
	for first := true; ; first = false {
		deadline, why := c.waitDeadline()
		// An earlier deadline can stay in place, because it is rechecked when it fires. Most requests therefore set no new deadline.
		if keep := first && !in.until.IsZero() && !in.until.After(deadline); !keep && !c.readBy(deadline) {
			return 0, nil
		}
		n, err := c.sock.Read(in.bytes[:])
		if n > 0 || err == nil {
			in.to = n
			return 0, nil
		}
		if c.isDraining() {
			return 0, nil
		}
		if ioReason(err, why) != why {
			return ioReason(err, why), err
		}
		if again, _ := c.waitDeadline(); !again.After(time.Now()) {
			return why, err
		}
	}
}

// waitDeadline returns the time by which the peer must send something, and the close reason if it does not.
func (c *conn) waitDeadline() (time.Time, Reason) {
	if c.principal.Load() == nil {
		return c.opened.Add(c.l.cfg.AuthTimeout), AuthTimedOut
	}
	if c.dispatcher.busy() {
		return time.Now().Add(c.l.cfg.IdleTimeout), Idle
	}
	return c.opened.Add(time.Duration(c.active.Load()) + c.l.cfg.IdleTimeout), Idle
}

// frameDeadline returns the time by which a frame of the given size must have arrived.
func (c *conn) frameDeadline(bytes int64) time.Time {
	deadline := time.Now().Add(c.l.cfg.FrameTimeout + perMiB(bytes))
	if auth := c.opened.Add(c.l.cfg.AuthTimeout); c.principal.Load() == nil && auth.Before(deadline) {
		return auth
	}
	return deadline
}

// readStep is the amount of a large frame that must arrive within FrameTimeout.
const readStep = 1 << 20

// stepDeadline returns the time by which the next readStep of a frame must have arrived. whole is the deadline for the entire frame. It is enforced
// only while other requests may be waiting for the memory, because a slow network alone is not an error.
func (c *conn) stepDeadline(whole time.Time) time.Time {
	if next := c.frameDeadline(0); next.After(whole) && !c.l.cfg.Budget.frames.underPressure() {
		return next
	}
	return whole
}

// perMiB returns the extra time allowed for a large frame.
func perMiB(bytes int64) time.Duration { return time.Duration(bytes>>20) * time.Second }

// incompleteFrame returns the result of readFrame for a frame that was interrupted by err.
func (c *conn) incompleteFrame(err error) (*frame, Reason, error) {
	if c.isDraining() {
		return nil, 0, nil
	}
	why := ioReason(err, SlowFrame)
	if why == SlowFrame && c.principal.Load() == nil {
		why = AuthTimedOut
	}
	return nil, why, err
}

// frameLimit returns the maximum size that is currently accepted for a request with this header.
func (c *conn) frameLimit(header []byte) int64 {
	key, version := binary.BigEndian.Uint16(header), binary.BigEndian.Uint16(header[2:])
	if c.principal.Load() != nil && c.l.cfg.Handlers.Serves(protocol.Key(key), int16(version)) {
		return c.l.cfg.MaxRequestBytes + protocol.Overhead(protocol.Key(key))
	}
	return c.l.cfg.MaxLoginBytes
}

// readBody charges the frame to the budget and reads the rest of it. It does not read ahead if the client has a quota or if half of the budget is in
// use, so that read-ahead frames cannot starve requests that are ready to be handled.
func (c *conn) readBody(ctx context.Context, size int64) (*frame, Reason, error) {
	start := time.Now()
	if !c.dispatcher.hasTurn && (c.limited.Load() || c.l.cfg.Budget.frames.underPressure()) {
		if !c.awaitTurn(ctx) {
			return nil, 0, nil
		}
	}
	waited := time.Since(start)
	charge, err := c.l.cfg.Budget.acquire(ctx, c, size)
	if err != nil {
		return nil, 0, nil // the connection was closed
	}
	f := &frame{at: c.in.at, unread: c.in.unread, charge: charge}
	whole := c.in.hasFrame()
	c.in.take(4)
	begun := c.in.take(min(len(c.in.rest()), int(size)))
	if isProduce(begun) {
		f.reuse = c.l.cfg.Budget
	}
	if f.bytes, err = c.readBytes(begun, int(size)); err != nil {
		charge.release()
		return c.incompleteFrame(err)
	}
	if f.bytes == nil {
		charge.release()
		return nil, 0, nil
	}
	if !whole {
		f.at = time.Now()
		f.unread += waited
	}
	charge.markReceived()
	return f, 0, nil
}

// isProduce reports whether header belongs to a Produce request.
func isProduce(header []byte) bool {
	return protocol.Key(binary.BigEndian.Uint16(header)) == protocol.KeyProduce
}

// readBytes reads the rest of a frame that starts with begun. It returns nil if the listener is draining.
func (c *conn) readBytes(begun []byte, size int) ([]byte, error) {
	produce := isProduce(begun)
	var body []byte
	if produce {
		body = append(c.l.cfg.Budget.getFrame(size), begun...)
	} else {
		body = append(make([]byte, 0, min(size, firstChunk)), begun...)
	}
	if len(body) == size {
		return body, nil
	}
	whole := c.frameDeadline(int64(size))
	for {
		if !c.readBy(c.stepDeadline(whole)) {
			return nil, nil
		}
		n, err := io.ReadFull(c.sock, body[len(body):min(size, cap(body), len(body)+readStep)])
		body = body[:len(body)+n]
		if err != nil {
			return nil, err
		}
		if len(body) == size {
			return body, nil
		}
		if len(body) < cap(body) {
			continue
		}
		old := body
		if body = grow(old, size); produce {
			c.l.cfg.Budget.putFrame(old)
		}
	}
}

// readBy sets the read deadline. It returns false if the listener is draining. Close sets draining before it expires the deadline, so the reader
// observes at least one of the two.
func (c *conn) readBy(deadline time.Time) bool {
	c.in.until = deadline
	_ = c.sock.SetReadDeadline(deadline) // if the socket is closed, the read reports it
	return !c.isDraining()
}

func (c *conn) isDraining() bool {
	select {
	case <-c.l.draining:
		return true
	default:
		return false
	}
}

// stopReading makes the reader return. Requests that were already accepted still get their responses.
func (c *conn) stopReading() {
	_ = c.sock.SetReadDeadline(time.Unix(1, 0))
}
