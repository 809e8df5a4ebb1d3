package listener

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"sync/atomic"
	"time"

	"kvorum/protocol"
)

// handle executes the step for one request.
func (p *pipeline) handle(ctx context.Context, r *Request, leases *atomic.Int32) (Response, error) {
	i := int(number(r))
	s := &p.steps[i]
	p.begin(i, r.exchange.conn.isDraining() || ctx.Err() != nil)
	time.Sleep(s.work)
	if s.lets > 0 {
		r.AllowPipelining(func(next *Request) bool { return s.allowsStart(int(number(next))) })
	}
	if s.watches {
		select {
		case <-ctx.Done():
		case <-time.After(s.wait):
		}
	} else {
		time.Sleep(s.wait)
	}
	r.Throttle(s.throttle)
	p.end(i)
	switch s.result {
	case isSilent:
		return NoReply(), nil
	case fails:
		return Response{}, errPlanned
	case repliesRaw:
		leases.Add(1)
		return RawReply(&protocol.Body{Bytes: make([]byte, 2*readAhead)}, func() { leases.Add(-1) }), nil
	}
	return Reply(r.Response()), nil
}

func (s *step) allowsStart(next int) bool { return s.lets > 0 && next%s.lets != 0 }

// begin checks that request i is allowed to start. Throttling is not enforced if the connection is about to close.
func (p *pipeline) begin(i int, ending bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if i != p.begun {
		p.t.Errorf("%s: request %d started, want %d", p.name, i, p.begun)
	}
	for earlier := range p.running {
		if !p.steps[earlier].allowsStart(i) || p.limited {
			p.t.Errorf("%s: request %d started while %d is in flight and does not allow it", p.name, i, earlier)
		}
	}
	if len(p.running) >= maxInFlight {
		p.t.Errorf("%s: request %d started with %d already in flight", p.name, i, len(p.running))
	}
	if early := time.Until(p.quiet); early > 0 && !ending {
		p.t.Errorf("%s: request %d started %v before the end of the throttle time", p.name, i, early)
	}
	p.begun++
	p.running[i] = true
}

func (p *pipeline) end(i int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.running, i)
	if s := &p.steps[i]; s.lets == 0 && s.throttle > 0 {
		p.quiet = time.Now().Add(s.throttle)
	}
}

// write sends all requests, in chunks that are not aligned with request boundaries.
func (p *pipeline) write(conn net.Conn) {
	var all []byte
	for i := range p.steps {
		r := heartbeat(int32(i))
		r.OfflineLogDirs = make([][16]byte, p.steps[i].padding/16)
		all = protocol.AppendRequest(all, int32(i), &p.name, r)
	}
	for len(all) > 0 {
		n := min(len(all), p.piece())
		if _, err := conn.Write(all[:n]); err != nil {
			return // the connection is closed
		}
		all = all[n:]
		time.Sleep(p.pause())
	}
}

// read receives the responses and checks their order, until the client disconnects or the connection is closed.
func (p *pipeline) read(conn net.Conn) {
	defer conn.Close()
	last := -1
	for p.answered != p.leave && last < len(p.steps)-1 {
		time.Sleep(p.pause())
		var head [8]byte
		if _, err := io.ReadFull(conn, head[:]); err != nil {
			return
		}
		if _, err := io.CopyN(io.Discard, conn, int64(binary.BigEndian.Uint32(head[:]))-4); err != nil {
			return
		}
		next := last + 1
		for next < len(p.steps) && p.steps[next].result == isSilent {
			next++
		}
		if got := int(binary.BigEndian.Uint32(head[4:])); got != next {
			p.t.Errorf("%s: got the response to request %d, want %d", p.name, got, next)
		}
		last = next
		p.answered++
	}
}

// check verifies at the end of the run that no request or response was lost.
func (p *pipeline) check(drained, dropped bool) {
	if len(p.running) > 0 {
		p.t.Errorf("%s: %d requests are still in flight", p.name, len(p.running))
	}
	if p.answered == p.leave || dropped {
		return
	}
	want, failed := 0, false
	for _, s := range p.steps[:p.begun] {
		if s.result == fails {
			failed = true
			break
		}
		if s.result != isSilent {
			want++
		}
	}
	if p.answered != want {
		p.t.Errorf("%s: got %d responses to %d started requests, want %d", p.name, p.answered, p.begun, want)
	}
	if !drained && !failed && p.begun != len(p.steps) {
		p.t.Errorf("%s: only %d of %d requests started", p.name, p.begun, len(p.steps))
	}
}
