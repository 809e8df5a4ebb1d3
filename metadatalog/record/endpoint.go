package record

import "kvorum/internal/kafka"

// At returns the endpoint as a kafka.Endpoint.
func (r *Endpoint) At() kafka.Endpoint {
	return kafka.Endpoint{Listener: r.Name, Host: r.Host, Port: r.Port, Security: kafka.SecurityProtocol(r.SecurityProtocol)}
}

// RaftListener is the endpoint name for a controller's Raft address in kvorum's voter sets. It is listed alongside the listeners for brokers and
// tools.
const RaftListener = "KVORUM_RAFT"
