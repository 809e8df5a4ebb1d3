package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/clientreport"
	"kvorum/listener"
	"kvorum/protocol"
	"kvorum/protocol/clients"
)

// describeClients handles a kvorum-specific request. It reports the clients that are connected to this broker, apart from the requesting connection.
func (h *Handlers) describeClients(_ context.Context, c *call, req *protocol.DocumentRequest) kmsg.Response {
	var q clients.Query
	if err := req.Decode(&q); err != nil {
		return protocol.Failure(c.Request.Request, err)
	}
	source := clientreport.Source{
		Broker: int32(h.cfg.Self), Now: h.cfg.Clock.Now(), Telemetry: h.cfg.Telemetry,
		Connections: func(yield func(*listener.Connection) bool) {
			h.cfg.Connections(func(open *listener.Connection) bool { return open.Conn == c.Conn || yield(open) })
		},
		MayBeNode: func(p listener.Peer) bool {
			peer := call{
				image: c.image, cfg: c.cfg, interBroker: p.Listener == h.cfg.Broker.InterBroker,
				requester: h.requester(&listener.Request{Principal: p.Principal, Client: p.Addr, Listener: p.Listener}),
			}
			return peer.mayReplicate()
		},
		MayDescribeTopic: func(topic string) bool { return c.mayTopic(kmsg.ACLOperationDescribe, topic) },
	}
	res := req.ResponseKind().(*protocol.DocumentResponse)
	var err error
	if res.Document, err = source.Document(&q); err != nil {
		return protocol.Failure(c.Request.Request, err)
	}
	return res
}
