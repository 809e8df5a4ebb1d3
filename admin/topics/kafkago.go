package topics

import (
	"context"

	"github.com/segmentio/kafka-go"
	segment "github.com/segmentio/kafka-go/sasl"
	"github.com/twmb/franz-go/pkg/sasl"

	"kvorum/admin/internal/conn"
)

// newKafkaGoClient returns a kafka-go client for one request to the controller. Call release to close its connections. The request is routed by the
// controller ID alone, so the client requests the metadata of no topic.
func newKafkaGoClient(c *conn.Cluster) (_ *kafka.Client, release func()) {
	transport := &kafka.Transport{ClientID: conn.ClientID, Dial: c.DialAny, MetadataTopics: []string{}}
	if mechanism := c.Access.Security.SASL(); mechanism != nil {
		transport.SASL = saslAdapter{mechanism}
	}
	return &kafka.Client{Addr: kafka.TCP(c.Access.Brokers...), Timeout: c.Access.Timeout, Transport: transport}, transport.CloseIdleConnections
}

// saslAdapter adapts a franz-go SASL mechanism to kafka-go.
type saslAdapter struct{ sasl.Mechanism }

// Start implements sasl.Mechanism of kafka-go.
func (l saslAdapter) Start(ctx context.Context) (segment.StateMachine, []byte, error) {
	host := ""
	if m := segment.MetadataFromContext(ctx); m != nil {
		host = m.Host
	}
	session, first, err := l.Authenticate(ctx, host)
	return saslSessionAdapter{session}, first, err
}

type saslSessionAdapter struct{ sasl.Session }

// Next implements sasl.StateMachine of kafka-go.
func (s saslSessionAdapter) Next(_ context.Context, challenge []byte) (done bool, response []byte, err error) {
	return s.Challenge(challenge)
}
