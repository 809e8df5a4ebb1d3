package records

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/internal/brokererror"
)

// produceErrors records why brokers rejected records. franz-go retries after a retriable error, such as a full disk or too few in-sync replicas, and does
// not report that error.
type produceErrors struct {
	mu   sync.Mutex
	last error // nil until a record is rejected
	// explained holds, for each error code, the last error that had a message. franz-go reports only the code.
	explained map[error]error
}

// withMessage adds the broker's message to an error that franz-go reported, if the broker sent one.
func (r *produceErrors) withMessage(err error) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if code, ok := errors.AsType[*kerr.Error](err); ok && r.explained[code] != nil {
		return r.explained[code]
	}
	return err
}

func (r *produceErrors) why() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.last
}

type dialFunc func(ctx context.Context, network, address string) (net.Conn, error)

// dialer wraps dial so that its connections inspect Produce responses. With acks=none there are no responses to inspect.
func (r *produceErrors) dialer(acks string, dial dialFunc) dialFunc {
	if acks == "none" {
		return dial
	}
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return &inspectingConn{Conn: conn, produceErrors: r, versions: map[uint32]int16{}}, nil
	}
}

// note records the first error in a response.
func (r *produceErrors) note(resp *kmsg.ProduceResponse) {
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			err := kerr.ErrorForCode(p.ErrorCode)
			if err == nil {
				continue
			}
			r.mu.Lock()
			if code := err; p.ErrorMessage != nil {
				if r.explained == nil {
					r.explained = map[error]error{}
				}
				err = brokererror.WithMessage(code, *p.ErrorMessage)
				r.explained[code] = err
			}
			r.last = fmt.Errorf("partition %d: %w", p.Partition, err)
			r.mu.Unlock()
			return
		}
	}
}

// inspectingConn is a connection that inspects Produce responses as the client reads them. It relies on franz-go writing each request in a single Write.
type inspectingConn struct {
	net.Conn
	produceErrors *produceErrors

	mu       sync.Mutex
	versions map[uint32]int16 // version of each in-flight Produce request, by correlation ID

	head    []byte // size and correlation ID of the current response
	body    []byte // the part of the current Produce response received so far
	rest    int    // remaining bytes of the current response
	version int16  // version of the current response, or -1 if it is not a Produce response
}

// responseHeaderSize is the length of a response's size and correlation ID.
const responseHeaderSize = 8

func (c *inspectingConn) Write(request []byte) (int, error) {
	if len(request) >= 12 && binary.BigEndian.Uint16(request[4:]) == uint16(kmsg.Produce) {
		c.mu.Lock()
		c.versions[binary.BigEndian.Uint32(request[8:])] = int16(binary.BigEndian.Uint16(request[6:]))
		c.mu.Unlock()
	}
	return c.Conn.Write(request)
}

func (c *inspectingConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	for data := p[:n]; len(data) > 0; {
		data = c.take(data)
	}
	return n, err
}

// take consumes the bytes that belong to the current response and returns the rest.
func (c *inspectingConn) take(data []byte) []byte {
	if len(c.head) < responseHeaderSize {
		n := min(responseHeaderSize-len(c.head), len(data))
		if c.head = append(c.head, data[:n]...); len(c.head) == responseHeaderSize {
			c.begin()
		}
		return data[n:]
	}
	n := min(c.rest, len(data))
	if c.version >= 0 {
		c.body = append(c.body, data[:n]...)
	}
	if c.rest -= n; c.rest == 0 {
		c.end()
	}
	return data[n:]
}

func (c *inspectingConn) begin() {
	id := binary.BigEndian.Uint32(c.head[4:])
	c.mu.Lock()
	version, ok := c.versions[id]
	delete(c.versions, id)
	c.mu.Unlock()
	if c.version = version; !ok {
		c.version = -1
	}
	if c.rest = int(binary.BigEndian.Uint32(c.head)) - 4; c.rest <= 0 {
		c.end()
	}
}

func (c *inspectingConn) end() {
	resp := kmsg.NewPtrProduceResponse()
	resp.Version = c.version
	body := c.body
	if resp.Version >= 0 && resp.IsFlexible() && len(body) > 0 {
		body = body[1:] // skip the header's tagged fields; Kafka defines none
	}
	if resp.Version >= 0 && resp.ReadFrom(body) == nil { // franz-go reports a malformed response itself
		c.produceErrors.note(resp)
	}
	c.head, c.body = c.head[:0], c.body[:0]
}
