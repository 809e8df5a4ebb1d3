package scrub

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/batcher"
	"kvorum/broker/scrub/core"
	"kvorum/internal/aging"
	"kvorum/internal/bounded/jsondoc"
	"kvorum/internal/kafka"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
	"kvorum/protocol/scrubbing"
	"kvorum/security/link"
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
	document, err := json.Marshal(q)
	if err != nil {
		return r, err
	}
	body, err := p.send(ctx, to, protocol.NewDocumentRequest(protocol.KeyCompareReplica, "", document))
	if err != nil {
		return r, err
	}
	resp := body.(*protocol.DocumentResponse)
	if err := errcode.Code(resp.ErrorCode).Err(); err != nil {
		return r, err
	}
	if err := jsondoc.Decode(resp.Document, &r.Summary); err != nil {
		return r, fmt.Errorf("invalid CompareReplica response: %w", err)
	}
	r.Batches, err = core.DecodeBatches(resp.Data)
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
	probe := link.NewAPIVersionsRequest()
	protocol.QueryOwnRequests(&probe.UnknownTags)
	resp, err := conn.Do(ctx, probe)
	if err != nil {
		return nil, err
	}
	if !protocol.ServesOwnRequest(&resp.(*kmsg.ApiVersionsResponse).UnknownTags, protocol.Key(req.Key())) {
		return nil, errUnsupported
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
