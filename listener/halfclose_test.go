package listener

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol"
)

// splitConn is a connection with a separate pipe for each direction, so that it can be half-closed.
type splitConn struct {
	net.Conn
	out net.Conn
}

func (h splitConn) Write(b []byte) (int, error) { return h.out.Write(b) }
func (h splitConn) Close() error                { return errors.Join(h.Conn.Close(), h.out.Close()) }

// dialSplit returns the client's write side and read side of a splitConn.
func (p *pipes) dialSplit(t *testing.T) (requests, responses *client) {
	to, in := net.Pipe()
	from, out := net.Pipe()
	t.Cleanup(func() { _, _ = to.Close(), from.Close() })
	p.accepted <- splitConn{in, out}
	return &client{t: t, Conn: to}, &client{t: t, Conn: from}
}

// startBroker starts a broker listener with one handler in a synctest bubble.
func startBroker(t *testing.T, key int16, handler Handler) (p *pipes, ends *closes) {
	p = startInBubble(t, func(c *Config) {
		ends = watch(c)
		c.Handlers = protocol.NewHandlers[Handler](protocol.Broker)
		c.Handlers.Bind(protocol.Key(key), handler)
	}, nil)
	return p, ends
}

func produceOf(acks int16, bytes int) *kmsg.ProduceRequest {
	return &kmsg.ProduceRequest{Version: 9, Acks: acks, Topics: []kmsg.ProduceRequestTopic{
		{Topic: "t", Partitions: []kmsg.ProduceRequestTopicPartition{{Records: make([]byte, bytes)}}},
	}}
}

// TestWritesAreAnsweredAfterHalfClose checks that a write request gets its response after the client has half-closed the connection. This includes
// requests that block and requests large enough to trigger read-ahead.
func TestWritesAreAnsweredAfterHalfClose(t *testing.T) {
	for name, req := range map[string]kmsg.Request{
		"waits": produceOf(-1, 10), "pipelined": produceOf(-1, 10), "large": produceOf(1, 2*readAhead),
		"offsets": &kmsg.OffsetCommitRequest{Version: 8}, "transactional offsets": &kmsg.TxnOffsetCommitRequest{Version: 3},
		"end of transaction": &kmsg.EndTxnRequest{Version: 3}, "acknowledgements": &kmsg.ShareAcknowledgeRequest{Version: 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p, ends := startBroker(t, req.Key(), func(ctx context.Context, r *Request) (Response, error) {
					switch name {
					case "pipelined":
						r.AllowPipelining(func(*Request) bool { return true })
					case "large":
					default:
						_ = ctx.Done()
					}
					time.Sleep(time.Second) // in a bubble, this waits until the listener has read the EOF
					return Reply(r.Response()), nil
				})
				requests, responses := p.dialSplit(t)
				requests.send(req)
				_ = requests.Close()
				if _, err := responses.frame(); err != nil {
					t.Errorf("no response: %v", err)
				}
				ends.want(t, PeerClosed)
			})
		})
	}
}

// TestRecordsWithoutAcksOutliveTheirConnection checks that a Produce with acks=0 is still handled if the client disconnects while the request waits
// for budget.
func TestRecordsWithoutAcksOutliveTheirConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var taken atomic.Bool
		p, ends := startBroker(t, 0, func(ctx context.Context, _ *Request) (Response, error) {
			taken.Store(ctx.Err() == nil)
			return NoReply(), nil
		})
		decoded := &p.listener.cfg.Budget.decoded
		var all []lease
		for n := decoded.max; n > 0; n /= 2 {
			for l, ok := decoded.try(n); ok; l, ok = decoded.try(n) {
				all = append(all, l)
			}
		}
		c := p.dial(t)
		c.send(produceOf(0, 10))
		_ = c.Close()
		synctest.Wait()
		for i := range all {
			all[i].release()
		}
		if ends.want(t, PeerClosed); !taken.Load() {
			t.Error("the records were lost")
		}
	})
}

// TestThrottleEndsWhenProducerDisconnects checks that a throttled connection does not keep its slot after the producer has disconnected.
func TestThrottleEndsWhenProducerDisconnects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, ends := startBroker(t, 0, func(_ context.Context, r *Request) (Response, error) {
			r.Throttle(time.Hour)
			return NoReply(), nil
		})
		c := p.dial(t)
		c.send(produceOf(0, 10))
		_ = c.Close()
		ends.want(t, PeerClosed)
	})
}
