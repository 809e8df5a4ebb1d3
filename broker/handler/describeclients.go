package handler

import (
	"context"
	"encoding/json"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/clientreport"
	"kvorum/listener"
	"kvorum/protocol/clients"
)

// describeClients handles a kvorum-specific request. It reports the clients that are connected to this broker, apart from the requesting connection.
func (h *Handlers) describeClients(_ context.Context, c *call, q clients.Query) (any, error) {
	source := clientreport.Source{
		Broker: int32(h.cfg.Self), Now: h.cfg.Clock.Now(), Telemetry: h.cfg.Telemetry,
		Connections: func(yield func(*listener.Connection) bool) {
			h.cfg.Connections(func(open *listener.Connection) bool { return open.Conn == c.Conn || yield(open) })
		},
		MayBeNode:        func(p listener.Peer) bool { return h.MayBeNode(c.image, p) },
		MayDescribeTopic: func(topic string) bool { return c.mayTopic(kmsg.ACLOperationDescribe, topic) },
	}
	encoded, err := source.Document(&q)
	return json.RawMessage(encoded), err
}
