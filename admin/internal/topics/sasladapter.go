package topics

import (
	"context"

	segment "github.com/segmentio/kafka-go/sasl"
	"github.com/twmb/franz-go/pkg/sasl"
)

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
