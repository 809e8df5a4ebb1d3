package broker

import (
	"context"
	"fmt"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol"
)

// maxResponse limits the response size. It must fit an 8 MiB Fetch response and its header.
const maxResponse = 16 << 20

// Conn is a connection to a kvorum or Apache Kafka server, with one request in flight at a time. It does the minimum that a benchmark needs, so that
// the benchmark measures the server. It is not safe for concurrent use.
type Conn struct {
	net      net.Conn
	id       int32
	client   string
	frame    []byte // request buffer
	response []byte // response buffer
}

// Dial connects to host:port.
func Dial(ctx context.Context, address, client string) (*Conn, error) {
	c, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	return &Conn{net: c, client: client}, nil
}

// Close closes the connection. A Call in flight fails.
func (c *Conn) Close() { c.net.Close() }

// Call sends req at its configured version and decodes the response into resp. After an error, the connection is unusable. The response may share
// memory with the connection and is valid only until the next Call.
func (c *Conn) Call(req kmsg.Request, resp kmsg.Response, timeout time.Duration) error {
	c.id++
	resp.SetVersion(req.GetVersion())
	c.frame = protocol.AppendRequest(c.frame[:0], c.id, &c.client, req)
	if err := c.net.SetDeadline(time.Now().Add(timeout)); err != nil {
		return err
	}
	if _, err := c.net.Write(c.frame); err != nil {
		return fmt.Errorf("send %s: %w", kmsg.NameForKey(req.Key()), err)
	}
	var err error
	if c.response, err = protocol.ReadResponseFrame(c.net, maxResponse, c.response, c.id, resp); err != nil {
		return fmt.Errorf("read %s response: %w", kmsg.NameForKey(req.Key()), err)
	}
	return nil
}
