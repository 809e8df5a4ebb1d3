package scrub

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/batcher"
	"kvorum/broker/internal/rpc"
	"kvorum/broker/scrub/core"
	"kvorum/internal/aging"
	"kvorum/internal/kafka"
	"kvorum/protocol"
	"kvorum/protocol/scrubbing"
)

const (
	// requestTimeout includes the wait for the peer's throttle.
	requestTimeout = 30 * time.Second
	// peerBackoff is how long passes continue without a peer that has failed or does not support comparisons.
	peerBackoff = 2 * time.Minute
)

var errUnsupported = errors.New("the broker runs Apache Kafka or a release without a scrubber")

// peers holds the connections to other brokers while the scrubber has work.
type peers struct {
	dial  batcher.Dial
	links map[kafka.BrokerID]peerLink
}

// peerLink is either a connection or the error that ended it.
type peerLink struct {
	conn    batcher.Link
	err     error
	retryAt time.Time
}

// compare sends a CompareReplica request.
func (p *peers) compare(ctx context.Context, to kafka.BrokerID, q scrubbing.Compare) (r core.Reading, _ error) {
	send := func(ctx context.Context, req kmsg.Request) (kmsg.Response, error) { return p.send(ctx, to, req) }
	batches, err := rpc.Document(ctx, send, protocol.KeyCompareReplica, "", q, &r.Summary)
	if err != nil {
		return r, err
	}
	r.Batches, err = core.DecodeBatches(batches)
	return r, err
}

func (p *peers) send(ctx context.Context, to kafka.BrokerID, req kmsg.Request) (resp kmsg.Response, err error) {
	l := p.links[to]
	if time.Now().Before(l.retryAt) {
		return nil, l.err
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if l.conn != nil {
		if resp, err = l.conn.Do(ctx, req); err == nil {
			return resp, nil
		}
		l.conn.Close() // The peer may only have closed an idle connection.
	}
	conn, err := p.dial(ctx, to)
	if err == nil {
		if resp, err = sendIfServed(ctx, conn, req); err == nil {
			p.links[to] = peerLink{conn: conn}
			return resp, nil
		}
		conn.Close()
	}
	p.links[to] = peerLink{err: err, retryAt: time.Now().Add(aging.Scale(peerBackoff))}
	return nil, err
}

// sendIfServed checks for support first, because a broker logs an error for a request that it does not know.
func sendIfServed(ctx context.Context, conn batcher.Link, req kmsg.Request) (kmsg.Response, error) {
	if served, err := rpc.Serves(ctx, conn.Do, protocol.Key(req.Key())); !served {
		return nil, cmp.Or(err, errUnsupported)
	}
	return conn.Do(ctx, req)
}

// close closes the connections and forgets the failures.
func (p *peers) close() {
	for _, l := range p.links {
		if l.conn != nil {
			l.conn.Close()
		}
	}
	clear(p.links)
}
