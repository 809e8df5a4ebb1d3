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

// halves is a connection that is read from one pipe and written to another, so that one can end alone.
type halves struct {
	net.Conn
	out net.Conn
}

func (h halves) Write(b []byte) (int, error) { return h.out.Write(b) }
func (h halves) Close() error                { return errors.Join(h.Conn.Close(), h.out.Close()) }

// dialHalves returns the side that a client writes to, and the one that it reads.
func (p *pipes) dialHalves(t *testing.T) (requests, answers *client) {
	to, in := net.Pipe()
	from, out := net.Pipe()
	t.Cleanup(func() { _, _ = to.Close(), from.Close() })
	p.accepted <- halves{in, out}
	return &client{t: t, Conn: to}, &client{t: t, Conn: from}
}

// startBroker starts a broker's listener in a bubble, with one handler.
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

// TestWritesAreAnsweredAfterTheClientHasShutItsSide, also those that wait or are so large that the next is read meanwhile.
func TestWritesAreAnsweredAfterTheClientHasShutItsSide(t *testing.T) {
	for name, req := range map[string]kmsg.Request{
		"waits": produceOf(-1, 10), "lets the next begin": produceOf(-1, 10), "large": produceOf(1, 2*readAhead),
		"offsets": &kmsg.OffsetCommitRequest{Version: 8}, "offsets of a transaction": &kmsg.TxnOffsetCommitRequest{Version: 3},
		"end of a transaction": &kmsg.EndTxnRequest{Version: 3}, "acknowledgements": &kmsg.ShareAcknowledgeRequest{Version: 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p, ends := startBroker(t, req.Key(), func(ctx context.Context, r *Request) (Response, error) {
					switch name {
					case "lets the next begin":
						r.LetNext(func(*Request) bool { return true })
					case "large":
					default:
						_ = ctx.Done()
					}
					time.Sleep(time.Second) // in a bubble: until the end of the client's side has been read
					return Reply(r.Response()), nil
				})
				requests, answers := p.dialHalves(t)
				requests.send(req)
				_ = requests.Close()
				if _, err := answers.frame(); err != nil {
					t.Errorf("no answer: %v", err)
				}
				ends.want(t, PeerClosed)
			})
		})
	}
}

// TestRecordsWithoutAcksOutliveTheirConnection while they wait for the budget.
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
			t.Error("the records are lost")
		}
	})
}

// TestNoSilenceIsKeptForAProducerThatHasLeft: its connection would hold a place for nothing.
func TestNoSilenceIsKeptForAProducerThatHasLeft(t *testing.T) {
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
